"""Provides OpenTofu and its Kubernetes provider from conda-forge, for the test of the manual's Terraform recipe."""

from pathlib import Path

from deploy.local.provide.published import Published, require

_PROVIDER_FILE = "hashicorp/kubernetes/3.1.0/linux_amd64/terraform-provider-kubernetes_v3.1.0"
_TOFU = Published(
    "opentofu=1.11.5=ha770c72_0",
    "bin/tofu",
    "3134ad6622c0075c5b2a85f1a329b55c843a21c7f7686b5f05aec829e8cf741a",
)
_PROVIDER = Published(
    "terraform-provider-kubernetes=3.1.0=h520bb56_0",
    f"plugins/registry.terraform.io/{_PROVIDER_FILE}",
    "ae3f0cb5c4b59b5c801a6da072f0533fe6a6fa2bc5b7dfadb0e354d912647d12",
)


async def provide(home: Path) -> tuple[Path, Path]:
    """Returns the binary, and a directory for `init -plugin-dir`, with which OpenTofu contacts no registry."""
    tofu = home / "programs" / f"tofu-{_TOFU.sha256[:12]}"
    plugins = home / "programs" / f"tofu-plugins-{_PROVIDER.sha256[:12]}"
    await require(home, {tofu: _TOFU, plugins / "registry.opentofu.org" / _PROVIDER_FILE: _PROVIDER})
    return tofu, plugins
