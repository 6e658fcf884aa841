"""Stories in which Temporal loses the run of every teardown, as the built-in Temporal does when the worker restarts.

A teardown may then rely only on what it has stored in the cluster.
"""

from collections import Counter
from random import Random

from temporalio.exceptions import ApplicationError

from activities.engine.steps import compensations_of
from tests.support.fakes.mariadb import Connection
from tests.support.registry import REGISTRY
from tests.support.stories.databases import Databases
from tests.support.stories.entries import Entries
from tests.support.stories.projects import Projects
from tests.support.stories.replicas import with_replica
from tests.support.stories.services import Services
from tests.support.stories.story import Story, event
from tests.support.stories.tenants import Tenants
from tests.support.stories.vhosts import Vhosts

_RESTART = "each teardown restarts after {} activities, and between its turns"


class WithRestarts(Story):
    """Adds the restarts to a story."""

    @classmethod
    def random_lines(cls, dice: Random):
        return [_RESTART.format(dice.choice("123")), *super().random_lines(dice)]

    @event(_RESTART, *"123", weight=0)
    async def teardowns_restart(self, number):
        activities, finished = self.world.steps.activities, Counter()

        def restarting(activity):
            async def run(inputs):
                outcome = await activity(inputs)
                finished[inputs.order.uid] += 1
                if finished[inputs.order.uid] == int(number):
                    raise ApplicationError("the run is lost", non_retryable=True)
                return outcome

            return run

        for name in {compensation.name for kind in REGISTRY for compensation in compensations_of(kind)}:
            activities[name] = restarting(activities[name])

    async def others_act(self):
        """The other controllers and the garbage collector keep working during a restart."""
        self.world.teardowns.clear()
        await super().others_act()
        self.admin.collect()


class RestartedDatabases(WithRestarts, Databases):
    """A replica lags, so a program can connect there once more after the teardown has revoked its user."""

    async def begins(self):
        await super().begins()
        self.replica = await with_replica(self)
        activities, name = self.world.steps.activities, compensations_of(REGISTRY[self.kind.kind])[0].name
        revoke = activities[name]

        async def revoke_with_lag(inputs):
            user = (await self.ordering.delivered(inputs.ref)).get("username")
            _, order = self.mariadb.users.get(user, ("", ""))
            outcome = await revoke(inputs)
            if order and user not in self.mariadb.users and inputs.compensations == (name,):
                # It selects no schema, so only the name of its user identifies the connection.
                self.replica.connections.append(Connection(user, "", order))
            return outcome

        activities[name] = revoke_with_lag

    async def nothing_is_left(self):
        await super().nothing_is_left()
        assert not self.replica.connections, f"connections to the replica are left: {self.replica.connections}"


class RestartedProjects(WithRestarts, Projects): ...


class RestartedTenants(WithRestarts, Tenants): ...


class RestartedServices(WithRestarts, Services): ...


class RestartedEntries(WithRestarts, Entries): ...


class RestartedVhosts(WithRestarts, Vhosts): ...


RESTARTED = (
    RestartedDatabases,
    RestartedProjects,
    RestartedTenants,
    RestartedServices,
    RestartedEntries,
    RestartedVhosts,
)
