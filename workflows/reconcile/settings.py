"""Names settings for remedies, in each form in which the reader may have them: option, chart value and variable."""

SERVE = "`run --serve`, the chart's planes.serve, or C5C3_SERVE_PLANES"
NO_BACKUP = "`run --no-backup`, the chart's backup.enabled=false, or C5C3_BACKUP=false"
OPENBAO_URL = "the chart's planes.openBaoURL or C5C3_PLANES_OPENBAO_URL"

INSTALL = "c5c3-orders install --serve NAMESPACE | kubectl apply --server-side -f -"


def serve(namespace: str) -> str:
    """Returns the remedy for a ControlPlane in this namespace that nothing serves."""
    return f"add {namespace} to the served namespaces ({SERVE})"
