"""A scenario's initial state. Subscriptions are already flooded ("settled") or not ("none")."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from roamcheck.model.compiler.execution import StepExecution
from roamcheck.model.compiler.layout import BUDGET, GROUND, HALF_OPEN, SlotName
from roamcheck.model.interface import State
from roamcheck.spec.messages import NOBODY, BrokerId, FilterId, PublisherId, SubscriberId
from roamcheck.spec.repaired.frames import LayeredPublisher, LayeredSubscriber
from roamcheck.spec.state import Broker, Publisher, Subscriber

from .budget import ScenarioBudget, free_budget
from .overlay import Overlay
from .world import World


def initial_state(world: World) -> State:
    """Return the scenario's only initial state.

    In a `settled` scenario, subscriptions have already reached every broker. Otherwise each
    subscriber attaches now, and its first messages are in flight. A `layered` protocol has a link
    layer, whose clients keep more state.
    """
    scenario = world.scenario
    overlay = world.initial_overlay
    slots: dict[SlotName, Any] = dict.fromkeys(world.names, ())
    slots |= {(HALF_OPEN, *end): False for end in world.half_open_ends}
    slots |= {GROUND: overlay, BUDGET: ScenarioBudget((), free_budget(scenario))}
    brokers = {b: initial_broker(world, overlay, b) for b in world.broker}
    for p in scenario.publishers:
        kind = LayeredPublisher if world.layered else Publisher
        home = BrokerId(p.at) if p.at else None
        # The fields are its name, its broker, whether it is attached, and what it has published.
        slots[p.name] = kind(PublisherId(p.name), home, home is not None, ())
    attaching = []
    for declared in scenario.subscribers:
        name = SubscriberId(declared.name)
        wants = sorted_filters(declared.filters)
        client = LayeredSubscriber if world.layered else Subscriber
        # It starts detached, wants its declared filters, and has sent and received nothing.
        s: Subscriber = client(name, None, False, wants, 0, wants, (), ())
        if declared.at and scenario.settled:
            # The timestamp counts the subscriptions that the subscriber has sent.
            k = len(s.wants) if world.rules.timestamps else 0
            s = replace(s, broker=BrokerId(declared.at), attached=True, sent=k)
            brokers = {
                b: with_flooded_subscriptions(world, overlay, i, s) for b, i in brokers.items()
            }
        elif declared.at:
            attaching.append((name, declared.at))
        slots[name] = s
    execution = StepExecution(
        world, {name: world.wrap_node(name, value) for name, value in (slots | brokers).items()}
    )
    for subscriber, b in attaching:
        execution.call(subscriber, "opened", b, None)
        (execution,) = execution.deliver_synchronous()
    # The messages that attaching has sent are still in `appended`; add them to their queues.
    return tuple(
        (*world.unwrap_node(execution.values[name]), *execution.appended[name])
        if name in execution.appended
        else world.unwrap_node(execution.values[name])
        for name in world.names
    )


def sorted_filters(filters: tuple[str, ...]) -> tuple[FilterId, ...]:
    return tuple(sorted(FilterId(f) for f in set(filters)))


def initial_broker(world: World, overlay: Overlay, b: BrokerId) -> Broker:
    """Return a broker with its initial neighbours and clients, and empty tables."""
    subscribers = tuple(
        sorted(SubscriberId(s.name) for s in world.scenario.subscribers if s.at == b)
    )
    publishers = tuple(sorted(PublisherId(p.name) for p in world.scenario.publishers if p.at == b))
    return world.protocol.broker.fresh(
        b, overlay.neighbours(b), subscribers, publishers, overlay.parent(b)
    )


def with_flooded_subscriptions(world: World, overlay: Overlay, i: Broker, s: Subscriber) -> Broker:
    """Return broker i as it is once all subscriptions of subscriber s have reached it.

    It has their routing entries, and the timestamp (number of filters, hops to s).
    """
    home = s.broker
    # Subscriptions reach only the brokers that are connected to the subscriber's own.
    if home is None or i.me not in overlay.component(home):
        return i
    # The next hop from i towards s. At its own broker, that is s itself.
    hop = s.me if i.me == home else overlay.towards(i.me, home)
    for f in s.wants:
        i = i.with_entry(f, hop, s.me if world.rules.names_subscribers else NOBODY)
    if world.rules.timestamps and s.wants:
        i = i.with_stamp(s.me, len(s.wants), overlay.distance(i.me, home) + 1)
    return i
