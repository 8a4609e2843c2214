"""Validate the keywords and moves of `Network` that select faults, transport and time."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from roamcheck.model.network import ALL, Heal, Move, Network, Partition

from .durations import parse_duration


def is_budget(value: object) -> bool:
    return (isinstance(value, int) and not isinstance(value, bool) and value >= 0) or value == ALL


def fault_option_errors(net: Network, nodes: Collection[str]) -> Iterator[str]:
    """Yield an error for each invalid value or combination. May also raise ModelError."""
    budgets = {"partitions": net.partitions, "disconnects": net.disconnects}
    if isinstance(net.crashes, Mapping):
        yield from unknown_nodes("crashes", net.crashes, nodes)
        budgets |= {f"crashes[{node!r}]": count for node, count in net.crashes.items()}
    else:
        budgets["crashes"] = net.crashes
    for name, value in budgets.items():
        if not is_budget(value):
            yield f"{name} must be a non-negative integer or ALL, got {value!r}"
    if not is_budget(net.capacity) or not net.capacity:
        yield f"capacity must be a positive integer or ALL, got {net.capacity!r}"
    if net.latency is not None:
        parse_duration(net.latency, "latency", is_maximum=True)
    for move in net.all_moves():
        if move is Heal:
            yield "Heal is a class; write Heal()"
        if isinstance(move, Partition):
            yield from partition_errors(move, nodes)
    yield from combination_errors(net)


def unknown_nodes(where: object, names: Collection[object], nodes: Collection[str]) -> list[str]:
    unknown = [name for name in names if not isinstance(name, str) or name not in nodes]
    return [f"{where}: there is no node {name!r}, only {', '.join(nodes)}" for name in unknown]


def partition_errors(move: Partition, nodes: Collection[str]) -> Iterator[str]:
    yield from unknown_nodes(move, [*move.a, *move.b], nodes)
    if not move.a or not move.b:
        yield f"{move}: a group is empty; name at least one node on each side"
    if shared := [name for name in move.a if name in move.b]:
        yield f"{move}: the groups overlap in {', '.join(shared)}"
    if move.one_way not in (True, False):
        yield f"{move}: a partition has two groups, and one_way must be True or False"


def combination_errors(net: Network) -> Iterator[str]:
    moves = net.all_moves()
    if net.transport == "tcp":
        reliable = "a connection delivers each message once and in order; use disconnects"
        has_functions = not all(isinstance(move, Move) for move in moves)
        for name, is_used, reason in (
            ("losses", net.losses, reliable),
            ("duplicates", net.duplicates, reliable),
            ('order="any"', net.order == "any", reliable),
            ('world="ideal"', net.world == "ideal", "each end notices a failure on its own"),
            ("function moves", has_functions, "use LinkUp, LinkDown, Walk or Partition"),
            ("at_once", net.at_once, "connections are asynchronous"),
        ):
            if is_used:
                yield f'transport="tcp" cannot be combined with {name}: {reason}'
    if net.at_once and (net.partitions or any(isinstance(move, Partition) for move in moves)):
        yield "at_once cannot be combined with partitions: a synchronous link cannot be blocked"
    if net.latency is not None and net.early:
        yield "latency cannot be combined with early: durations decide when timers fire"
    if net.latency is not None and net.duplicates == ALL:
        yield "latency cannot be combined with duplicates=ALL: give a finite number"
