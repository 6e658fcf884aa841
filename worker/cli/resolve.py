"""Turns the words and options of a command into the orders that it acts on. Each function replaces parameters."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

import click
from click import Context

from worker.cli import arguments, verbs
from worker.cli.arguments import MANAGEMENT, OrderName, Selection


def one_order(default_kind: str, ctx: Context) -> None:
    words = ctx.params.pop("words")
    ctx.params["order"] = _order(ctx, words, ctx.params.pop("namespace"), ctx.params.pop("cluster"), default_kind)


def order_and_key(ctx: Context) -> None:
    words = ctx.params["words"]
    length = 1 if arguments.is_whole_order(words[0]) else 2
    if len(words) > length + 1:
        raise click.UsageError("Name one order and at most one key.")
    ctx.params["words"], ctx.params["key"] = words[:length], "".join(words[length:])
    one_order("", ctx)


def listed(ctx: Context, *, in_context: bool) -> None:
    """`in_context` limits the list to the namespace of the kubeconfig's context, as in kubectl."""
    words, kind, files, recursive = map(ctx.params.pop, ("words", "kind", "filename", "recursive"))
    namespace, cluster = ctx.params["namespace"], None if ctx.params["cluster"] == "all" else ctx.params["cluster"]
    selection, known = _selection(ctx, "all", in_context=in_context), verbs.kinds(ctx)
    if files and (words or kind):
        raise click.UsageError("--filename excludes KIND and ORDER.")
    if files:
        orders = _in_files(ctx, files, recursive, namespace, cluster)
    elif arguments.names_orders(words):
        orders = [
            arguments.order(known, each, namespace, cluster, lambda: selection.namespace, any_namespace=True)
            for each in arguments.each_order(words)
        ]
    else:
        kinds = arguments.kinds_of(known, arguments.agreed("kind", "".join(words), kind))
        ctx.params["selection"] = selection._replace(kinds=kinds)
        return
    places = {(each.namespace, each.cluster) for each in orders}
    if len(places) > 1:
        raise click.UsageError("The orders are in different namespaces or clusters. List them one place at a time.")
    ctx.params["selection"] = selection._replace(
        kinds=frozenset(each.kind for each in orders),
        names=frozenset((each.kind, each.name) for each in orders),
        namespace=orders[0].namespace,
        cluster=orders[0].cluster or selection.cluster,
    )


def awaited(ctx: Context) -> None:
    """`named` becomes one order, a list of orders, or a selection."""
    words, files, recursive, everything = map(ctx.params.pop, ("words", "filename", "recursive", "everything"))
    namespace, cluster, is_everywhere = map(ctx.params.get, ("namespace", "cluster", "all_namespaces"))
    selection = _selection(ctx, MANAGEMENT, in_context=True)
    selects = everything or is_everywhere or selection.labels or selection.plane
    if files and (words or selects):
        raise click.UsageError("--filename excludes ORDER, --all, --all-namespaces, --selector and --plane.")
    if files:
        ctx.params["named"] = _in_files(ctx, files, recursive, namespace, cluster)
    elif selects:
        if arguments.names_orders(words):
            raise click.UsageError("--all, --all-namespaces, --selector and --plane take kinds, and no names.")
        if not (selection.namespace or is_everywhere):
            raise click.UsageError("The orders lack the namespace. Add -n NAMESPACE, or -A for all namespaces.")
        ctx.params["named"] = selection._replace(kinds=arguments.kinds_of(verbs.kinds(ctx), "".join(words)))
    elif words:
        orders = [_order(ctx, each, namespace, cluster) for each in arguments.each_order(words)]
        ctx.params["named"] = orders if len(orders) > 1 else orders[0]
    else:
        raise click.UsageError("Name an ORDER, a file with -f, or all orders of a namespace with --all.")


def tenant(ctx: Context) -> None:
    typed = ctx.params.pop("tenant")
    namespace, _, cluster = typed.partition("@")
    cluster = arguments.agreed("cluster", cluster, ctx.params["cluster"])
    # An empty variable in a script must not select the management cluster.
    if not namespace or (not cluster and (typed != namespace or ctx.params["cluster"] is not None)):
        raise click.UsageError("The name of the namespace or of the cluster is empty.")
    ctx.params["namespace"] = arguments.namespace(namespace)
    ctx.params["cluster"] = "" if cluster == MANAGEMENT else cluster


def _order(
    ctx: Context, words: Sequence[str], namespace: str | None, cluster: str | None, default_kind: str = ""
) -> OrderName:
    default = partial(verbs.context_namespace, ctx)
    return arguments.order(verbs.kinds(ctx), words, namespace, cluster, default, default_kind)


def _selection(ctx: Context, default_cluster: str, *, in_context: bool) -> Selection:
    namespace, is_everywhere, cluster, labels, plane = map(
        ctx.params.pop, ("namespace", "all_namespaces", "cluster", "selector", "plane")
    )
    if namespace and is_everywhere:
        raise click.UsageError("--namespace and --all-namespaces exclude each other.")
    if in_context and not (namespace or is_everywhere):
        namespace = verbs.context_namespace(ctx)
    return Selection(
        namespace=namespace or "", cluster=cluster or default_cluster, labels=",".join(labels), plane=plane or ""
    )


def _in_files(
    ctx: Context, paths: Sequence[str], recursive: bool, namespace: str | None, cluster: str | None
) -> list[OrderName]:
    from worker.cli.waiting import files

    default = namespace or verbs.context_namespace(ctx)
    orders = []
    for each in files.orders(verbs.kinds(ctx), paths, recursive=recursive):
        place = f"{each.namespace}/{each.name}" if each.namespace else each.name
        orders.append(arguments.order(verbs.kinds(ctx), (each.kind, place), namespace, cluster, lambda: default))
    return orders
