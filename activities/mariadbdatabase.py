"""MariaDBDatabase's steps: provision_database, and by their own files deliver_database and remove_database.

What is seen is judged in `workflows.mariadbdatabase`. OpenBao's role is between the two halves of that judgement.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime

from temporalio import activity

from activities.cluster import DATABASE, MARIADB_DATABASE, SECRET
from activities.clusters import BadKubeconfig, Clusters, Unregistered
from activities.databasejob import DatabaseJob, bao_of, complete, key_of, trusted, unavailable, until, values
from activities.errors import ClusterError, OpenBaoError, at_boundary, knowing
from activities.instrument import instrument
from activities.mariadbdelivery import Delivery
from activities.mariadbremoval import Withdrawal
from activities.openbao import OpenBao, Session
from activities.orders import Looked
from activities.pen import Pen
from activities.projection import Projection
from workflows.api.controlplane import ControlPlane
from workflows.mariadbdatabase import children, delivery, gates, provision, reasons
from workflows.mariadbdatabase.children import CLIENT_KEYS
from workflows.mariadbdatabase.schema import checking, claiming, same_role
from workflows.scaffold import gates as shared
from workflows.scaffold.child import Seen, fingerprint
from workflows.scaffold.order import OrderRef
from workflows.scaffold.steps import OrderSeen, Removal, Task
from workflows.scaffold.verdict import Decision, Outcome, Verdict

_log = logging.getLogger(__name__)

_PROVISION, _DELIVERY = "MariaDBDatabaseProvision", "MariaDBDatabaseDelivery"

_CHECK_SECONDS = 1.5
"""Time limit for looking up a user. A MariaDB that hangs must not make OpenBao count as slow."""


class MariaDBDatabases:
    """The kind's activities, and what the shared ones need to know of it."""

    kind = MARIADB_DATABASE
    finalizer = children.FINALIZER
    finalizer_first = False
    condition_types: tuple[str, ...] = reasons.CONDITIONS
    blocks: tuple[str, ...] = (_PROVISION, _DELIVERY)

    def __init__(self, clusters: Clusters, openbao: OpenBao) -> None:
        self._clusters = clusters
        self._openbao = openbao
        self._delivery = Delivery(clusters)
        self._withdrawal = Withdrawal(clusters, openbao)

    def consent(self, ref: OrderRef, plane_key: str, plane: ControlPlane | None) -> shared.Gate | None:
        return shared.assignment(ref, plane_key, plane)

    def gate(self, plane: ControlPlane) -> shared.Gate | None:
        return gates.dynamic(plane)

    def refused(self, order: OrderSeen, gate: shared.Gate) -> tuple[Verdict, ...]:
        return gates.refused(gate)

    @activity.defn(name="provision_database")
    async def provision_database(self, task: Task) -> Outcome:
        with at_boundary(), instrument(_PROVISION):
            job = await self._job(task)
            pen = job.pen()
            await self._keep_delivered(job, pen)
            decision, _ = await self._provisioned(job, pen, ask_openbao=True)
            return decision.outcome

    @activity.defn(name="deliver_database")
    async def deliver_database(self, task: Task) -> Outcome:
        with at_boundary(), instrument(_DELIVERY):
            job = await self._job(task)
            return (await self._delivery.made(job, job.pen(), None)).outcome

    @activity.defn(name="remove_database")
    async def remove_database(self, task: Task) -> Removal:
        with at_boundary():
            if shared.cluster_name(task.ref) or shared.order_name(task.ref):
                return Removal()  # no child can carry such a label (contracts 14.8)
            job = await self._job(task)
            pen = job.pen(deleting=True)
            if pen is None:
                return Removal(left=(task.order.paused,))
            if task.plane is None:
                await self._withdrawal.fail_open(job, pen)
                return Removal()
            return await self._withdrawal.made(job, pen)

    async def _keep_delivered(self, job: DatabaseJob, pen: Pen | None) -> None:
        """Delivers a credential that External Secrets has replaced, before anything else can go wrong: the one that the
        order has ends within a day."""
        if pen is not None and job.task.order.status.get("secretName"):
            with suppress(ClusterError):
                await self._delivery.made(job, pen, None)

    async def provide(self, task: Task, pen: Pen) -> Outcome:
        """Both steps at once, for an order that is new."""
        job = await self._job(task)
        with instrument(_PROVISION):
            decision, _ = await self._provisioned(job, pen, ask_openbao=True)
        verdict = decision.verdict
        if not verdict.status:
            return decision.outcome.beside(Outcome(verdicts=(delivery.skipped(verdict),)))
        with instrument(_DELIVERY):
            delivered = await self._delivery.made(job, pen, None)
        return decision.outcome.beside(delivered.outcome)

    async def look(self, task: Task) -> Looked:
        """How the order stands. For one that is Ready this is the whole pass, so OpenBao is asked too; an order that
        waits waits on something else, and would log in every ten seconds."""
        job = await self._job(task)
        decision, seen = await self._provisioned(job, None, ask_openbao=job.task.order.was_ready)
        if not decision.verdict.status:
            outcome = decision.outcome.beside(Outcome(verdicts=(delivery.skipped(decision.verdict),)))
            return Looked(outcome=outcome, due=bool(decision.do))
        delivered = await self._delivery.made(job, None, seen)
        return Looked(outcome=decision.outcome.beside(delivered.outcome), due=bool(decision.do or delivered.do))

    async def look_removal(self, task: Task) -> Removal:
        if task.plane is None or shared.cluster_name(task.ref) or shared.order_name(task.ref):
            return Removal()
        return await self._withdrawal.look(await self._job(task))

    async def _job(self, task: Task) -> DatabaseJob:
        begun = time.monotonic()
        return DatabaseJob(task, self._clusters.management, await self._clusters.get(task.ref.cluster), begun)

    # -- schema and credential ------------------------------------------------------------------------------------

    async def _provisioned(self, job: DatabaseJob, pen: Pen | None, *, ask_openbao: bool) -> tuple[Decision, Seen]:
        """How schema and credential stand, after whatever the pen may write."""
        try:
            keystone = await self._clusters.get(job.plane.keystone_cluster)
        except (Unregistered, BadKubeconfig) as error:
            return unavailable(reasons.DATABASE_READY, job.plane, error), Seen(now=datetime.now(UTC))
        elsewhere = {"MariaDB": keystone, "Database": keystone}
        async with job.projection(pen, elsewhere) as projection:
            place, name = job.plane.keystone_namespace, children.database(job.want)["metadata"]["name"]
            # Listed by its name, which costs as much as a read: there is no right to get one.
            found, _ = await asyncio.gather(
                keystone.list(DATABASE, place, name=name), projection.get(children.mariadb(job.want))
            )
            for live in found["items"]:
                projection.take("Database", live)
            if not found["items"] and pen is not None:
                await projection.list(place, ("Database",), whosever=True)  # is the schema another one's?
            if (refusal := provision.judge_name(job.want, projection.seen)) is not None:
                self._say_taken(job, refusal, projection.seen, pen)
                return refusal, projection.seen
            job, client, user = await self._read(job, projection)
            want = job.want
            ask = projection.drive if pen is not None else projection.look
            ground = await ask(lambda seen: provision.judge_ground(want, seen))
            if not ground.verdict.status:
                self._say_taken(job, ground, projection.seen, pen)
                return ground, projection.seen
            lacking, revoked = await self._without_role(
                job, projection.seen, pen, client, user, ask_openbao=ask_openbao
            )
            if lacking is not None:
                self._say_taken(job, lacking, projection.seen, pen)
                return lacking, projection.seen
            if revoked and pen is not None:
                projection.follow_secret(job.plane.namespace, children.credentials_name(want.order))
            with knowing(roleName=want.role_name):
                decision = await ask(lambda seen: provision.judge_credential(want, seen, revoked))
            return decision, projection.seen

    async def _read(self, job: DatabaseJob, projection: Projection) -> tuple[DatabaseJob, dict[str, bytes], bytes]:
        """Reads what is beside the plane, and where OpenBao is; returns that, the client certificate and the user."""
        namespace, want = job.plane.namespace, job.want
        client = children.client_secret(namespace)["metadata"]
        raw, credential, bao, _ = await asyncio.gather(
            job.management.get(SECRET, namespace, client["name"]),
            job.management.get(SECRET, namespace, children.credentials_name(want.order)),
            bao_of(job.management, job.plane.store_ref, namespace),
            projection.get(
                children.certificate(namespace),
                children.generator(want),
                children.external_secret(want),
            ),
        )
        projection.take("Secret", raw)
        projection.take("Secret", credential)
        user = values(credential).get("username", b"")
        if not provision.fetched(want, projection.seen):
            await projection.get(children.service_account(namespace))
        if job.task.order.paused:
            return replace(job, bao=bao), values(raw), user
        if not complete(raw):
            projection.follow_secret(namespace, client["name"])
        if not provision.issued(want, projection.seen):
            projection.follow_secret(namespace, children.credentials_name(want.order))
        return replace(job, bao=bao), values(raw), user

    async def _without_role(
        self,
        job: DatabaseJob,
        seen: Seen,
        pen: Pen | None,
        client: Mapping[str, bytes],
        user: bytes,
        *,
        ask_openbao: bool,
    ) -> tuple[Decision | None, str]:
        """Sees to the order's role in OpenBao, and before that asks the server whether the schema can be the order's.
        Returns why the role is missing, or None, and the result of `_revoked`."""
        want = job.want
        if not ask_openbao or (pen is None and not job.task.order.was_ready):
            return None if job.task.order.status.get("roleName") == want.role_name else provision.role_due(want), ""
        if not all(client.get(key) for key in CLIENT_KEYS):  # it was issued while this step waited
            client = values(await job.management.get(SECRET, want.plane.namespace, children.CLIENT))
        # Whenever a Database is about to be made: mariadb-operator would take over, or make, a schema without our key.
        makes = pen is not None and seen.of(children.database(want)) is None
        key = await key_of(job, children.claim(want)) if makes else ""
        key = want.uid if key is None and want.new else key
        async with trusted(job, pen), self._openbao.session(job.bao, client, until(pen)) as bao:
            stored = await bao.read_role(want.role_name)
            if pen is not None and key:
                await pen.lift()
                asking = claiming(want.schema_name, key, want.plane.keystone_namespace)
                try:
                    claimed = await bao.run(want.asking_role_name, asking)
                except OpenBaoError as error:
                    if not error.closed:
                        raise
                    return provision.closed(str(error)), ""
                if not claimed and want.new:
                    return provision.there_already(want, key), ""
            revoked = await self._revoked(job, seen, bao, user)
            if stored is not None and same_role(stored, want.role):
                return None, revoked
            if pen is None:
                return provision.role_due(want), revoked
            await pen.lift()
            with knowing(roleName=want.role_name):  # an answer that is lost may have been a yes
                await bao.write_role(want.role_name, want.role)
                if not same_role(await bao.read_role(want.role_name) or {}, want.role):
                    text = f"OpenBao stores database role {want.role_name} otherwise than it was written"
                    raise OpenBaoError(f"{text}: remove what changes it there", passing=False)
        _log.info("role written", extra={**job.log, "role": want.role_name, "repaired": stored is not None})
        return None, revoked

    async def _revoked(self, job: DatabaseJob, seen: Seen, bao: Session, user: bytes) -> str:
        """The fingerprint of the delivered user if the server reports that it has no access, otherwise empty.

        A new credential is not checked before its delivery is reported, so a wrong result cannot cause a fetch loop.
        """
        order = job.task.order
        if (
            order.paused
            or not user
            or order.status.get("credentialsRefreshedAt") != provision.refresh_time(job.want, seen)
        ):
            return ""
        name = children.checking_role_name(job.task.ref, job.plane.namespace)
        try:
            granted = await bao.run(name, checking(user, job.plane.keystone_namespace), _CHECK_SECONDS)
        except OpenBaoError as error:
            _log.info("the delivered user could not be checked: %s", error, extra=job.log)
            return ""
        return "" if granted else fingerprint(user)

    def _say_taken(self, job: DatabaseJob, decision: Decision, seen: Seen, pen: Pen | None) -> None:
        """Who has the schema is for the plane's operator: in the log, and nowhere that an order's owner reads."""
        if pen is not None and decision.verdict.reason == reasons.COLLISION:
            taken = provision.taken_by(job.want, seen) or "the server"
            more = {**job.log, "takenBy": taken, "schema": job.want.schema_name}
            _log.info("the database an order names is taken on the shared MariaDB", extra=more)
