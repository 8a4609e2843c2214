"""Report what a complete search of a network left untested.

That includes lines that never ran, handlers whose every call was cut off by a bound, and
faults that affected no message.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import product

from roamcheck.checker.hooks import NetworkHooks
from roamcheck.checker.verdicts.unreached import MissedRange, Unreached
from roamcheck.checker.verdicts.verdict import Exploration
from roamcheck.model.compiler.budget import BUDGET_ACTIONS, CallKind, FaultBudget, Names
from roamcheck.model.compiler.moves import move_label
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.interface import Model
from roamcheck.model.network import Crash, Partition, Walk
from roamcheck.nodes.handler_code import HandlerFunction, handler_code, handler_names
from roamcheck.nodes.recording import (
    BY_BUDGET,
    BY_MOVE,
    DUPLICATED,
    LINK_DOWN,
    LOST,
    RECEIVER_DOWN,
    Recorder,
    blocked_by,
)
from roamcheck.nodes.snapshot import node_class

NEVER_SPENT = {
    "losses": "no message could be lost",
    "duplicates": "no message could be duplicated",
    "early_timeouts": "no timer could overtake a message",
}


def missed_lines(functions: Iterable[HandlerFunction], recorder: Recorder) -> Iterator[Unreached]:
    return map(MissedRange.entry, missed_ranges(functions, recorder))


def missed_ranges(
    functions: Iterable[HandlerFunction], recorder: Recorder
) -> Iterator[MissedRange]:
    """Yield the ranges of lines that no step executed, by file and line."""
    if recorder.has_gaps:
        return
    found = []
    for function in functions:
        if (tree := function.tree) is None:
            continue
        name = function.code.co_qualname.rpartition("<locals>.")[2]
        executed = frozenset(line for key, line in recorder.lines if key == function.key)
        ranges = [*function.missed_ranges(executed)]
        if ranges and not executed:
            ranges = [(tree.lineno, tree.end_lineno or tree.lineno)]
        file = function.code.co_filename
        found += [MissedRange(file, *span, name, is_whole=not executed) for span in ranges]
    covered = "", 0  # a nested function may lie inside the previous range
    for each in sorted(found):
        if each.file != covered[0] or each.last > covered[1]:
            covered = each.file, each.last
            yield each


def allowing_keys(budget: FaultBudget) -> list[Names]:
    return [key for key, limit in budget.limits.items() if limit]


class SearchGaps:
    """Describes the handlers and faults that had no effect in a complete search.

    With symmetry reduction, the search visits only one of the states that differ by renaming nodes.
    So what happens to a `symmetric` node counts for its whole group.
    """

    def __init__(
        self,
        compiler: NetworkCompiler,
        model: Model,
        exploration: Exploration,
        symmetric: Iterable[Iterable[str]],
    ) -> None:
        self.compiler = compiler
        self.net = compiler.net
        self.fired = exploration.steps_by_action
        self.bounds = " or ".join(name for name, places in model.exceeded_bounds.items() if places)
        self.representative = {name: min(group) for group in symmetric for name in group}
        # Longest first, so that the pattern matches "s10" rather than its prefix "s1".
        names = "|".join(map(re.escape, sorted(self.representative, key=len, reverse=True)))
        self.symmetric_name = re.compile(rf"(?<![^\W_])(?:{names or '(?!)'})(?![^\W_])")
        assert compiler.recorder is not None
        self.disturbed = {
            (cause, self.merged(u), self.merged(v)) for cause, u, v in compiler.recorder.disturbed
        }
        self.cut_off = self.always_cut_off() if exploration.bounded and self.bounds else set()

    def merged(self, node: str) -> str:
        return self.representative.get(node, node)

    def always_cut_off(self) -> set[CallKind]:
        """Return the handler calls that occurred only in steps that exceeded a bound."""
        if (cut_offs := self.compiler.cut_offs) is None:
            return set()

        def merged(call: CallKind) -> CallKind:
            # Ignore the call's subject if it names a symmetric node: renaming would change it.
            subject = "" if self.symmetric_name.search(call.subject) else call.subject
            return CallKind(self.merged(call.node), call.event, subject)

        return {*map(merged, cut_offs.made)} - {*map(merged, cut_offs.inside)}

    def handlers(self) -> Iterator[Unreached]:
        """Yield each handler whose every call was cut off, once for all nodes that share it."""
        hooks = NetworkHooks.of(self.net)
        nodes_by_handler: dict[tuple[type, str, str], list[str]] = {}
        for name, node in self.compiler.nodes.items():
            kind = node_class(node)
            for call in sorted(self.cut_off):
                # Calls are recorded even for events that the node has no handler for.
                is_handled = call.node == self.merged(name) and call.event in handler_names(kind)
                if is_handled and (shown := hooks.shown_handler(kind, call.event, call.subject)):
                    nodes_by_handler.setdefault((kind, *shown), []).append(name)
        for (kind, event, subject), nodes in nodes_by_handler.items():
            # A bound can cut off `start` only after a restart, since its first call is not a step.
            occasion = " after a restart" if event == "start" else subject and f" for {subject}"
            handler = f"{', '.join(f'{node}.{event}' for node in nodes)}{occasion}"
            verb, pronoun = ("was", "it") if len(nodes) == 1 else ("were", "they")
            text = f"{handler} {verb} cut off by {self.bounds} every time that {pronoun} ran"
            code = handler_code(kind, event)
            if code is not None and hooks.hides_file(code.co_filename):
                code = None
            line = None if code is None else code.co_firstlineno
            yield Unreached("cut-off", text, None if code is None else code.co_filename, line, line)

    def faults(self) -> Iterator[Unreached]:
        """Yield the budgets and moves that affected no message."""
        for fault, reason in dict.fromkeys((*self.idle_budgets(), *self.idle_moves())):
            yield Unreached("fault", f"{fault} affected no message: {reason}")

    def is_disturbed(
        self, causes: Sequence[str], senders: Iterable[str], receivers: Iterable[str]
    ) -> bool:
        """Return whether any of `causes` affected a message from `senders` to `receivers`."""
        cases = product(causes, map(self.merged, senders), map(self.merged, receivers))
        return not self.disturbed.isdisjoint(cases)

    def is_link_disturbed(self, ends: Iterable[str], peers: Iterable[str]) -> bool:
        causes = [LINK_DOWN]
        return self.is_disturbed(causes, ends, peers) or self.is_disturbed(causes, peers, ends)

    def is_crash_felt(self, crashing: Sequence[str]) -> bool:
        nodes = self.compiler.nodes
        ends_connections = self.net.transport == "tcp"
        return self.is_disturbed([RECEIVER_DOWN], nodes, crashing) or (
            ends_connections and self.is_link_disturbed(crashing, nodes)
        )

    def is_partition_felt(self, cause: int, senders: Iterable[str], to: Iterable[str]) -> bool:
        ends_connections = self.net.transport == "tcp"
        causes = blocked_by(cause), blocked_by(BY_MOVE | BY_BUDGET)
        return self.is_disturbed(causes, senders, to) or (
            ends_connections and self.is_link_disturbed(senders, to)
        )

    def idle_budgets(self) -> Iterator[tuple[str, str]]:
        """Yield (name, reason) for each fault budget, such as `losses`, that affected no
        message.
        """
        net = self.net
        nodes = [*self.compiler.nodes]
        for budget, action in BUDGET_ACTIONS.items():
            # If delivered messages stay on their channel, each delivery is also a duplication.
            is_implicit = budget == "duplicates" and self.compiler.keeps_delivered
            limit = getattr(net, budget)
            is_plain = limit and not isinstance(limit, Mapping)  # per-link budgets come below
            if is_plain and not self.fired.get("deliver" if is_implicit else action):
                yield budget, NEVER_SPENT[budget]
            elif CallKind("", action) in self.cut_off:
                yield budget, f"{self.bounds} cut off every such fault"
        if net.partitions and not self.is_partition_felt(BY_BUDGET, nodes, nodes):
            yield "partitions", "none had to cross one"
        for keyed in self.compiler.losses, self.compiler.duplicates:
            cause = LOST if keyed.name == "losses" else DUPLICATED
            for key in allowing_keys(keyed) if keyed.is_keyed else ():
                if not any(self.is_disturbed([cause], [u], [v]) for u, v in self.links(keyed, key)):
                    yield f"{keyed.name} on {keyed.place_text(key)}", NEVER_SPENT[keyed.name]
        disconnects = self.compiler.disconnects
        for key in allowing_keys(disconnects):
            if not any(self.is_link_disturbed([u], [v]) for u, v in self.links(disconnects, key)):
                where = f" on {disconnects.place_text(key)}" if key else ""
                yield f"disconnects{where}", "none was on a link that was down"
        crashes = self.compiler.crashes
        for key in allowing_keys(crashes):
            if not self.is_crash_felt([node for node in key or nodes if crashes.limit(node)]):
                where = f" of {crashes.place_text(key)}" if key else ""
                moment = "while it" if len(key) == 1 else "at a node that"
                yield f"crashes{where}", f"none arrived {moment} was down"

    def links(self, budget: FaultBudget, key: Names) -> list[tuple[str, str]]:
        """Return the pairs of nodes between which the budget's entry `key` allows a fault."""
        pairs = product(self.compiler.nodes, self.compiler.nodes)
        return [pair for pair in pairs if budget.covers(key, pair) and budget.limit(*pair)]

    def idle_moves(self) -> Iterator[tuple[str, str]]:
        """Yield each built-in move that is a fault and affected no message, with the reason."""
        for move in self.net.all_moves():
            # A move that never happens has a warning of its own.
            if not self.fired.get(move_label(move)[0]):
                continue
            match move:
                case Crash(who) if not self.is_crash_felt([who]):
                    yield f"Crash({who})", "none arrived while it was down"
                case Walk(who, str(peer), None) if not self.is_link_disturbed([who], [peer]):
                    yield f"LinkDown({who}, {peer})", "none was on that link while it was down"
                case Partition(a, b) if not any(
                    self.is_partition_felt(BY_MOVE, [u], [v]) for u, v in move.directions()
                ):
                    yield f"Partition({','.join(a)} | {','.join(b)})", "none had to cross it"
