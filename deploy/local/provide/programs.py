"""The programs of the stack: taken from the machine, fetched or built, and kept in the home that all instances share.

A program that is not there yet is looked for in this order: on the machine's PATH, in a suitable version; among
conda-forge's packages (`published`); and as source of pinned Go modules, which is built. Its file's name
holds a digest of everything that decides what it is, and it appears by a rename, so it is whole or absent.

Builds run one at a time over all instances, in the order in which a first order needs them: two at once would only make
the first one late. The next program's source is downloaded meanwhile. The operators and etcd are built from one module,
so their common packages are compiled once.
"""

import asyncio
import contextlib
import hashlib
import json
import re
import shutil
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from weakref import WeakKeyDictionary

from deploy.local.files import alone
from deploy.local.part import PartError, full_disk, say
from deploy.local.provide.golang import SETTINGS, run_go
from deploy.local.provide.published import Published, fetch

MODULES = Path(__file__).parents[1] / "programs"
# With -trimpath, a patched module shares its unchanged packages with the original in Go's cache.
FLAGS = ("-trimpath", "-buildvcs=false", "-mod=readonly", "-gcflags=all=-dwarf=false")
# Inlining and optimization are much of the compile time, and the operators mostly wait. The standard library keeps
# both. Of several patterns that match a package, the last one counts.
UNOPTIMIZED = ("-gcflags=all=-dwarf=false -l", "-gcflags=k8s.io/...=-dwarf=false -l -N", "-gcflags=std=-dwarf=false")
VERSION = "k8s.io/component-base/version"
# No build begins with less free space. `preflight` checks the space for all of them.
DISK_WANTED = 1024**3
# Seconds per package on two cores, including downloads and the parts that start meanwhile.
USUAL_PACE = 0.15
SLOW_PACE = 0.38

KORC = "github.com/k-orc/openstack-resource-controller/v2"
EXTERNAL_SECRETS = "github.com/external-secrets/external-secrets"
TOPOLOGY = "github.com/rabbitmq/messaging-topology-operator"
CLUSTER_OPERATOR = "github.com/rabbitmq/cluster-operator/v2"
KUBERNETES = "kubernetes-server=1.34.3=h6950dcc_0"


@dataclass(frozen=True)
class Installed:
    """A program that the machine may have: how to ask for its version, and the range of suitable versions."""

    version: str
    least: tuple[int, int]
    below: tuple[int, int]


@dataclass(frozen=True)
class Program:
    """What to build: a package, seen from a module under `programs/`.

    packages   how many packages it adds to those that the programs before it are made of
    published  the same program as a package of conda-forge
    installed  the same program on the machine's PATH
    patched    a Go module of which some files are replaced, or left out ("") before the build
    patches    these files, and what replaces them, seen from `module`
    """

    module: str
    package: str
    ldflags: str = "-s -w"
    packages: int = 0
    published: Published | None = None
    installed: Installed | None = None
    patched: str = ""
    patches: Mapping[str, str] = field(default_factory=dict)

    @property
    def flags(self) -> tuple[str, ...]:
        """Kubernetes and Temporal stay optimized, because their servers are the busiest programs of the stack."""
        return FLAGS if self.module in ("kubernetes", "temporal") else (*FLAGS, *UNOPTIMIZED)


