"""Initial states: every subscription flooded ("settled"), or
subscribing as part of the run ("none").
"""

from __future__ import annotations

from dataclasses import replace
from typing import Any

from roamcheck.model.compiler.execution import StepExecution
from roamcheck.model.compiler.layout import BUDGET, GROUND, SlotName
from roamcheck.model.interface import State
from roamcheck.spec.messages import NOBODY, BrokerId, FilterId, PublisherId, SubscriberId
from roamcheck.spec.repaired.frames import LayeredPublisher, LayeredSubscriber
from roamcheck.spec.state import Broker, Publisher, Subscriber

from .budget import Budget, free_budget
from .heartbeats import initial
from .overlay import Overlay
from .world import World


def initial_state(w: World) -> State:
    """The one state in which every run starts."""
    scenario = w.scenario
    overlay = initial(scenario)
    at: dict[SlotName, Any] = dict.fromkeys(w.names, ())
    at |= {("fallen", *way): False for way in w.half_open_ends}
    at |= {GROUND: overlay, BUDGET: Budget((), free_budget(scenario))}
    brokers = {b: initial_broker(w, overlay, b) for b in w.broker}
    for p in scenario.publishers:
        kind = LayeredPublisher if w.layered else Publisher
        home = BrokerId(p.at) if p.at else None
        at[p.name] = kind(PublisherId(p.name), home, home is not None, ())
    coming = []
    for declared in scenario.subscribers:
        name, wants = SubscriberId(declared.name), wanted(declared.filters)
        client = LayeredSubscriber if w.layered else Subscriber
        s: Subscriber = client(name, None, False, wants, 0, wants, (), ())
        if declared.at and scenario.settled:
            k = len(s.wants) if w.rules.timestamps else 0
            s = replace(s, broker=BrokerId(declared.at), attached=True, sent=k)
            brokers = {b: settled(w, overlay, i, s) for b, i in brokers.items()}
        elif declared.at:
            coming.append((name, declared.at))
        at[name] = s
    scene = StepExecution(
        w, {name: w.wrap_node(name, value) for name, value in (at | brokers).items()}
    )
    for who, b in coming:
        scene.call(who, "opened", b, None)
        (scene,) = scene.deliver_synchronous()
    return tuple(
        (*w.unwrap_node(scene.values[name]), *scene.appended[name])
        if name in scene.appended
        else w.unwrap_node(scene.values[name])
        for name in w.names
    )


def wanted(filters: tuple[str, ...]) -> tuple[FilterId, ...]:
    """A subscriber's filters, in order."""
    return tuple(sorted(FilterId(f) for f in set(filters)))


def initial_broker(w: World, overlay: Overlay, b: BrokerId) -> Broker:
    """Links and clients as given, and nothing known."""
    subscribers = tuple(sorted(SubscriberId(s.name) for s in w.scenario.subscribers if s.at == b))
    publishers = tuple(sorted(PublisherId(p.name) for p in w.scenario.publishers if p.at == b))
    return w.protocol.broker.fresh(
        b, overlay.neighbours(b), subscribers, publishers, overlay.parent(b)
    )


def settled(w: World, overlay: Overlay, i: Broker, s: Subscriber) -> Broker:
    """i as it is once all SUBs of s have been flooded: its filters, T_i(s) = (k, distance + 1)."""
    home = s.broker
    if home is None or i.me not in overlay.component(home):
        return i
    hop = s.me if i.me == home else overlay.towards(i.me, home)
    for f in s.wants:
        i = i.with_entry(f, hop, s.me if w.rules.names_subscribers else NOBODY)
    if w.rules.timestamps and s.wants:
        i = i.heard(s.me, len(s.wants), overlay.distance(i.me, home) + 1)
    return i
