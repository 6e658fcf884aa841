"""The kinds of stories, stories that once failed, and how to run them."""

import inspect
import re
from random import Random

from tests.support import clock
from tests.support.fakes.rules import V2_6, V3, VERSIONS
from tests.support.stories.databases import Databases
from tests.support.stories.entries import Entries
from tests.support.stories.groups import Groups, People
from tests.support.stories.intruders import INTRUDED
from tests.support.stories.left_out import LeftOut
from tests.support.stories.planes import EditedPlane
from tests.support.stories.projects import Projects
from tests.support.stories.restarts import RESTARTED, RestartedDatabases
from tests.support.stories.services import Services
from tests.support.stories.sharing import Sharing
from tests.support.stories.snapshots import begun_test
from tests.support.stories.story import Story, ready
from tests.support.stories.tenants import Tenants
from tests.support.stories.twins import TWINS
from tests.support.stories.vhosts import Vhosts
from tests.support.world import World

KINDS: dict[type[Story], int] = {
    Projects: 60,
    Databases: 60,
    Services: 30,
    Tenants: 15,
    Groups: 10,
    People: 10,
    Sharing: 10,
    Vhosts: 40,
    Entries: 20,
    EditedPlane: 8,
    **dict.fromkeys(TWINS, 3),
    **dict.fromkeys(INTRUDED, 4),
    **dict.fromkeys(RESTARTED, 1),
    RestartedDatabases: 6,
}
"""The number of random stories in CI. `make prove` plays twice as many more, and `make explore` ten times as many."""
KNOWN: dict[str, tuple[type[Story], str, str]] = {
    "a gateway that answers 404 from the middle of a deletion": (
        Services,
        V2_6,
        """
        the order 'one' is placed; a minute passes
        the order 'one' is deleted; 10 s pass
        nothing happens; 10 s pass
        a gateway answers 404 in Keystone's place; a minute passes
        """,
    ),
    "a credential that is newer than the restored backup": (
        Tenants,
        V2_6,
        """
        the credential gets a new generation; a minute passes
        the credential is lost and restored with status; a minute passes
        the credential is deleted
        """,
    ),
    "rotations of a password and a credential that both wait for the admin credential": (
        Tenants,
        V2_6,
        """
        Keystone refuses the plane's admin password
        the user gets a new generation; a minute passes
        nothing happens; 10 minutes pass
        the credential gets a new generation; a minute passes
        """,
    ),
    "a user that is deleted while the revocation of its role is unconfirmed": (
        Sharing,
        V3,
        """
        the order 'one' is deleted; a minute passes
        a gateway answers 404 in Keystone's place; 10 s pass
        the order 'two-people' is deleted; a minute passes
        """,
    ),
    "a revocation that goes on only after K-ORC's longest pause": (
        Tenants,
        V2_6,
        """
        Keystone refuses the plane's admin password; 10 minutes pass
        the namespace is revoked
        the credential is lost and restored with its uids; 10 s pass
        the user is locked out for 150 seconds, just when its credential is rotated; 10 minutes pass
        the namespace is revoked; a minute passes
        """,
    ),
    "a restricted admin who is refused the deletion of a credential without an id": (
        EditedPlane,
        V3,
        """
        Keystone stops answering
        the namespace is revoked; a minute passes
        the plane is changed to an application credential; 10 minutes pass
        """,
    ),
    "a restore from before a password's rotation": (
        Tenants,
        V2_6,
        """
        the user gets a new generation; a minute passes
        the user is lost and restored with status
        """,
    ),
    "a restored login with a former password": (
        Tenants,
        V2_6,
        """
        the user gets a new generation; a minute passes
        K-ORC restarts
        the credential is lost and restored without status
        """,
    ),
    "a restore while the namespace is revoked": (
        Groups,
        V2_6,
        """
        the namespace is revoked; a minute passes
        nothing happens; a minute passes
        what is missing is restored from the backup
        """,
    ),
    "a restored Project that is deleted by hand": (
        Projects,
        V2_6,
        """
        the order 'one' is placed; a minute passes
        a backup is made
        the order 'one' is deleted; a minute passes
        what is missing is restored from the backup; a minute passes
        somebody deletes the K-ORC Project of 'one'; a minute passes
        """,
    ),
    "a restore without statuses after a group's rename": (
        Groups,
        V2_6,
        """
        the administrator renames the group
        the first order is lost and restored without status
        """,
    ),
    "a revocation after an outage has interrupted the creation of an endpoint": (
        Entries,
        V2_6,
        """
        the order 'one' is placed; a minute passes
        Keystone stops answering after 2 more requests
        a backup is made; 10 s pass
        the namespace is revoked; 10 s pass
        """,
    ),
    "an endpoint that is restored during the search for foreign ones": (
        Entries,
        V2_6,
        """
        the order 'two' is placed; 10 s pass
        the first order loses its finalizer, and is placed again with the type image; a minute passes
        a backup is made; 10 s pass
        the order 'two' is deleted
        the first order gets the endpoints public internal; 10 s pass
        the first order gets the endpoints admin; 10 s pass
        the order 'one' is placed; 10 minutes pass
        what is missing is restored from the backup; a minute passes
        """,
    ),
    "a schema that somebody made after a deletion had kept only its name": (
        Databases,
        V2_6,
        """
        the order 'one' is placed, and deleted a minute later; 10 s pass
        the client certificate is lost for 3000 seconds
        the order 'one' is placed; 10 minutes pass
        somebody creates the schema
        """,
    ),
    "an unrevoked order whose successor is deleted before it was served": (
        Databases,
        V3,
        """
        the order 'one' is placed, backed up a minute later, and deleted
        the client certificate is lost for 3000 seconds; 10 s pass
        the namespace is revoked; 10 minutes pass
        the order 'one' is placed, and deleted a minute later; 10 s pass
        """,
    ),
    "a schema that somebody made": (
        Databases,
        V2_6,
        """
        somebody creates the schema
        the order 'one' is placed; a minute passes
        """,
    ),
    "the schema of the order that came first": (
        Databases,
        V2_6,
        """
        the order 'two' is placed; a minute passes
        the order 'one' is placed; a minute passes
        the order 'one' is deleted; a minute passes
        """,
    ),
    "a schema that was made anew": (
        Databases,
        V2_6,
        """
        the order 'one' is placed; a minute passes
        somebody deletes the Database of 'one'; a minute passes
        """,
    ),
    "a project in the place of the order's": (
        Projects,
        V3,
        """
        the order 'one' is placed; a minute passes
        somebody deletes the project in Keystone and creates another one
        somebody edits the K-ORC Project of 'one'; a minute passes
        """,
    ),
    "a user that is replaced while the namespace is revoked": (
        Services,
        V3,
        """
        the order 'one' is placed; a minute passes
        nothing happens; a minute passes
        the namespace is revoked; a minute passes
        nothing happens; a minute passes
        somebody deletes the User in Keystone and creates another one
        the revocation is undone; a minute passes
        """,
    ),
    "a project that nobody could see": (
        Projects,
        V3,
        """
        somebody creates the project in Keystone
        Keystone stops answering
        the order 'one' is placed; a minute passes
        Keystone answers again; a minute passes
        """,
    ),
    "a rotation whose login is refused": (
        Services,
        V2_6,
        """
        the first order has an application credential, loses its roles, and is rotated; a minute passes
        K-ORC restarts; a minute passes
        """,
    ),
    "proofs that a busy K-ORC reports late, and with the id first": (
        Tenants,
        V2_6,
        """
        the order 'two' is placed
        K-ORC takes a turn between an id and the other status
        """,
    ),
    "a disabled user whose probe a busy K-ORC reports with the id first": (
        Tenants,
        V3,
        """
        the credential is lost and restored with status; a minute passes
        the administrator disables the user; 10 s pass
        K-ORC takes a turn between an id and the other status; 10 s pass
        """,
    ),
    "a revoked credential that ends before its successor is delivered": (
        EditedPlane,
        V2_6,
        """
        the plane is changed to an application credential
        the credential gets a new generation; a minute passes
        the namespace is revoked
        the plane's cloud gets another name
        """,
    ),
    "an undo after the plane's cloud was renamed": (
        EditedPlane,
        V2_6,
        """
        the namespace is revoked; a minute passes
        the plane's cloud gets another name
        """,
    ),
    "a held deletion that outlasts a revocation": (
        Tenants,
        V2_6,
        """
        the namespace is revoked; 10 s pass
        the user is deleted
        """,
    ),
    "an order that is created at the end of a long revocation": (
        Databases,
        V2_6,
        """
        the order 'two' is placed; a minute passes
        the client certificate is lost for 3000 seconds
        the namespace is revoked; 10 minutes pass
        the order 'one' is placed
        """,
    ),
    "a grant that is checked in Keystone because its Lease was missing": (
        Groups,
        V2_6,
        """
        every order is resynced
        the Leases of the grants are missing, as after an upgrade
        """,
    ),
    "a project that came after the probe": (
        Projects,
        V2_6,
        """
        the order 'one' is placed; 10 s pass
        somebody deletes the K-ORC Project of 'one'; 10 s pass
        somebody creates the project in Keystone
        """,
    ),
}