# In the order of need.
PROGRAMS = {
    "kube-apiserver": Program(
        "kubernetes",
        "k8s.io/kubernetes/cmd/kube-apiserver",
        f"-s -w -X {VERSION}.gitVersion=v1.37.2 -X {VERSION}.gitMajor=1 -X {VERSION}.gitMinor=37",
        packages=2079,
        published=Published(
            KUBERNETES,
            "bin/kube-apiserver",
            "05062aeefc3ba1cd7cf8cbd5c8a69f03655f3b034c35a61f3e2fddc20993e5bb",
        ),
        installed=Installed("kube-apiserver --version", (1, 34), (2, 0)),
    ),
    "controllers": Program(
        "kubernetes",
        "./controllers",
        packages=80,
        published=Published(
            KUBERNETES,
            "bin/kube-controller-manager",
            "ad5d27036dbfc02ba7b512ff7e3b924e38702a2366ca0dc2628de195ef8d77d9",
        ),
        installed=Installed("kube-controller-manager --version", (1, 34), (2, 0)),
    ),
    "etcd": Program(
        "operators", "go.etcd.io/etcd/server/v3", packages=567, installed=Installed("etcd --version", (3, 6), (4, 0))
    ),
    "korc": Program(
        "operators",
        "./korc",
        packages=359,
        # The clients and informers of all built-in kinds would be half of the compile time.
        patched="k8s.io/client-go",
        patches={
            "kubernetes/clientset.go": "korc/clientset/clientset.go",
            "kubernetes/scheme/register.go": "korc/scheme/register.go",
            "tools/leaderelection/leasecandidate.go": "",
        },
    ),
    "temporal-server": Program("temporal", "go.temporal.io/server/cmd/server", packages=1519),
    "temporal-sql-tool": Program("temporal", "go.temporal.io/server/cmd/tools/sql", packages=5),
    "cert-manager": Program("operators", "./cert-manager", packages=423),
    "external-secrets": Program(
        "operators",
        EXTERNAL_SECRETS,
        packages=199,
        patched=EXTERNAL_SECRETS,
        patches={
            "pkg/provider/register/register.go": "external-secrets/providers.go",
            "pkg/generator/register/register.go": "external-secrets/generators.go",
            # The stack runs no webhook, and these want an older controller-runtime than K-ORC's.
            "apis/externalsecrets/v1/externalsecret_webhook.go": "",
            "apis/externalsecrets/v1/secretstore_webhook.go": "",
            "apis/externalsecrets/v1beta1/externalsecret_webhook.go": "",
            "apis/externalsecrets/v1beta1/secretstore_webhook.go": "",
            "cmd/controller/webhook.go": "",
        },
    ),
    "topology-operator": Program("operators", f"{TOPOLOGY}/stack", packages=30),
    "temporal-ui": Program("temporal", "github.com/temporalio/ui-server/v2/cmd/server", packages=50),
    # No part of the stack: a test of our traces sends them to it.
    "collector": Program("collector", "./", packages=556),
    # Not part of the stack: the pod tests let it restart a workload.
    "reloader": Program("reloader", "github.com/stakater/Reloader", packages=600),
    "helm": Program(
        "helm",
        "helm.sh/helm/v4/cmd/helm",
        packages=964,
        published=Published(
            "kubernetes-helm=4.2.0=h519d9b9_0",
            "bin/helm",
            "8101057a541c4e16ef20c83f0f4422ee36b4675219a3284125c28af66bec03ba",
        ),
        installed=Installed("helm version --short", (4, 0), (5, 0)),
    ),
}
OF_A_CLUSTERED_STACK = tuple(name for name, program in PROGRAMS.items() if program.module == "temporal")
_OF_THE_TESTS = ("collector", "reloader", "helm")
OF_THE_STACK = tuple(name for name in PROGRAMS if name not in (*_OF_THE_TESTS, *OF_A_CLUSTERED_STACK))


def key(program: Program, modules: Path = MODULES) -> str:
    """The digest that names a program: the same text built with the same flags is the same program."""
    folder = modules / program.module
    decides = [
        program.package,
        program.ldflags,
        program.flags,
        sorted(SETTINGS.items()),
        sorted(program.patches.items()),
    ]
    if program.published:
        decides.append(program.published.sha256)
    sum_ = hashlib.sha256(json.dumps(decides).encode())
    for file in sorted({folder / "go.mod", folder / "go.sum", *folder.rglob("go.mod"), *folder.rglob("*.go")}):
        data = file.read_bytes()
        sum_.update(f"{file.relative_to(folder)} {len(data)}\n".encode() + data)
    return sum_.hexdigest()[:12]


def path(home: Path, name: str) -> Path:
    """Where the program lies once it is there."""
    return home / "programs" / f"{name}-{key(PROGRAMS[name])}"


async def provide(home: Path, name: str) -> Path:
    """The program's path, after it was found on the machine, fetched or built."""
    program, target = PROGRAMS[name], path(home, name)
    if target.exists():
        return target
    if found := await on_the_machine(program):
        target.parent.mkdir(parents=True, exist_ok=True)
        target.unlink(missing_ok=True)  # a link to a program that is no longer there
        target.symlink_to(found)
        return target
    if program.published:
        async with alone(home / "programs" / "fetch.lock"):
            if target.exists() or await fetch(home, program.published.package, _together(home, program.published)):
                return target
    async with _turn(name, lambda: _download(home, name)) as queue, alone(home / "programs" / "lock") as lock:
        if not target.exists():
            await _build(home, name, queue, lock)
    return target


def _together(home: Path, published: Published) -> dict[Path, Published]:
    """All programs of the same package, by the paths that they are wanted at."""
    return {
        path(home, name): other.published
        for name, other in PROGRAMS.items()
        if other.published and other.published.package == published.package
    }


async def on_the_machine(program: Program) -> str | None:
    if program.installed is None:
        return None
    command, *arguments = program.installed.version.split()
    if (found := shutil.which(command)) is None:
        return None
    process = await asyncio.create_subprocess_exec(
        found, *arguments, stdout=asyncio.subprocess.PIPE, stderr=asyncio.subprocess.DEVNULL
    )
    output, _ = await process.communicate()
    version = re.search(rb"(\d+)\.(\d+)\.\d+", output)
    if version and program.installed.least <= (int(version[1]), int(version[2])) < program.installed.below:
        return found
    return None


