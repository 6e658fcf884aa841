"""The address of a server, as a delivered Secret names it."""

from activities.api.kubernetes.meta import Model


class Address(Model):
    """A host and a port. An IPv6 host is stored without brackets."""

    host: str
    port: int

    @classmethod
    def parse(cls, endpoint: str) -> Address | None:
        """Parses `host:port`, or `[host]:port` for IPv6. None if it is malformed."""
        host, _, port = endpoint.rpartition(":")
        bracketed = host.startswith("[") and host.endswith("]")
        host = host[1:-1] if bracketed else host
        if not host or any(char in host for char in "[]/ "):
            return None
        is_ipv6 = ":" in host
        if is_ipv6 != bracketed:
            return None
        if not (port.isascii() and port.isdigit() and 0 < int(port) < 65536):
            return None
        return cls(host=host, port=int(port))

    def __str__(self) -> str:
        """Returns `host:port` as a URL has it, with brackets around an IPv6 host."""
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"
