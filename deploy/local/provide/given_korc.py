"""The K-ORC that C5C3_STACK_KORC and C5C3_STACK_KORC_CRDS name. It runs in place of the pinned one.

An instance remembers it, because the pinned CRDs would drop fields from the objects that it has stored.
"""

import functools
import json
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from deploy.local.files import write_secret
from deploy.local.part import PartError, Stack, external

GROUP = "openstack.k-orc.cloud"


@dataclass(frozen=True)
class GivenKorc:
    program: Path
    crds_path: Path
    crds: tuple[dict[str, Any], ...]
    rules: list[dict[str, Any]] | None
    """The rules of its ClusterRole, if that is among the CRDs, as in K-ORC's install.yaml."""

    @property
    def has_role_assignment(self) -> bool:
        return any(crd["spec"]["names"]["kind"] == "RoleAssignment" for crd in self.crds)


def given_korc(stack: Stack | None = None) -> GivenKorc | None:
    """Returns the K-ORC of the settings, or else the instance's. Raises PartError if it cannot be used."""
    program = external("KORC")
    crds = external("KORC_CRDS")
    if program or crds:
        return _checked(program, crds)
    if stack is None or not _record(stack).exists():
        return None
    try:
        return _checked(**json.loads(_record(stack).read_text()))
    except PartError as error:
        forget = f"make down ARGS=--forget INSTANCE={stack.instance}"
        raise PartError(f"this instance uses a custom K-ORC, but {error}. Or start over with `{forget}`") from None


def remember(stack: Stack) -> None:
    if korc := given_korc(stack):
        write_secret(_record(stack), json.dumps({"program": str(korc.program), "crds": str(korc.crds_path)}).encode())


def _record(stack: Stack) -> Path:
    return stack.folder / "korc.json"


def _checked(program: str | None, crds: str | None) -> GivenKorc:
    if not program or not crds:
        raise PartError(
            "set both C5C3_STACK_KORC and C5C3_STACK_KORC_CRDS, because the CRDs must match the K-ORC binary"
        )
    file = Path(program).expanduser().absolute()
    if not (file.is_file() and os.access(file, os.X_OK)):
        raise PartError(f"C5C3_STACK_KORC={program} is not an executable file: set it to K-ORC's `manager` binary")
    crds_path = Path(crds).expanduser().absolute()
    return GivenKorc(file, crds_path, *_read_manifests(crds_path))


@functools.cache
def _read_manifests(path: Path) -> tuple[tuple[dict[str, Any], ...], list[dict[str, Any]] | None]:
    """Returns K-ORC's CRDs and the rules of its manager, from a file or a folder. Other objects are ignored."""
    files = sorted(path.glob("*.yaml")) if path.is_dir() else [path]
    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    try:
        objects = [each for file in files for each in yaml.load_all(file.read_bytes(), loader)]
    except (OSError, yaml.YAMLError) as error:
        raise PartError(f"C5C3_STACK_KORC_CRDS={path} cannot be read: {error}") from None
    crds = tuple(filter(_is_korcs_crd, objects))
    if not crds:
        raise PartError(
            f"C5C3_STACK_KORC_CRDS={path} contains no K-ORC CRDs: set it to K-ORC's install.yaml or config/crd/bases"
        )
    for document in objects:
        match document:
            case {"kind": "ClusterRole", "metadata": {"name": "orc-manager-role"}, "rules": list(rules)}:
                return crds, rules
    return crds, None


def _is_korcs_crd(document: object) -> bool:
    match document:
        case {"kind": "CustomResourceDefinition", "spec": {"group": str(group), "names": {"kind": _}}}:
            return group == GROUP
    return False