def draw(kind: type[Story], seed: int) -> tuple[str, list[str]]:
    """Returns the K-ORC version and the lines of a random story. They change only with the kind's events."""
    dice = Random(f"{kind.__name__} {seed}")
    # Two of three stories run on the version that the manual installs.
    return dice.choice((*VERSIONS, V3)), kind.random_lines(dice)


def play_seed(kind: type[Story], seed: int, real: World | None = None) -> None:
    korc, lines = draw(kind, seed)
    try:
        clock.run(kind(korc, real).play(lines))
    except Exception as error:
        error.add_note(f'To shorten the story: make explore ARGS="--kind {kind.__name__} --first {seed} --count 1"')
        raise


class Limit(Exception):
    """A story has failed in the way that a known limit predicts."""


def play_limit(limit: LeftOut, kind: type[Story], lines: str, *, fails_with: str, korc: str = V2_6) -> None:
    """Plays a case that the random stories leave out. Raises `Limit` if the failure matches `fails_with`.

    The story is first played with the case left out, and has to pass. That shows that the entry covers the case.
    """
    events = [line.strip() for line in lines.splitlines()]
    clock.run(kind(korc).play(events))
    story = kind(korc)
    story.left_out -= {limit}
    try:
        clock.run(story.play(events))
    except AssertionError as error:
        if re.search(fails_with, str(error)):
            raise Limit(str(error)) from None
        raise


async def undisturbed(story: Story) -> None:
    await story.begins()
    await story.is_placed("one")
    await story.turns(10)
    orders = [await story.world.live(ref) for ref in story.refs("one")]
    await story.close()
    assert all(map(ready, orders)), [live["status"] for live in orders]


def in_memory(kind: type[Story]):
    """Runs a test on the virtual clock, with a story in memory whose plane exists."""

    def decorate(test):
        if issubclass(kind, Tenants):  # the other beginnings are too short to gain from a copy
            return begun_test(kind, test)

        async def run(story, **parameters):
            try:
                await story.begins()
                await test(story, **parameters)
            finally:
                await story.close()

        def wrapper(**parameters):
            clock.run(run(kind(V2_6), **parameters))

        _, *others = inspect.signature(test).parameters.values()
        wrapper.__signature__ = inspect.Signature(others)
        return wrapper

    return decorate
