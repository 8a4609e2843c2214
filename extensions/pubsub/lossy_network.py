"""Rebuild a user's publish/subscribe model so that its delivery rate under loss can be measured.

The measurement brings its own tree of brokers and its own moves. `notes_on` tells the user which of
the model's settings are ignored.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import fields, replace
from functools import partial
from typing import Any

from roamcheck.checker.clock import TimedWorkload
from roamcheck.checker.delivery import KINDS, Workload
from roamcheck.model.network import AT_RANDOM, PROPERTY_LISTS, Network, kind_of
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.errors import UsageError

from . import environment as env
from .nodes import JUDGE, line_of
from .parts import FILTERS, nodes_and_links
from .rubric import ComparableNetwork

TOPIC = FILTERS[0]
UNBOUNDED = 10**9
INSTANT = 1e-6  # stands in for a missing latency, since only a timed network has deadlines
MOVES: tuple[Any, ...] = (
    *(env.publish, env.attach, env.detach, env.announce, env.depart),
    *(env.migrate, env.link_down, env.merge),
)
HAND_OVERS = "client-move", "announced-move", "reconnect"
# A measurement keeps some keywords of `Network` and rebuilds others. It resets the rest to their
# defaults, and tells the user.
KEPT = "latency", "world", "harmless", "sealed", "time_limit", "describe"
REBUILT = "nodes", "links", "environment", "at_most", "background", "terminates", "transport"
MOVE_LISTS = "moves", "may", "settles", "on_rest"
RESET: dict[str, Any] = {
    each.name: each.default for each in fields(Network) if each.name not in (*KEPT, *REBUILT)
}


class Tally(Node):
    """A node that records every delivered event. It replaces the checker's `Judge` node.

    The `Judge` would record only the first duplicate, and could delay a move. At each move,
    `recent` replaces `earlier`, where the run collects it. So this node stays small and cheap to
    copy.
    """

    def __init__(self) -> None:
        self.earlier: list[tuple[str, Any]] = []  # (subscriber, event), up to the latest move
        self.recent: list[tuple[str, Any]] = []

    def receive(self, sender: None, message: Any) -> None:
        if message[0] in ("moved", "published"):  # each move sends exactly one of these two
            self.earlier = self.recent
            self.recent = []

    def noted(self, word: tuple[str, Any]) -> None:
        self.recent.append(word)


def is_announced(model: ComparableNetwork) -> bool:
    """Return whether the model has hand-overs, and warns the subscriber before every one."""
    return "announced-move" in model.kinds and "client-move" not in model.kinds


def declared_kinds(model: ComparableNetwork) -> set[str]:
    return {"client-move" if kind in HAND_OVERS else kind for kind in model.kinds}


def has_own_functions(value: Any) -> bool:
    """Return whether a `Network` keyword holds a move or property that the user has added."""
    entries = value if isinstance(value, list | tuple) else [value] if value else []
    modules = (getattr(getattr(each, "func", each), "__module__", None) for each in entries)
    return any(not str(module).startswith(f"{__package__}.") for module in modules)


def classes_in(model: ComparableNetwork) -> tuple[Any, Any, bool]:
    """Return the broker class, the subscriber class, and whether brokers have direct lines.

    Raises UsageError if the model has a setting that a measurement cannot keep.
    """
    world = model.initial_world()
    nodes, *others = model.initial_nodes()
    brokers = [b for b, _ in world.parents]
    clients = [c.name for c in world.clients]
    kinds = [{kind_of(nodes[name]) for name in names} for names in (brokers, clients)]
    strangers = nodes.keys() - {JUDGE, *brokers, *clients, *map(line_of, brokers)}
    refused = {
        "nodes": others or strangers or any(len(each) > 1 for each in kinds),
        "synchronous": model.synchronous,  # a synchronous link cannot lose messages
        "transport": model.transport != "link",
        **{name: has_own_functions(getattr(model, name)) for name in MOVE_LISTS},
    }
    for name in filter(refused.__getitem__, refused):
        raise UsageError(
            f"a measurement of delivery cannot keep the model's own `{name}`; leave that out"
        )
    [broker], [subscriber] = kinds
    # Drop the subclass from `reconnect.py`, which delays news of a link's failure. In a
    # measurement, moves wait until failures are noticed.
    if model.settles:
        broker = broker.__bases__[0]
    return broker, subscriber, line_of(brokers[0]) in nodes


def lossy_network(
    model: ComparableNetwork, parents: Mapping[str, str | None], clients: Sequence[str], radio: str
) -> ComparableNetwork:
    """Return the model's network on the tree `parents`, with unlimited moves and losses.

    The user's function cannot build this network: it chooses its own root, and may have no
    parameter `subscribers`.
    """
    world = env.World(
        parents=tuple(sorted(parents.items())),
        clients=tuple(env.Client(name, None, "new", ((TOPIC, ()),)) for name in clients),
        moves=UNBOUNDED,
        overlap=UNBOUNDED,
        events=UNBOUNDED,
        has_racing_joins=True,
    )
    broker, subscriber, direct = classes_in(model)
    parts = RESET | nodes_and_links(broker, subscriber, world, direct)
    parts["nodes"][JUDGE] = Tally()
    parts |= {
        "environment": world,
        # The moves are listed only so that the purity checks see their code. The run supplies the
        # real arguments.
        "may": [partial(move, *[""] * (move.__code__.co_argcount - 1)) for move in MOVES],
        "at_most": UNBOUNDED,
        "background": (),
        "terminates": False,
        "latency": model.latency or INSTANT,
        "losses": AT_RANDOM,
        # With `world="real"`, a lost message returns in a later step, which `PubSubRun` arranges.
        "return_lost": radio == "detected" and model.world == "ideal",
    }
    return replace(model, **parts)


def notes_on(model: ComparableNetwork, workload: Workload, radio: str) -> Iterator[tuple[str, str]]:
    """Yield a (label, text) for each way in which the measurement departs from the model.

    Each text is to follow the model's name. Raises UsageError if the model cannot be measured.
    """
    classes_in(model)
    if is_announced(model) and "client-move" in workload.kinds:
        yield "announced", "is told of each hand-over beforehand, and leaves even if not ready"
    if undeclared := [kind for kind in workload.kinds if kind not in declared_kinds(model)]:
        yield "unlisted", f"does not list {', '.join(undeclared)} in `kinds`"
    if workload.kinds and (others := sorted(declared_kinds(model).difference(KINDS))):
        yield "left out", f"lists {', '.join(others)} in `kinds`, which no measurement makes"
    sizes = "subscribers", "moves", "overlap", "events", "filters", "topics"
    ignored = ["brokers"] if model.stated_brokers else []
    ignored += [name for name in sizes if name not in model.unstated]
    if model.latency and isinstance(workload, TimedWorkload):
        ignored.append("latency")
    topics = {move.args[1] for move in list[Any](model.may) if move.func is env.publish}
    unaffected = {*MOVE_LISTS, "topics" if topics == {TOPIC} else ""}
    unaffected.add("return_lost" if radio == "detected" else "")
    for name, default in RESET.items():
        value = getattr(model, name)
        is_set = value != default and bool(value or default)  # an empty list is as good as ()
        if is_set and (name not in PROPERTY_LISTS or has_own_functions(value)):
            ignored.append(name)
    if names := [f"`{name}`" for name in ignored if name not in unaffected]:
        yield "replaced", f"is measured without its own {', '.join(names)}"
