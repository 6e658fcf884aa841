"""Writes YAML that kubectl reads correctly, and reads the cluster if there is one."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from pathlib import Path

import yaml

from activities.api.kubernetes import kinds
from activities.api.kubernetes.kinds import Kind
from activities.api.orders.requests import DELETION_PROTECTION
from activities.clients.errors import ClusterError, NotServed
from activities.clients.kube.cluster import Cluster, Object
from activities.clients.kube.kubeconfig import BadKubeconfig
from worker.cli.cluster import clients
from worker.cli.cluster import kubeconfig as kubeconfigs
from worker.cli.output import yaml_text
from worker.cli.output.errors import print_stderr

_CLUSTER_SECONDS = 10


class Unreachable(Exception):
    """The cluster cannot be read. The manifests may be meant for Git, or for a cluster that does not exist yet."""


def as_yaml(objects: Sequence[Object]) -> str:
    """Returns manifests that can be appended to a file.

    Without a separator, kubectl would silently merge the first manifest into the file's last one. The separator follows
    an empty line, because the file may lack a final newline.
    """
    return "\n" + "".join(f"---\n{as_fragment(each)}" for each in objects)


def as_fragment(fields: Object) -> str:
    """Returns YAML without a separator, to be pasted into a manifest."""
    return yaml_text.dump(fields, _KubectlDumper)


def namespace_object(name: str) -> Object:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}


def order(kind: Kind, namespace: str, name: str, plane: tuple[str, str], spec: Object) -> Object:
    """Returns an order's manifest. `plane` is the namespace and name of its ControlPlane."""
    return {
        "apiVersion": kind.api_version,
        "kind": kind.kind,
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"controlPlaneRef": {"name": plane[1], "namespace": plane[0]}, **spec},
    }


def orders_yaml(
    orders: Sequence[Object], kubeconfig: Path | None, context: str | None, *, with_namespace: bool, protect: bool
) -> str:
    """Returns the YAML of one namespace's orders. Warns if that namespace is neither printed nor in the cluster."""
    namespace = orders[0]["metadata"]["namespace"]
    if protect:
        orders = [_protected(each) for each in orders]
    if with_namespace:
        if protect:
            print_stderr(
                f"warning: deleting namespace {namespace} also deletes protected orders. Keep the Namespace in a"
                " separate file, so that no tool deletes it together with them"
            )
        return as_yaml([namespace_object(namespace), *orders])
    with suppress(Unreachable):
        if read(kinds.NAMESPACE, None, namespace, kubeconfig, context) is None:
            print_stderr(
                f"warning: the cluster has no namespace {namespace}. Add --with-namespace, or select another with -n"
            )
    return as_yaml(orders)


def _protected(manifest: Object) -> Object:
    meta = manifest["metadata"]
    annotations = {**meta.get("annotations", {}), DELETION_PROTECTION: "true"}
    return {**manifest, "metadata": {**meta, "annotations": annotations}}


def read(kind: Kind, namespace: str | None, name: str, kubeconfig: Path | None, context: str | None) -> Object | None:
    """Returns the live object, or None if the cluster lacks it or its kind. Raises Unreachable."""
    return ask(lambda cluster: cluster.get(kind, namespace, name), kubeconfig, context)


def ask[T](request: Callable[[Cluster], Awaitable[T]], kubeconfig: Path | None, context: str | None) -> T | None:
    """Returns the result of a read, or None if the cluster lacks the kind. Raises Unreachable."""

    async def get() -> T:
        cluster = await kubeconfigs.connect(kubeconfig, context)
        try:
            return await asyncio.wait_for(request(cluster), _CLUSTER_SECONDS)
        finally:
            await cluster.close()

    try:
        return asyncio.run(get())
    except NotServed:
        return None
    except ClusterError as error:
        raise Unreachable(clients.describe(error)) from None
    except (BadKubeconfig, TimeoutError) as error:
        raise Unreachable(str(error) or "the cluster did not respond. Check your network and --context") from None


class _KubectlDumper(yaml.SafeDumper):
    """A YAML dumper that also quotes strings such as `1e3` and `y`, which kubectl would read as number or boolean."""

    def represent_str(self, data: str) -> yaml.ScalarNode:
        if "\n" in data:
            return self.represent_scalar("tag:yaml.org,2002:str", data, style="|")
        plain = data[:1].isalpha() and data.lower() not in ("y", "n")
        return self.represent_scalar("tag:yaml.org,2002:str", data, style=None if plain else '"')

    def ignore_aliases(self, data: object) -> bool:
        return True


_KubectlDumper.add_representer(str, _KubectlDumper.represent_str)
