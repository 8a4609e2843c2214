"""What is right, worked out with networkx. None of roamcheck's own properties is used here."""

import networkx as nx

from roamcheck import NotAtRest

from .networks import EVENTS, steps


def faults(state):
    """Return the names of what is wrong in this state."""
    graph, brokers, published = state.graph, state.brokers, state.nodes["p1"].published
    found = set() if nx.is_forest(graph) else {"cycle of links"}
    for name, subscriber in state.subscribers.items():
        if len(set(subscriber.received)) < len(subscriber.received):
            found.add("duplicate")
        if any(
            e not in published or not EVENTS[e] & {*subscriber.asked} for e in subscriber.received
        ):
            found.add("unwanted event")
        if state.at_rest and subscriber.attached:
            # Each broker of its partition has just its filters, and points along the tree.
            for broker, path in nx.shortest_path(graph, target=subscriber.broker).items():
                next_hop = [*path, name][1]
                routes = {(f, hop) for f, hop, s in brokers[broker].routing if s == name}
                if routes != {(f, next_hop) for f in subscriber.wants}:
                    found.add("wrong route")
    return found


def healed(state, seed=None):
    """Return the state at rest, once all subscribers are back and all partitions have merged."""
    while True:
        state = state.settle(limit=300, seed=seed)
        returns = [step for step in steps(state, "move_client") if step.action == "attach"]
        repairs = returns + steps(state, "merge")
        if not repairs:
            return state
        state = state.step(repairs[0])


def eventual_faults(state, seed=None):
    """Return what is wrong after healing, when each subscriber must have every event on heat."""
    try:
        end = healed(state, seed)
    except NotAtRest:
        return {"endless messages"}
    found = faults(end)
    owed = {e for e in end.nodes["p1"].published if "heat" in EVENTS[e]}
    for name, subscriber in end.subscribers.items():
        queued = {e for broker in end.brokers.values() for e in broker.held(name)}
        for e in owed - {*subscriber.received}:
            found.add("stranded event" if e in queued else "lost event")
    return found
