"""Format a whole state of a model as text, whereas a trace shows only each step's changes.

A slot holds a node, a message queue, a connection, or a *budget* (how many faults or moves may
still happen).
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager
from typing import Any, Protocol

from roamcheck.checker.counterexamples.traces.elapsed import Microseconds
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.counterexamples.wording.readable import fold, node_attributes, readable
from roamcheck.checker.verdicts.failures import INDENT
from roamcheck.model.compiler import channels
from roamcheck.model.compiler.budget import FaultBudget, NetworkBudget, RenewableBudget, key_label
from roamcheck.model.compiler.channels import Ended, Opening, Timed, payload
from roamcheck.model.compiler.validation import BUDGETS
from roamcheck.model.interface import Value
from roamcheck.model.network import Network
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.snapshot import Snapshot

from .fault_text import format_due
lazy from .choices import initial_choices


class Wording(Protocol):
    """The methods of `NodePresenter` that this module needs to format a state."""

    @property
    def network(self) -> Network | None: ...

    def show(self, value: Any) -> str: ...

    def format_message(self, message: Any) -> str: ...

    def slot_lines(self, value: Value) -> list[str]: ...

    def rerunning(self) -> AbstractContextManager[None]: ...


def value_lines(presenter: Wording, value: Value) -> list[str]:
    if isinstance(value, NodeState):
        return node_state_lines(value)
    if isinstance(value, NetworkBudget):
        return budget_lines(presenter.network, value)
    if type(value) is tuple:
        return [format_queued(item, presenter.format_message) for item in value]
    return [presenter.show(value)]


def labelled_lines(
    presenter: Wording, label: str, value: Value, connection_text: Callable[[int], str]
) -> list[str]:
    if label in ("(crashes)", "(disconnects)") and not isinstance(value, NodeState):
        return [f"remaining: {budget_text(presenter.network, label.strip('()'), value)}"]
    if isinstance(value, NodeState):
        return presenter.slot_lines(value)
    if (
        type(value) is tuple
        and value
        and isinstance(payload(value[0]), Ended | channels.End | Opening)
    ):
        show = presenter.format_message
        return [
            f"{connection_text(item.number)}: {format_connection(item, show)}"
            for item in map(payload, value)
        ]
    text = format_fault_slot(label, value, connection_text)
    return presenter.slot_lines(value) if text is None else [text]


def initial_lines(presenter: Wording, trace: Trace, has_choices: bool) -> list[str]:
    count = len(trace.model.initial_states)
    initial = trace.vectors[0]
    names = [spec.name for spec in trace.model.layout.slots]
    # A hand-written transition system has no nodes, so all its slots are shown.
    values = trace.system.presenter.nodes(trace.model, initial) or dict(
        zip(names, initial, strict=True)
    )
    lines = [f"   0  initial state {trace.initial_index + 1} of {count}"]
    shown = (name for name in values if not trace.system.presenter.is_hidden(name))
    lines += [f"{INDENT}{name} = {presenter.show(values[name])}" for name in shown]
    for name, value in zip(names, initial, strict=True):
        if isinstance(value, NodeState) and not value.up:
            lines.append(f"{INDENT}{name} crashes in start")
    if has_choices:
        with presenter.rerunning():
            lines += [f"{INDENT}{choice}" for choice in initial_choices(trace)]
    return lines


def node_lines(node: Any) -> list[str]:
    """Format a node in full; a class node gets a line for each attribute."""
    if isinstance(node, Snapshot):
        return [
            line
            for name, text in node_attributes(node).items()
            for line in fold(f"{name} = {text}")
        ]
    return [readable(node)]


def node_state_lines(value: NodeState) -> list[str]:
    links = f"links: {', '.join(sorted(value.links))}"
    # In timed mode, a clock is (timer, earliest, latest), in ticks until it fires.
    timers = [f"timer {name}: {format_ticks(*due)}" for name, *due in value.clocks if due]
    return [*node_lines(value.node), links, *timers, *([] if value.up else ["crashed"])]


def budget_lines(network: Network | None, value: NetworkBudget) -> list[str]:
    left = value.at_most, value.losses, value.duplicates, value.early
    budgets = [
        f"{name}={budget_text(network, name, count)}"
        for name, count in zip(BUDGETS, left, strict=True)
    ]
    if isinstance(value, RenewableBudget):
        budgets.append(f"concurrent_moves={value.concurrent_moves}")
    return [f"remaining: moves={len(value.moves)}, {', '.join(budgets)}"]


def budget_text(network: Network | None, name: str, left: Any) -> str:
    """Format what is left of a budget.

    That is one number, or a number for each node, link or group that has its own: "{a→b: 1}".
    """
    counts = [str(n).replace("inf", "ALL") for n in (left if type(left) is tuple else [left])]
    if type(left) is tuple and network is not None:
        budget = FaultBudget(network, name)
        if budget.is_keyed:
            pairs = zip(budget.limits, counts, strict=True)
            return "{" + ", ".join(f"{key_label(name, key)}: {n}" for key, n in pairs) + "}"
    return ", ".join(counts)


def format_ticks(earliest: int, latest: int) -> str:
    if isinstance(latest, Microseconds):
        return format_due(earliest, latest)
    span = f"{earliest}–{latest}" if earliest < latest else str(latest)
    return f"due in {span} {'tick' if latest == 1 else 'ticks'}"


def format_queued(item: Any, show: Callable[[Any], str]) -> str:
    """Format a queued message, with the time until it is due if the model is timed."""
    if isinstance(item, Timed):
        return f"{show(payload(item))} ({format_ticks(item.earliest, item.latest)})"
    return show(payload(item))


def format_fault_slot(label: str, value: Any, connection_text: Callable[[int], str]) -> str | None:
    """Format the budget of partitions, or a fault's flag; None for any other slot."""
    kind = label.partition(" ")[0]
    if kind == "(partitions)":
        # The counter is followed by the causes of the current partitions.
        return f"remaining: {value[0]}".replace("inf", "ALL")
    # What remains are the flags of one direction, labelled "live a→b" or "blocked a→b".
    if "→" not in label or isinstance(value, tuple):
        return None
    if kind == "live":
        return "no connection" if value is None else connection_text(value)
    return str(bool(value)) if kind == "blocked" else None


def format_connection(item: Ended | channels.End | Opening, show: Callable[[Any], str]) -> str:
    """Format the status of a tcp connection, or its unread messages if it is `Ended`."""
    if isinstance(item, Ended):
        unread = ", ".join(format_queued(message, show) for message in item.messages)
        return unread or "nothing left to read"
    if isinstance(item, Opening):
        return f"`{'opened' if item.is_dialler else 'link_up'}` is pending"
    return "ended" if item.peer_number is None else "live"
