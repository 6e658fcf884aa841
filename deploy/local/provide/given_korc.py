"""The K-ORC that C5C3_STACK_KORC and C5C3_STACK_KORC_CRDS name. It runs in place of the pinned one."""

from __future__ import annotations

import functools
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from deploy.local.part import PartError, external

GROUP = "openstack.k-orc.cloud"


@dataclass(frozen=True)
class GivenKorc:
    program: Path
    crds: tuple[dict[str, Any], ...]

    @property
    def has_role_assignment(self) -> bool:
        return any(crd["spec"]["names"]["kind"] == "RoleAssignment" for crd in self.crds)


def given_korc() -> GivenKorc | None:
    """Returns None without the settings. Raises PartError if they cannot be used."""
    program, crds = external("KORC"), external("KORC_CRDS")
    if not program and not crds:
        return None
    if not program or not crds:
        raise PartError("set both C5C3_STACK_KORC and C5C3_STACK_KORC_CRDS, because a K-ORC needs its own CRDs")
    file = Path(program).expanduser().absolute()
    if not (file.is_file() and os.access(file, os.X_OK)):
        raise PartError(f"C5C3_STACK_KORC={program} is no executable file: name K-ORC's program `manager`")
    return GivenKorc(file, _crds_in(Path(crds).expanduser()))


@functools.cache
def _crds_in(path: Path) -> tuple[dict[str, Any], ...]:
    """Returns K-ORC's CRDs in a file or a folder. Other objects are ignored."""
    files = sorted(path.glob("*.yaml")) if path.is_dir() else [path]
    loader = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
    try:
        objects = [each for file in files for each in yaml.load_all(file.read_bytes(), loader)]
    except (OSError, yaml.YAMLError) as error:
        raise PartError(f"C5C3_STACK_KORC_CRDS={path} cannot be read: {error}") from None
    crds = tuple(filter(_is_korcs_crd, objects))
    if not crds:
        raise PartError(f"C5C3_STACK_KORC_CRDS={path} has no CRD of K-ORC: name its install.yaml or config/crd/bases")
    return crds


def _is_korcs_crd(document: object) -> bool:
    match document:
        case {"kind": "CustomResourceDefinition", "spec": {"group": str(group), "names": {"kind": _}}}:
            return group == GROUP
    return False
