"""Turns a command's arguments and options into the orders that it acts on.

Each function edits `ctx.params`, which then become the keyword arguments of the command's function.
"""

from collections.abc import Sequence
from functools import partial

import click
from click import Context

from worker.cli import arguments, verbs
from worker.cli.arguments import MANAGEMENT, OrderName, Selection


def one_order(default_kind: str, ctx: Context) -> None:
    """Replaces the arguments, -n and --cluster in `ctx.params` with `order`, the one order that they name."""
    args = ctx.params.pop("args")
    if len(arguments.each_order(args)) > 1:
        raise click.UsageError(
            f"{' '.join(args)!r} does not identify a single order. Run `{ctx.info_name}` once for each order."
        )
    order = _order(ctx, args, ctx.params.pop("namespace"), ctx.params.pop("cluster"), default_kind)
    ctx.params["order"] = order
    place = f"{order.namespace}/{order.name}"
    if len(args) == 1 and args[0].partition("@")[0] in (order.name, place):
        place += f"@{order.cluster}" if order.cluster else ""
        ctx.meta[verbs.OTHER_KIND_ADVICE] = (
            f"the kind defaults to {default_kind}. For another kind, such as ksappcred or ksuser, run `c5c3-orders"
            f" rotate KIND {place}`"
        )


def resync_arguments(ctx: Context) -> None:
    """Sets `order` in `ctx.params`, or with --all, `selection`."""
    if ctx.params.pop("everything") == bool(ctx.params["args"]):
        raise click.UsageError("Specify either an ORDER or --all.")
    if ctx.params["args"]:
        one_order("", ctx)
        return
    _, namespace, cluster = map(ctx.params.pop, ("args", "namespace", "cluster"))
    if not (namespace := namespace or verbs.context_namespace(ctx)):
        raise click.UsageError("No namespace specified. Add -n NAMESPACE.")
    ctx.params["selection"] = Selection(namespace=namespace, cluster=cluster or MANAGEMENT)


def several_orders(ctx: Context) -> None:
    """Replaces the arguments, -n and --cluster in `ctx.params` with `named`, the list of the orders that they name."""
    args, namespace, cluster = map(ctx.params.pop, ("args", "namespace", "cluster"))
    ctx.params["named"] = [_order(ctx, of_order, namespace, cluster) for of_order in arguments.each_order(args)]


def order_and_key(ctx: Context) -> None:
    """Sets `order` and `key` in `ctx.params`, for the command `credentials`. `key` is a key of the Secret, or ""."""
    args = ctx.params["args"]
    length = 1 if arguments.is_whole_order(args[0]) else 2
    if len(args) > length + 1 or any(map(arguments.is_whole_order, args[length:])):
        raise click.UsageError("Specify one order and at most one key.")
    ctx.params["args"] = args[:length]
    ctx.params["key"] = "".join(args[length:])
    one_order("", ctx)


def list_arguments(ctx: Context, *, in_context: bool) -> None:
    """Sets `selection` in `ctx.params` to the orders that `list` or `get` is to show.

    Without -n or -A, it selects the namespace of the kubeconfig's context if `in_context` is True, and otherwise all.
    """
    args, kind, files, recursive = map(ctx.params.pop, ("args", "kind", "filename", "recursive"))
    namespace = ctx.params["namespace"]
    cluster = None if ctx.params["cluster"] == "all" else ctx.params["cluster"]
    selection = _selection(ctx, "all", in_context=in_context)
    known_kinds = verbs.kinds(ctx)
    if files and (args or kind):
        raise click.UsageError("--filename cannot be used with KIND or ORDER.")
    if files:
        orders = _orders_in_files(ctx, files, recursive, namespace, cluster)
    elif arguments.names_orders(args):
        orders = [
            arguments.order(known_kinds, of_order, namespace, cluster, lambda: selection.namespace, any_namespace=True)
            for of_order in arguments.each_order(args)
        ]
    else:
        kinds = arguments.parse_kinds(known_kinds, arguments.argument_or_flag("kind", "".join(args), kind))
        ctx.params["selection"] = selection._replace(kinds=kinds)
        return
    places = {(order.namespace, order.cluster) for order in orders}
    if len(places) > 1:
        raise click.UsageError("The orders are in different namespaces or clusters. List them separately.")
    ctx.params["selection"] = selection._replace(
        kinds=frozenset(order.kind for order in orders),
        names=frozenset((order.kind, order.name) for order in orders),
        namespace=orders[0].namespace,
        cluster=orders[0].cluster or selection.cluster,
    )


