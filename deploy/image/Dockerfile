# The arguments of this image are those of `c5c3-orders`, such as `worker`, `watcher`, `run` or `doctor`. From the repository's root:
#
#   docker build -f deploy/image/Dockerfile -t REGISTRY/c5c3-orders:0.11.0 .
#
# To pin both base images, as the release workflow does: --build-arg BASE=python:3.15-slim-trixie@sha256:... --build-arg TEMPORAL=...
ARG BASE=python:3.15-slim-trixie
ARG TEMPORAL=temporalio/temporal:1.9.1

FROM ${TEMPORAL} AS temporal

FROM ${BASE} AS build
ENV PIP_NO_CACHE_DIR=1 PIP_DISABLE_PIP_VERSION_CHECK=1
# pip and hatchling have an environment of their own, because nothing is installed at run time.
RUN python3 -m venv /tools && python3 -m venv --without-pip /opt/c5c3
COPY deploy/image/build.lock deploy/image/requirements.lock deploy/image/unlocked.txt /locks/
RUN /tools/bin/pip install --require-hashes --only-binary=:all: -r /locks/build.lock
RUN /tools/bin/pip --python /opt/c5c3/bin/python install --no-deps --require-hashes --only-binary=:all: -r /locks/requirements.lock
RUN /tools/bin/pip --python /opt/c5c3/bin/python install --no-deps --only-binary=:all: -r /locks/unlocked.txt
# pbr requires setuptools, but needs it only for building packages.
RUN /tools/bin/pip --python /opt/c5c3/bin/python uninstall --yes setuptools
COPY . /source
RUN cd /source && /tools/bin/hatchling build --target wheel --directory /wheel
RUN /tools/bin/pip --python /opt/c5c3/bin/python install --no-index --no-deps /wheel/*.whl
# COPY would keep the checkout's mode, with which the pod's user may be unable to read the file.
RUN install -D -m 644 /source/deploy/image/entrypoint.py /opt/c5c3/app/entrypoint.py
# Precompile for a faster start, because the pod's root file system is read-only.
RUN /opt/c5c3/bin/python -m compileall -q /opt/c5c3

FROM ${BASE}
RUN apt-get update && apt-get install -y --no-install-recommends ca-certificates tini && rm -rf /var/lib/apt/lists/*
COPY --from=build /opt/c5c3 /opt/c5c3
# The server of `run`. It is linked statically, so the program of an Alpine image runs on Debian.
COPY --from=temporal /usr/local/bin/temporal /usr/local/bin/temporal
ENV PATH=/opt/c5c3/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
# The user has no passwd entry. The Kubernetes client then needs HOME to start, and Temporal's server also needs USER.
ENV HOME=/ USER=c5c3 PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1
# The only folder that a pod may write. It is in memory, so a temporary file with a login reaches no disk.
ENV TMPDIR=/dev/shm
USER 65532:65532
# As process 1, Python would ignore a SIGTERM until it has set its handlers.
ENTRYPOINT ["/usr/bin/tini", "--", "/opt/c5c3/bin/python", "/opt/c5c3/app/entrypoint.py"]
CMD ["worker"]
