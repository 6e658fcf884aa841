"""Names settings for remedies, in each form in which the reader may have them: option, chart value and variable."""

import shlex
from collections.abc import Sequence

SERVE = "`run --serve`, the chart's planes.serve, or C5C3_SERVE_PLANES"
NO_BACKUP = "`run --no-backup`, the chart's backup.enabled=false, or C5C3_BACKUP=false"
OPENBAO_URL = "the chart's planes.openBaoURL or C5C3_PLANES_OPENBAO_URL"


def install_command(
    serve: str, operator_namespace: str, cluster_options: Sequence[str] = (), *, force: bool = False
) -> str:
    """Returns the command that applies the CRDs and roles for an operator in `operator_namespace`.

    serve            the value of --serve; empty to leave out the objects for ControlPlanes
    cluster_options  --kubeconfig and --context, which both sides of the pipe need
    force            overwrite manual changes, which kubectl would otherwise reject as conflicts
    """
    install = ["c5c3-orders", "install"]
    if serve:
        install += ["--serve", serve]
    if operator_namespace != "c5c3-system":
        install += ["--operator-namespace", operator_namespace]
    apply = ["kubectl", *cluster_options, "apply", "--server-side"]
    if force:
        apply.append("--force-conflicts")
    return f"{shlex.join([*install, *cluster_options])} | {shlex.join(apply)} -f -"


def plane_update_command(plane_key: str, option: str) -> str:
    """Returns the command, in backticks, that changes one setting of a live ControlPlane and keeps the others."""
    return f"`c5c3-orders plane update {plane_key} {option}`"


def manage_namespace_hint(namespace: str) -> str:
    """Returns the remedy for a ControlPlane in this namespace that nothing serves."""
    return f"add {namespace} to the managed namespaces ({SERVE})"