def wait_arguments(ctx: Context) -> None:
    """Sets `named` in `ctx.params` to what `wait` waits for: one order, a list of orders, or a `Selection`."""
    args, files, recursive, everything = map(ctx.params.pop, ("args", "filename", "recursive", "everything"))
    namespace, cluster, is_everywhere = map(ctx.params.get, ("namespace", "cluster", "all_namespaces"))
    selection = _selection(ctx, MANAGEMENT, in_context=True)
    selects = everything or is_everywhere or selection.labels or selection.plane
    if namespace and not (args or files):
        selects = True
    if files and (args or selects):
        raise click.UsageError("--filename cannot be used with ORDER, --all, --all-namespaces, --selector or --plane.")
    if files:
        ctx.params["named"] = _orders_in_files(ctx, files, recursive, namespace, cluster)
    elif selects:
        if arguments.names_orders(args):
            raise click.UsageError("--all, --all-namespaces, --selector and --plane accept kinds, but not names.")
        if not (selection.namespace or is_everywhere):
            raise click.UsageError("No namespace specified. Add -n NAMESPACE, or -A for all namespaces.")
        ctx.params["named"] = selection._replace(kinds=arguments.parse_kinds(verbs.kinds(ctx), "".join(args)))
    elif args:
        orders = [_order(ctx, of_order, namespace, cluster) for of_order in arguments.each_order(args)]
        ctx.params["named"] = orders if len(orders) > 1 else orders[0]
    else:
        raise click.UsageError("Specify an ORDER, a file with -f, or a whole namespace with -n NAMESPACE or --all.")


def revoke_arguments(ctx: Context) -> None:
    split_tenant(ctx)
    if ctx.params["undo"] and ctx.params["disable_projects"]:
        raise click.UsageError(
            "--undo and --disable-projects are mutually exclusive. --undo also re-enables the projects."
        )


def hand_over_arguments(ctx: Context) -> None:
    """Sets `namespace` and `cluster` in `ctx.params`. With --all-namespaces, `namespace` is empty."""
    if not ctx.params.pop("all_namespaces"):
        if ctx.params["tenant"] is None:
            raise click.UsageError("Specify a NAMESPACE, or a whole cluster with --cluster NAME --all-namespaces.")
        split_tenant(ctx)
        return
    cluster = ctx.params["cluster"]
    if ctx.params.pop("tenant") is not None or not cluster:
        raise click.UsageError("--all-namespaces requires --cluster NAME, and takes no NAMESPACE.")
    ctx.params["namespace"] = ""
    ctx.params["cluster"] = "" if cluster == MANAGEMENT else cluster


def split_tenant(ctx: Context) -> None:
    """Splits the argument `NAMESPACE[@CLUSTER]` into `namespace` and `cluster` in `ctx.params`."""
    typed = ctx.params.pop("tenant")
    namespace, _, cluster = typed.partition("@")
    cluster = arguments.argument_or_flag("cluster", cluster, ctx.params["cluster"])
    # An empty variable in a script, as in `shop@$CLUSTER`, must not select the management cluster.
    meant_a_cluster = "@" in typed or ctx.params["cluster"] is not None
    if not namespace or (meant_a_cluster and not cluster):
        raise click.UsageError("The namespace or cluster name is empty.")
    if "*" in namespace:
        raise click.UsageError(
            f"`{ctx.command.name}` takes one namespace, not a prefix. Run it for each matching namespace."
        )
    ctx.params["namespace"] = arguments.namespace(namespace)
    ctx.params["cluster"] = "" if cluster == MANAGEMENT else cluster


def _order(
    ctx: Context, args: Sequence[str], namespace: str | None, cluster: str | None, default_kind: str = ""
) -> OrderName:
    default = partial(verbs.context_namespace, ctx)
    return arguments.order(verbs.kinds(ctx), args, namespace, cluster, default, default_kind)


def _selection(ctx: Context, default_cluster: str, *, in_context: bool) -> Selection:
    namespace, is_everywhere, cluster, labels, plane = map(
        ctx.params.pop, ("namespace", "all_namespaces", "cluster", "selector", "plane")
    )
    if namespace and is_everywhere:
        raise click.UsageError("--namespace and --all-namespaces are mutually exclusive.")
    if in_context and not (namespace or is_everywhere):
        namespace = verbs.context_namespace(ctx)
    return Selection(
        namespace=namespace or "", cluster=cluster or default_cluster, labels=",".join(labels), plane=plane or ""
    )


def _orders_in_files(
    ctx: Context, paths: Sequence[str], recursive: bool, namespace: str | None, cluster: str | None
) -> list[OrderName]:
    from worker.cli.waiting import files

    default = namespace or verbs.context_namespace(ctx)
    orders = []
    for declared in files.orders(verbs.kinds(ctx), paths, recursive=recursive):
        place = f"{declared.namespace}/{declared.name}" if declared.namespace else declared.name
        orders.append(arguments.order(verbs.kinds(ctx), (declared.kind, place), namespace, cluster, lambda: default))
    return orders
