"""One order of every kind with a credential lives through a year of outages and revocations, by its own schedule."""

from datetime import UTC, datetime, timedelta

import pytest

from activities.api.kubernetes.kinds import EXTERNAL_SECRET
from tests.support import clock
from tests.support.fakes.rules import VERSIONS
from tests.support.stories.databases import Databases
from tests.support.stories.tenants import Tenants
from tests.support.stories.vhosts import Vhosts
from tests.support.stories.year import Year

DAY = timedelta(days=1)
SEEDS = pytest.mark.parametrize("seed", [0, *(pytest.param(seed, marks=pytest.mark.prove) for seed in range(1, 6))])


class KeystoneYear(Year):
    """A user, its application credential, and a service account."""

    credential_type = "Password"
    outlasting = ("one-user", "one-credential")

    async def openbao_stops(self):
        self.story.backups.sealed = self.story.registered.eso.sealed = "sealed"

    async def next_rotation(self):
        credential = await self.story.world.live(self.story.part("one", "credential"))
        return datetime.fromisoformat(credential["status"]["nextRotation"])

    async def place(self):
        account = {
            "project": {"name": "billing", "create": True},
            "roles": ["member"],
            "credentialType": self.credential_type,
            "rotation": {"mode": "Scheduled"},
        }
        await self.story.order(self.story.service, account=account)

    def faults(self):
        story = self.story

        async def revoke_request(length):
            story.korc.restart()  # its tokens have expired since the last rotation
            for user in ("one-user", "billing"):
                story.lock_out(user, length.total_seconds())

        def sealed(_):
            return self.openbao_stops()

        return (
            revoke_request,
            revoke_request,
            sealed,
            lambda _: story.keystone_stops(),
            lambda _: story.gateway_answers("503"),
        )

    async def delivered(self):
        story = self.story
        refs = (story.part("one", "user"), story.part("one", "credential"), story.service)
        logins = {ref.name: await story.auth(ref) for ref in refs}
        return {name: (str(auth), bool(story._token(auth))) for name, auth in logins.items()}

    def stored(self):
        return len(self.story.keystone.rows)


class VhostYear(Year):
    outlasting = ("one",)

    async def openbao_stops(self):
        await self.story.openbao_changes("sealed")

    async def place(self):
        await self.story.order(self.story.one)

    def faults(self):
        return (
            lambda _: self.story.broker_stops(),
            lambda _: self.story.operator_changes("stops"),
            lambda _: self.story.openbao_changes("sealed"),
        )

    async def delivered(self):
        login = await self.story.login()
        return {"one": (login["username"], self.story.broker.opens(login))}

    def stored(self):
        return len(self.story.broker.users)


class DatabaseYear(Year):
    """It plays the daily fetch of External Secrets, and the end of each lease after two days."""

    async def openbao_stops(self):
        await self.story.openbao_stops()

    async def place(self):
        self.issued = {}
        await self.story.place("one")

    def faults(self):
        story = self.story
        return lambda _: story.mariadb_stops(), lambda _: story.openbao_stops(), lambda _: story.replica_stops()

    def dates(self):
        own = [issued + days * DAY for issued in self.issued.values() for days in (1, 2)]
        return [date for date in (*super().dates(), *own) if date > datetime.now(UTC)]

    async def turn(self):
        story, now = self.story, datetime.now(UTC)
        if self.issued and max(self.issued.values()) + DAY <= now:
            (fetcher,) = (await story.admin.list(EXTERNAL_SECRET, story.plane))["items"]
            await story.ordering.eso.fetch(fetcher["metadata"]["name"])
        for user, issued in self.issued.items():
            if issued + 2 * DAY <= now and story.engine.up and story.mariadb.up:
                story.engine.end_lease(user)
        await super().turn()
        self.issued = {user: self.issued.get(user, now) for user in story.mariadb.users}

    async def delivered(self):
        user = (await self.story.ordering.delivered(self.story.ref("one")))["username"]
        return {"one": (user, user in self.story.mariadb.users)}

    def stored(self):
        return len(self.story.mariadb.users) + len(self.story.engine.roles)


def fewest_logins(year_type, story_type, seed, overlap, **settings):
    """Plays the year, and returns the number of logins of the order that has delivered the fewest."""

    async def play():
        year = year_type(story_type(VERSIONS[seed % len(VERSIONS)]), seed)
        vars(year).update(settings)
        try:
            await year.play(overlap)
        finally:
            await year.story.close()
        return min(map(len, year.logins.values()))

    return clock.run(play())


@SEEDS
@pytest.mark.parametrize("credential_type", ["Password", "ApplicationCredential"])
def test_keystone_logins_work_throughout_a_year(seed, credential_type):
    assert fewest_logins(KeystoneYear, Tenants, seed, overlap=8, credential_type=credential_type) >= 12


@SEEDS
def test_vhost_login_works_throughout_a_year(seed):
    assert fewest_logins(VhostYear, Vhosts, seed, overlap=4) >= 12


@SEEDS
def test_database_login_works_throughout_a_year(seed):
    assert fewest_logins(DatabaseYear, Databases, seed, overlap=2) >= 350
