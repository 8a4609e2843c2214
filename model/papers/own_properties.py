"""Evaluate the properties that a user adds to a bundled protocol, in searches and random runs.

A property is a function whose parameters each stand for a node, a link or the whole network. The
node or link passed for a parameter is called a subject. The function is called for each combination
of distinct subjects.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from functools import partial
from itertools import product
from typing import Any

from roamcheck.model.compiler.layout import Channel
from roamcheck.model.interface import Predicate, Property, PropertyKind
from roamcheck.model.network import Net
from roamcheck.nodes.support.quoting import printable
from roamcheck.nodes.violation import Violation
from roamcheck.spec.messages import Frame
from roamcheck.spec.own import Link, OwnProperty
from roamcheck.spec.state import Broker, Publisher, Subscriber

from .layout import ScenarioLayout

Subject = str | Channel | None  # a node's name, a link, or None for the whole network
NO_SUBJECT = "it matches no nodes"


def choices(
    own: OwnProperty,
    brokers: Collection[str],
    subscribers: Collection[str],
    publishers: Collection[str],
    links: Iterable[Channel],
    changed: Collection[Subject] | None = None,
) -> Iterator[tuple[Subject, ...]]:
    """Yield each tuple of distinct subjects with which the property must be called.

    `links` has both directions of each link, since a property may look at only one. If `changed` is
    given, only the tuples that contain a changed subject are yielded, in the same order.
    """
    ranges: dict[str, Iterable[Subject]] = {
        "broker": brokers,
        "subscriber": subscribers,
        "publisher": publishers,
        "link": [*links] if ("link",) in own.parameters else (),
        "net": (None,),
    }

    def subjects(role: str) -> Iterable[Subject]:
        if role in ranges:
            return ranges[role]
        return (role,) if role in brokers or role in subscribers or role in publishers else ()

    by_parameter = ([s for role in roles for s in subjects(role)] for roles in own.parameters)
    calls = product(*by_parameter) if changed is None else touching([*by_parameter], changed)
    return (chosen for chosen in calls if len({*chosen}) == len(chosen))


def touching(ranges: list[list[Subject]], changed: Collection[Subject]) -> list[tuple[Any, ...]]:
    """Return the tuples of `product(*ranges)` that contain a changed subject, skipping the rest."""
    if not ranges:
        return []
    first, *rest = ranges
    if not (tails := touching(rest, changed)):
        return [*product(filter(changed.__contains__, first), *rest)]
    return [(s, *tail) for s in first for tail in (product(*rest) if s in changed else tails)]


def arguments_of(
    layout: ScenarioLayout,
    chosen: Sequence[Subject],
    value: Callable[[Any], Any],
    net: Callable[[], Net],
) -> tuple[Any, ...] | None:
    """Return the property's arguments for the `chosen` subjects, or None if a chosen link is down.

    `value` returns a node's local state or a channel's messages.
    """
    arguments = []
    for subject in chosen:
        if not isinstance(subject, tuple):
            arguments.append(net() if subject is None else value(subject))
            continue
        u, v = subject
        i, j = value(u), value(v)
        if v not in i.neighbours or u not in j.neighbours:
            return None
        if layout.framed:  # a lost frame counts as in flight, because it will be retransmitted
            arguments.append(Link(i, j, i.unreceived_by(j), j.unreceived_by(i)))
        else:
            arguments.append(Link(i, j, value((u, v)), value((v, u))))
    return tuple(arguments)


def violation_of(
    layout: ScenarioLayout, own: OwnProperty, chosen: Sequence[Subject], result: bool | str
) -> Violation:
    """Return the violation for a call of the property that returned False or a text."""
    values: dict[str, str] = {}
    for subject in filter(None, chosen):
        role = "broker" if subject in layout.broker else "link"
        if isinstance(subject, str) and subject not in layout.broker:
            role = layout.client_role(subject)
        while role in values:
            role = f"other {role}"
        values[role] = subject if isinstance(subject, str) else "–".join(subject)
    # The user's text goes into the details, not the main text. The main text must stay the same
    # while a failing run is shrunk, and the user's text may name nodes that change.
    if isinstance(result, str) and result.strip():
        values["why"] = printable(" ".join(result.split()))
    return Violation(own.description, tuple(values.items()))


def make_net(
    nodes: Mapping[str, Broker | Subscriber | Publisher],
    channels: Iterable[tuple[Channel, Sequence[Any]]],
) -> Net:
    links: set[tuple[str, str]] = set()
    for name, node in nodes.items():
        if isinstance(node, Broker):
            links.update((name, z) for z in (*node.neighbours, *node.subscribers, *node.publishers))
        elif node.attached and node.broker is not None:
            links.add((name, node.broker))
    busy = sorted((item for item in channels if item[1]), key=lambda item: item[0])
    # A property that looks for a message must find it on acknowledged links too.
    in_flight = tuple(
        (u, v, m.message if isinstance(m, Frame) else m) for (u, v), queue in busy for m in queue
    )
    by_name = {name: nodes[name] for name in sorted(nodes)}
    return Net(by_name, frozenset(links), frozenset(), in_flight)


def bind_own(layout: ScenarioLayout, names: Collection[str]) -> Iterator[Property]:
    for own in layout.protocol.properties:
        if own.name in names:
            links = ((u, v) for u, v in layout.channel if u in layout.broker and v in layout.broker)
            subjects = choices(own, layout.broker, layout.subscriber, layout.publisher, links)
            predicates = tuple(predicate(layout, own, chosen) for chosen in subjects)
            kind = PropertyKind.EVERY_STATE if own.is_invariant else PropertyKind.QUIESCENT
            yield Property(
                own.name, kind, predicates, vacuity_note=None if predicates else NO_SUBJECT
            )


def predicate(layout: ScenarioLayout, own: OwnProperty, chosen: tuple[Subject, ...]) -> Predicate:
    read: list[Any] = []
    for subject in chosen:
        if subject is None:
            read += [*layout.nodes, *layout.channel]
        else:
            read += [*subject, subject, subject[::-1]] if isinstance(subject, tuple) else [subject]
    names = tuple(dict.fromkeys(read))
    reads = tuple(layout.slot[n] for n in names)
    return Predicate(reads, partial(check, layout, own, chosen, names))


def check(
    layout: ScenarioLayout,
    own: OwnProperty,
    chosen: tuple[Subject, ...],
    names: Sequence[Any],
    values: Sequence[Any],
) -> Violation | None:
    slots = dict(zip(names, values, strict=True))

    def net() -> Net:
        nodes = {n: slots[n] for n in layout.nodes}
        return make_net(nodes, ((c, slots[c]) for c in layout.channel))

    arguments = arguments_of(layout, chosen, slots.__getitem__, net)
    result = arguments is None or layout.decide(own, arguments)
    return None if result is True else violation_of(layout, own, chosen, result)