def _check_disk(home: Path, name: str) -> None:
    if cause := full_disk(home, DISK_WANTED):
        raise PartError(f"{name} cannot be built: {cause}")


async def _download(home: Path, name: str) -> None:
    """Downloads the modules that the program imports, which are far fewer than its `go.mod` names."""
    program = PROGRAMS[name]
    async with alone(home / "programs" / f"{name}.lock"):
        _check_disk(home, name)
        if program.patches:
            await _patch(home, name)
        arguments = ("list", "-deps", *_flags(home, name), program.package)
        await run_go(home, MODULES / program.module, *arguments, what=f"fetching the source of {name}")


async def _build(home: Path, name: str, queue: _Queue, lock: int) -> None:
    program, target = PROGRAMS[name], path(home, name)
    _check_disk(home, name)
    half = target.with_name(f".{name}.half")
    earlier_pace = queue.pace

    def compiled(packages: int, seconds: float) -> None:
        queue.pace = (seconds + 100 * earlier_pace) / (packages + 100)  # the first packages are a poor sample
        queue.left = max(0, program.packages - packages)
        say(f"building: package {packages} of at most {program.packages}, {queue.forecast(queue.left)}")

    arguments = ("build", "-v", *_flags(home, name), "-ldflags", program.ldflags, "-o", str(half), program.package)
    await run_go(home, MODULES / program.module, *arguments, what=f"building {name}", lock=lock, compiled=compiled)
    half.replace(target)


def _flags(home: Path, name: str) -> tuple[str, ...]:
    program, stem = PROGRAMS[name], path(home, name)
    return (*program.flags, *((f"-modfile={stem}.mod", f"-overlay={stem}.json") if program.patches else ()))


async def _patch(home: Path, name: str) -> None:
    """Writes the files that `_flags` names. The patched module itself stays as it was downloaded.

    Go replaces no file below its own cache, so the module is reached by a link beside the built programs. Another run
    may be building from these files, so each is replaced atomically.
    """
    program, stem = PROGRAMS[name], path(home, name)
    module, source, new = MODULES / program.module, stem.with_suffix(".source"), stem.with_suffix(".new")
    new.unlink(missing_ok=True)
    new.symlink_to(await module_folder(home, program.module, program.patched))
    new.replace(source)
    replaced = {str(source / file): patch and str(module / patch) for file, patch in program.patches.items()}
    for suffix, text in {
        ".json": json.dumps({"Replace": replaced}),
        ".mod": f"{(module / 'go.mod').read_text()}\nreplace {program.patched} => {json.dumps(str(source))}\n",
        ".sum": (module / "go.sum").read_text(),
    }.items():
        new.write_text(text)
        new.replace(stem.with_suffix(suffix))


async def module_folder(home: Path, module: str, path_: str) -> Path:
    """Where Go keeps the source of a module that `programs/<module>` pins; downloads that one module if need be."""
    text = await run_go(home, MODULES / module, "mod", "download", "-json", path_, what=f"downloading {path_}")
    return Path(json.loads(text)["Dir"])


@dataclass
class _Queue:
    """The builds of this process: those that wait, the running one, its remaining packages, seconds per package."""

    waiting: list[str] = field(default_factory=list)
    building: str = ""
    left: int = 0
    pace: float = USUAL_PACE

    def first(self) -> str:
        return next(name for name in PROGRAMS if name in self.waiting)

    def forecast(self, packages: int) -> str:
        """The time that so many packages take, in words."""
        seconds = packages * self.pace
        return f"about {seconds / 60:.0f} min" if seconds > 90 else f"about {max(5, seconds):.0f} s"

    def ahead(self, name: str) -> str:
        """The builds before this one, and the time until this one ends."""
        order = list(PROGRAMS)
        before = [each for each in order[: order.index(name)] if each in self.waiting]
        words = ", ".join(filter(None, (self.building, *before)))
        packages = self.left + sum(PROGRAMS[each].packages for each in (*before, name))
        return f"is built after {words}, in {self.forecast(packages)}"


_queues: WeakKeyDictionary[asyncio.AbstractEventLoop, _Queue] = WeakKeyDictionary()


@contextlib.asynccontextmanager
async def _turn(name: str, download: Callable[[], Awaitable[None]]) -> AsyncIterator[_Queue]:
    """One build at a time in this process; of those that wait, the one that is needed first."""
    queue = _queues.setdefault(asyncio.get_running_loop(), _Queue())
    queue.waiting.append(name)
    try:
        await asyncio.sleep(0.05)  # until all that want a build have joined the queue
        while name != queue.first():
            say(queue.ahead(name))
            await asyncio.sleep(0.1)
        await download()
        while queue.building or name != queue.first():
            say(queue.ahead(name))
            await asyncio.sleep(0.1)
        queue.building, queue.left = name, PROGRAMS[name].packages
    finally:
        queue.waiting.remove(name)
    try:
        yield queue
    finally:
        queue.building, queue.left = "", 0
