"""Provides Helm 3 from conda-forge, for the tests of that version. The other tests use Helm 4, from `programs`."""

from pathlib import Path

from deploy.local.provide.published import Published, require

_HELM = Published(
    "kubernetes-helm=3.19.0=h519d9b9_0",
    "bin/helm",
    "b39f2235d3b0d09db7252269044796d8d0400655b23808538688261e46671eb7",
)


async def provide(home: Path) -> Path:
    helm = home / "programs" / f"helm3-{_HELM.sha256[:12]}"
    await require(home, {helm: _HELM})
    return helm
