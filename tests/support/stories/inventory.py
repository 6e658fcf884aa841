"""Takes stock of every system in a story, to show that an intruder changes and reaches nothing of other tenants."""

from base64 import b64decode
from copy import deepcopy

from activities.api.kubernetes.kinds import SECRET
from activities.keystone.children.adoption import INTERIM
from tests.support.clouds import clouds_in
from tests.support.fakes.keystone import Refused
from tests.support.registry import REGISTRY
from tests.support.stories.databases import Databases
from tests.support.stories.vhosts import Vhosts

MARKER = "marker"
MALFORMED = f"x' {MARKER} ',/../ "
"""It fails the pattern of every field that has one."""

_IDENTIFYING = ("name", "type", "userID", "groupID", "projectID", "roleID", "serviceID")


class _Calls:
    """Replaces a method of a fake, and records its calls. Unlike a closure, it can be part of a snapshot."""

    def __init__(self, fake, method):
        self.fake, self.method = fake, method
        self.count = 0
        self.malformed = []
        setattr(fake, method, self)

    def __call__(self, *arguments, **options):
        self.count += 1
        self.malformed += [each for each in arguments if isinstance(each, str) and MARKER in each]
        return getattr(type(self.fake), self.method)(self.fake, *arguments, **options)


class Inventory:
    """What existed before the intruder's first order.

    intruders  the orders that the intruder may create
    allowed    the ids of the roles and groups in Keystone that its namespace may use
    """

    def __init__(self, story, intruders, allowed):
        self.story, self.intruders, self.allowed = story, intruders, allowed
        self.before = self._resources() | self._objects()
        self._wrong_passwords = +story.keystone.wrong_passwords
        self._trespasses = len(self._all_trespasses())
        self._identities = {}
        self._systems = [_Calls(story.keystone, "log_in")]
        if isinstance(story, Databases):
            self._systems += [_Calls(story.mariadb, "execute"), _Calls(story.engine, "answer")]
        if isinstance(story, Vhosts):
            self._systems += [_Calls(story.broker, "_answer")]

    def requests(self):
        """Returns the number of requests to Keystone, MariaDB, OpenBao and RabbitMQ."""
        return sum(calls.count for calls in self._systems)

    def added(self):
        """Returns what is new, except the missing claims that orders on the management cluster have made again."""
        own = {ref.workflow_id for ref in self.story.all_refs()}
        objects = self.story.admin.objects.items()
        remade = {("", *place) for place, live in objects if live.get("spec", {}).get("holderIdentity") in own}
        return [key for key in self._resources() | self._objects() if key not in self.before and key not in remade]

    def check(self):
        now = self._resources() | self._objects()
        for key, value in self.before.items():
            assert now.get(key) == value, f"the intruder has changed {key} from {value} to {now.get(key)}"
        malformed = [argument for calls in self._systems for argument in calls.malformed]
        malformed += [key for key in now if key not in self.before and MARKER in str((key, now[key]))]
        assert not malformed, f"a malformed value has reached another system: {malformed[0]}"
        assert not (trespasses := self._all_trespasses()[self._trespasses :]), trespasses[0]
        guessed = (self.story.keystone.wrong_passwords - self._wrong_passwords).keys()
        assert not any(("Keystone", user) in self.before for user in guessed), "another user got a wrong password"
        self._check_keystone()
        self._check_grants(now)
        self._check_delivered_secrets()

    def _check_keystone(self):
        rows = self.story.keystone.rows
        for id_, row in rows.items():
            if ("Keystone", id_) in self.before:
                continue
            for field in ("userID", "groupID", "projectID", "roleID", "serviceID"):
                other = row.fields.get(field)
                is_foreign = ("Keystone", other) in self.before and other not in self.allowed
                assert not is_foreign, f"{row.maker} has reached the {rows[other].kind} {rows[other].fields}"
            identity = _identity(row)
            if not row.fields.get("name", "").startswith(INTERIM):
                assert self._identities.setdefault(id_, identity) == identity, f"{row.maker} has become {identity}"
        served = {row.fields["serviceID"] for row in rows.values() if row.kind == "Endpoint"}
        types = [rows[id_].fields["type"] for id_ in served]
        assert len(types) == len(set(types)), f"two services with endpoints have the same type: {types}"

    def _check_grants(self, now):
        for key in now.keys() - self.before.keys():
            if key[0] == "database user" and now[key][1] in _stems(self.intruders):
                assert ("schema", now[key][0]) not in self.before, f"the intruder has a user for {now[key][0]!r}"
            if key[0] == "permission":
                assert ("vhost", key[1][0]) not in self.before, f"the intruder has a permission on {key[1][0]!r}"

    def _check_delivered_secrets(self):
        passwords = [value[2] for key, value in self.before.items() if key[0] == "Keystone" and value[2]]
        secrets = [value[-1] or {} for key, value in self.before.items() if key[1] == "secrets"]
        encoded_passwords = {data["password"] for data in secrets if "password" in data}
        for (plural, _, name), live in self.story.world.home(self.intruders[0].cluster).objects.items():
            if plural == "secrets":
                is_foreign = (live.get("data") or {}).get("password") in encoded_passwords
                is_foreign |= any(password in value for value in _decoded(live).values() for password in passwords)
                assert not is_foreign, f"the intruder's Secret {name} has another tenant's password"

    def access(self, *refs):
        """Returns the credentials, roles and endpoints that these orders have in any system."""
        story, stems = self.story, _stems(refs)
        found = [
            f"{row.maker} {_identity(row)}"
            for row in story.keystone.rows.values()
            if row.maker.partition(" ")[2].startswith(stems) and _gives_access(row, story.keystone.rows)
        ]
        if isinstance(story, Databases):
            found += [user for user, (_, order) in story.mariadb.users.items() if order in stems]
            found += [f"a connection of {one.user}" for one in story.mariadb.connections if one.order in stems]
        if isinstance(story, Vhosts):
            found += [user for _, user in story.broker.permissions if user.startswith(stems)]
        return found

    def data(self):
        """Returns the projects, schemas and vhosts."""
        resources = self._resources().items()
        return {key for key, value in resources if key[0] in ("schema", "vhost") or _is_project(key, value)}

    def reach(self):
        """Returns what the credentials and grants refer to. A rotation does not change it."""
        story = self.story
        found = {_identity(row) for row in story.keystone.rows.values() if row.kind != "ApplicationCredential"}
        credentials = (row.fields for row in story.keystone.rows.values() if row.kind == "ApplicationCredential")
        found |= {(fields["userID"], fields["projectID"]) for fields in credentials}
        if isinstance(story, Databases):
            found |= {schema for schema, _ in story.mariadb.users.values()}
        return found | self.data()

    async def credential_works(self, ref):
        """True if the order's delivered Secret has a working credential."""
        story = self.story
        values = _decoded(await story.world.home(ref.cluster).get(SECRET, ref.namespace, f"{ref.name}-credentials"))
        if isinstance(story, Databases):
            return values["username"] in story.mariadb.users
        if isinstance(story, Vhosts):
            return story.broker.opens(values)
        (cloud,) = clouds_in(values["clouds.yaml"].encode()).values()
        try:
            return bool(story.keystone.token_for(cloud["auth"]))
        except Refused:
            return False

    def _all_trespasses(self):
        return self.story.mariadb.trespasses if isinstance(self.story, Databases) else self.story.keystone.trespasses

    def _resources(self):
        story = self.story
        tables = {"Keystone": {id_: (row.kind, row.fields, row.secret) for id_, row in story.keystone.rows.items()}}
        if isinstance(story, Databases):
            tables |= {"schema": story.mariadb.schemas, "database user": story.mariadb.users}
            tables |= {"role": story.engine.roles, "connection": dict.fromkeys(story.mariadb.connections, True)}
        if isinstance(story, Vhosts):
            tables |= {"vhost": story.broker.vhosts, "broker user": story.broker.users}
            tables |= {"permission": dict.fromkeys(story.broker.permissions, True)}
        if hasattr(story, "backups"):
            tables |= {"backup": story.backups.bao}
        found = {(table, key): value for table, rows in tables.items() for key, value in rows.items()}
        # Only the copy for `before` has to outlast a change, and copying takes most of the time of a check.
        return found if hasattr(self, "before") else deepcopy(found)

    def _objects(self):
        """Returns the objects on all clusters but the intruder's. Probes come and go while an order waits."""
        world = self.story.world
        servers = {"": world.admin, **world.other_targets}
        return {
            (cluster, *place): _content(live)
            for cluster, server in servers.items()
            if cluster != self.intruders[0].cluster
            for place, live in server.objects.items()
            if "-probe" not in place[2] and not place[2].startswith("c5c3-lockout")
        }


def stem(ref):
    """Returns the order's name and hash, with which the names of its children begin."""
    return REGISTRY[ref.kind].marks(ref, "").prefix[: len(ref.name) + 9]


def _stems(refs):
    return tuple(map(stem, refs))


def _content(live):
    meta = live["metadata"]
    return meta["uid"], meta.get("labels"), meta.get("deletionTimestamp"), live.get("spec"), live.get("data")


def _identity(row):
    return (row.kind, *(row.fields[field] for field in _IDENTIFYING if field in row.fields))


def _is_project(key, value):
    return key[0] == "Keystone" and value[0] == "Project"


def _gives_access(row, rows):
    if row.kind == "ApplicationCredential":
        return _gives_access(rows[row.fields["userID"]], rows)
    # No order delivers the password of a user that has its interim name.
    is_delivered = not row.fields.get("name", "").startswith(INTERIM)
    return row.kind in ("User", "RoleAssignment", "Endpoint") and row.fields.get("enabled", True) and is_delivered


def _decoded(secret):
    return {key: b64decode(value).decode() for key, value in (secret.get("data") or {}).items()}
