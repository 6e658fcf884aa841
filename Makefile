# Few verbs; each is one line that calls Python. `make demo` and `make test` set up everything they need.
PYTHON ?= $(shell python3 -m deploy.local.interpreter || echo python3)
# CLUSTERED=1 on make's command line runs several nodes of each system, in an instance of its own.
CLUSTERED = 0
FORM = $(if $(filter-out 0 no false,$(CLUSTERED)),--clustered)
INSTANCE ?= $(if $(FORM),clustered,demo)
PREFIX ?= ~/.local
DESTINATION = $(patsubst ~%,$(HOME)%,$(PREFIX))
RUN = .venv/bin/python
# Only make's command line sets these four, so that a variable of the environment cannot shorten a run.
PHASES =
KIND =
KEEP_GOING = 0
AGAIN = 0
SELECTION = $(PHASES) $(if $(KIND),--kind $(KIND)) $(if $(filter-out 0 no false,$(KEEP_GOING)),--keep-going) $(if $(filter-out 0 no false,$(AGAIN)),--again)
$(if $(and $(PHASES)$(KIND),$(ARGS)),$(error give only one of PHASES, KIND and ARGS))
COMPILE = uv pip compile --quiet --generate-hashes --no-emit-index-url --no-header --python-version $(file < .python-version) --no-emit-package c5c3-orders --no-emit-package certifi
NEW_VENV = $(PYTHON) -c 'import sys; sys.exit(0 if sys.version_info >= (3, 15) else "Python 3.15 or newer is needed: set PYTHON=python3.15")' && $(PYTHON) -m deploy.local.bootstrap
# Tests and the stack start Python hundreds of times; without bytecode each start compiles every library again.
unexport PYTHONDONTWRITEBYTECODE

.PHONY: demo install test test-all test-rest test-pods test-fresh check docs dist lock prove explore mutants history bench scale chaos up down status logs clean

demo: .venv/ready                 ## the stack, the product, sample orders; ARGS=--once takes it all back and exits
	$(RUN) -m deploy.local.demo --instance $(INSTANCE) $(FORM) $(ARGS)

install:                          ## the command line, in PREFIX/bin; its packages are in PREFIX/lib/c5c3-orders
	@$(NEW_VENV) "$(DESTINATION)/lib/c5c3-orders"
	@"$(DESTINATION)/lib/c5c3-orders/bin/python" -m deploy.install "$(DESTINATION)/bin"

test: .venv/ready                 ## checks, tests without a cluster, every kind's life on the stack; or one KIND, or pytest with ARGS
	$(if $(ARGS),$(RUN) -m pytest -m "not prove" $(ARGS),$(RUN) -m tests.run quick $(SELECTION))

test-all: history .venv/ready     ## `make test`, then `make test-rest`: the tests of CI
	$(RUN) -m tests.run all $(SELECTION)

test-rest: history .venv/ready    ## admission, Temporal, packaging, life cycles, the manual, the upgrade, outages
	$(RUN) -m tests.run rest $(SELECTION)

test-pods: .venv/ready            ## builds the image, and installs the chart on a real kubelet; needs root
	$(RUN) -m tests.pods $(ARGS)

test-fresh: .venv/ready           ## the README's commands, as a new user of a minimal Debian 13; needs root
	$(RUN) -m tests.fresh $(ARGS)

check: .venv/ready                ## no stack: lint, types, import contracts, pure tests
	$(RUN) -m tests.run check

docs: .venv/ready                 ## the documentation as a site in build/docs; a warning is an error
	$(RUN) -m sphinx -W --keep-going -q -b html docs build/docs
	@echo "build/docs/index.html"

dist: .venv/ready                 ## the wheel and both packaged charts, in dist/
	$(RUN) -m deploy.dist $(ARGS)

lock:                             ## pins the Python packages of development, of the image and of the stack; needs uv
	$(COMPILE) pyproject.toml --extra dev -o requirements.lock $(ARGS)
	$(COMPILE) pyproject.toml -c requirements.lock -o deploy/image/requirements.lock
	$(COMPILE) deploy/image/build.in -c requirements.lock -o deploy/image/build.lock
	for each in deploy/local/*.in; do $(COMPILE) $$each --override deploy/local/overrides.txt -o $${each%.in}.lock $(ARGS) || exit; done

prove: history .venv/ready        ## every other test that has not passed on this code; PHASES="api chaos", AGAIN=1, or pytest with ARGS
	$(if $(ARGS),$(RUN) -m pytest --phase prove $(ARGS),$(RUN) -m tests.run prove $(SELECTION))

explore: .venv/ready              ## searches for faults with fresh random stories, and saves each failing one in build/stories
	$(RUN) -m tests.explore $(ARGS)

mutants: .venv/ready              ## lists the guards that no quick test needs; ARGS="activities/revoke/*.py"
	$(RUN) -m tests.mutation $(ARGS)

history:                          ## fails unless git has the first release, because the upgrade tests install old releases
	@git cat-file -e f554969 2>/dev/null || { echo 'error: the upgrade tests need a clone with the whole history: run `git fetch --unshallow`' >&2; exit 1; }

bench: .venv/ready                ## order to Ready against the same children applied by hand, interleaved in one run
	$(RUN) -m tests.bench $(ARGS)

scale: .venv/ready                ## 100 to 10,000 orders beside simulated controllers; ARGS="--sizes 100 300" is short
	$(RUN) -m tests.scale $(ARGS)

chaos: .venv/ready                ## random orders and faults on the real stack; ARGS="--seeds 1 2 3 --minutes 10"
	$(RUN) -m tests.chaos $(ARGS)

up: .venv/ready
	$(RUN) -m deploy.local up --instance $(INSTANCE) $(FORM)

down: .venv/ready
	$(RUN) -m deploy.local down --instance $(INSTANCE) $(ARGS)

status: .venv/ready
	$(RUN) -m deploy.local status --instance $(INSTANCE)

logs: .venv/ready                 ## PART=worker
	$(RUN) -m deploy.local logs $(PART) --instance $(INSTANCE)

clean:                            ## forgets the instance and the virtual environment; built programs stay cached
	-$(RUN) -m deploy.local down --forget --instance $(INSTANCE)
	rm -rf .venv

# The interpreter is a link. If an update has removed its target, the environment is made again.
$(RUN):

.venv/ready: .python-version requirements.lock deploy/image/unlocked.txt $(RUN)
	@$(NEW_VENV) .venv
	@$(RUN) -m deploy.local.environment requirements.lock
	@touch $@
