"""The codec of Temporal's payloads, under the name that clients may import."""

from activities.clients.encryption import CannotOpen, Keyless, Sealed
from activities.clients.payload_keys import NONE, BadKeys, active_key, read_keys

__all__ = ["NONE", "BadKeys", "CannotOpen", "Keyless", "Sealed", "active_key", "read_keys"]
