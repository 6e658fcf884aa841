"""The `rotation` block of a spec, the status fields of an application credential, and a credential's lifetime."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Annotated, Any

from pydantic import AfterValidator, BeforeValidator, Field

from activities.api.kubernetes.meta import Model
from activities.api.orders.requests import LiveCredential
from activities.api.text.times import total_seconds

_GO_UNITS = {"ns": 1e-9, "us": 1e-6, "µs": 1e-6, "μs": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "h": 3600}

DELIVERED_EXPIRY = "deliveredCredentialExpiresAt"
"""The status field that a successful delivery removes."""

_NOTICE_WITHOUT_SCHEDULE = timedelta(hours=24)

_REMAINING_ACCESS = (
    "Tokens of the old credential may work until the caches of Keystone and the services expire, by default within"
    " 15 minutes."
)


def _parse_go_duration(value: Any) -> Any:
    """Parses Go's notation, such as `1.5h` or `720h0m0s`, to whole seconds. Pydantic handles any other value."""
    if not isinstance(value, str):
        return value
    unsigned = value[1:] if value.startswith(("+", "-")) else value
    seconds = 0 if unsigned == "0" else total_seconds(unsigned, _GO_UNITS)
    if seconds is None:
        return value
    if value.startswith("-"):
        # Treat a negative duration as zero.
        return timedelta()
    return timedelta(seconds=round(seconds))


def whole_seconds(time: datetime) -> datetime:
    return time.astimezone(UTC).replace(microsecond=0)


Duration = Annotated[timedelta, BeforeValidator(_parse_go_duration)]
Time = Annotated[datetime, AfterValidator(whole_seconds)]
Generation = Annotated[int, AfterValidator(lambda number: max(number, 1))]


class Schedule(Model):
    """A spec's `rotation` block. An `interval` of zero turns the schedule off. Passwords have no grace period."""

    interval: Duration = timedelta(hours=720)
    grace_period: Duration = timedelta(hours=24)

    def after(self, last: datetime | None) -> datetime | None:
        """Returns when the rotation after the one at `last` is due, or None without a schedule or a last one."""
        if last is None or not self.interval:
            return None
        return last + self.interval


@dataclass(frozen=True, kw_only=True)
class Lifetime:
    """When the credential in an order's Secret expires, and by when a healthy order begins to replace it."""

    expires_at: datetime
    replace_at: datetime


def password_lifetime(expires_at: datetime | None, next_rotation: datetime | None) -> Lifetime | None:
    """Returns the lifetime of a Keystone password, or None if Keystone does not let it expire."""
    if expires_at is None:
        return None
    # Without a schedule, the password must be rotated manually, so report it as due a day before it expires.
    return Lifetime(expires_at=expires_at, replace_at=next_rotation or expires_at - _NOTICE_WITHOUT_SCHEDULE)


class CredentialStatus(Model):
    """The live application credential, and the previous one during its grace period.

    The status switches to a new credential before that is delivered. Until then, `delivered_expires_at` has the expiry
    of the older credential that is still in the Secret. If that one has leaked or is invalid, it counts as expired.

    `older_delete_at` is the earliest end of a grace period that began before that of the previous credential.
    """

    id: str | None = Field(None, alias="credentialID")
    generation: int | None = Field(None, alias="credentialGeneration")
    expires_at: Time | None = Field(None, alias="credentialExpiresAt")
    delivered_expires_at: Time | None = Field(None, alias="deliveredCredentialExpiresAt")
    last_rotation: Time | None = None
    next_rotation: Time | None = None
    previous_id: str | None = Field(None, alias="previousCredentialID")
    previous_generation: int | None = Field(None, alias="previousCredentialGeneration")
    previous_delete_at: Time | None = Field(None, alias="previousCredentialDeleteAt")
    older_delete_at: Time | None = Field(None, alias="olderCredentialDeleteAt")
    revoked_generation: int | None = None

    def live(self) -> LiveCredential:
        return LiveCredential(
            generation=self.generation or 0,
            revoked_generation=self.revoked_generation or 0,
            waits_for_grace_period=bool(self.previous_generation),
            caveat=_REMAINING_ACCESS,
        )

    def includes(self, number: int) -> bool:
        """True for the live and the previous generation, for 0, and for every number while none is live yet."""
        return not self.generation or number in (0, self.generation, self.previous_generation)

    def delivery_deadline(self, schedule: Schedule) -> datetime | None:
        """Returns by when the live credential has to replace an older one in the Secret, even without a backup."""
        if self.delivered_expires_at is None:
            return None
        return self.delivered_expires_at - schedule.grace_period / 2

    def lifetime(self, schedule: Schedule) -> Lifetime | None:
        """Returns the lifetime of the credential in the delivered Secret, or None if it does not expire."""
        expires_at = self.delivered_expires_at or self.expires_at
        if expires_at is None:
            return None
        replace_at = expires_at - schedule.grace_period
        if self.previous_delete_at and not self.delivered_expires_at:
            # The next rotation cannot start until the previous credential's grace period is over.
            replace_at = max(replace_at, self.previous_delete_at)
        return Lifetime(expires_at=expires_at, replace_at=replace_at)


def application_credential_of(status: Mapping[str, Any]) -> CredentialStatus:
    """Reads the application credential from an order's status. Its fields are None if the order has none."""
    # A KeystoneService has these fields below `account`. A KeystoneApplicationCredential has them at the top.
    account = status.get("account") or {}
    return CredentialStatus.model_validate(account.get("applicationCredential") or status)


class CredentialDates(Model):
    """The generation and the dates of an order's credential, as far as its status has them.

    next_rotation  None unless the order is Ready
    expires        the expiry of the credential in the delivered Secret
    expiring       that credential is near or past its expiry, and has not been replaced
    """

    generation: int | None = None
    last_rotation: datetime | None = None
    next_rotation: datetime | None = None
    expires: datetime | None = None
    expiring: bool = False


_CREDENTIAL_FIELDS = {
    "generation": ("credentialGeneration", "passwordGeneration"),
    "last_rotation": ("lastRotation", "lastPasswordRotation", "credentialsRefreshedAt"),
    "next_rotation": ("nextRotation", "nextPasswordRotation"),
}


def credential_of(status: Mapping[str, Any]) -> CredentialDates | None:
    """Returns the credential's dates. Kinds name them differently, and a KeystoneService has them under `account`."""
    fields = {**status, **(status.get("account") or {})}
    if "credentialID" in (fields.get("applicationCredential") or {}):
        # This KeystoneService uses an application credential, so report its dates instead of the password's.
        fields = fields["applicationCredential"]
    values = {key: next(filter(None, map(fields.get, names)), None) for key, names in _CREDENTIAL_FIELDS.items()}
    return CredentialDates.model_validate(values, by_name=True) if any(values.values()) else None
