"""What is right, worked out with networkx. None of roamcheck's own properties is used here."""

from typing import NamedTuple

import networkx as nx

from roamcheck import NotAtRest, State

from .networks import TOPICS, steps


class Run(NamedTuple):
    """A state, with the promises that were made on the way to it.

    A subscriber that is attached while the network rests may rely on every connected broker to know
    its filters, whatever their tables say later. If all brokers are connected, it may also rely on
    them to have forgotten its other filters.

    A broker answers for an event once it has taken the event off the link, since it acknowledges
    the event then, whether or not it routes it. Only the events of p1 are owed. An event that a
    subscriber publishes can be barred, even to that subscriber.
    """

    state: State
    known: frozenset = frozenset()  # (subscriber, filter) that the publisher's broker must know
    gone: frozenset = frozenset()  # (subscriber, filter) that every broker must have forgotten
    accepted: frozenset = frozenset()  # the events that have reached the publisher's broker
    owed: frozenset = frozenset()  # (subscriber, event) that must arrive
    barred: frozenset = frozenset()  # (subscriber, event) that must not

    def step(self, *labels):
        run = self
        for label in labels:
            run = run.rested() if run.state.at_rest else run
            run = run._replace(state=run.state.step(label)).revised().with_new_events(run.state)
        return run

    def settle(self, seed=None):
        """Come to rest. Publishers go first, since `State.settle` would hide their steps."""
        run = self
        for name in ("p1", *self.state.subscribers):
            while unaccepted(run.state, name) - run.accepted:
                run = run.step(f"deliver({name}, {run.state.nodes[name].broker})")
        return run._replace(state=run.state.settle(limit=300, seed=seed))

    def rested(self):
        graph, known, gone = self.state.graph, self.known, self.gone
        for name, subscriber in self.state.subscribers.items():
            if not subscriber.attached:
                continue
            if nx.has_path(graph, subscriber.broker, self.state.nodes["p1"].broker):
                known |= {(name, f) for f in subscriber.wants}
            if nx.is_connected(graph):
                gone |= {(name, f) for f in subscriber.asked if f not in subscriber.wants}
        return self._replace(known=known, gone=gone)

    def revised(self):
        """Withdraw the promises about filters that a subscriber has since dropped or retaken."""
        subscribers = self.state.subscribers
        wants = {name: {*subscriber.wants} for name, subscriber in subscribers.items()}
        return self._replace(
            known=frozenset((s, f) for s, f in self.known if f in wants[s]),
            gone=frozenset((s, f) for s, f in self.gone if f not in wants[s]),
            owed=frozenset((s, e) for s, e in self.owed if TOPICS[e] & wants[s]),
            barred=frozenset(
                (s, e)
                for s, e in self.barred
                if e in subscribers[s].received or not TOPICS[e] & wants[s]
            ),
        )

    def with_new_events(self, before):
        """Decide who must and who must not get the event that a broker has just accepted."""
        sources = publishers(self.state)
        new = {e for e, p in sources.items() if e not in unaccepted(self.state, p)} - self.accepted
        owed, barred = self.owed, self.barred
        for e in new:
            due = self.known | entries(before)  # an entry is a promise too, even without a rest
            for name, subscriber in self.state.subscribers.items():
                matching = {(name, f) for f in TOPICS[e] & {*subscriber.asked}}
                if sources[e] == "p1" and any(f in subscriber.wants for _, f in matching & due):
                    owed |= {(name, e)}
                elif matching and matching <= self.gone:
                    barred |= {(name, e)}
        return self._replace(accepted=self.accepted | new, owed=owed, barred=barred)


def publishers(state):
    """Map each published event to the client that published it."""
    return {e: name for name in ("p1", *state.subscribers) for e in state.nodes[name].published}


def unaccepted(state, client):
    """Return the events on a client's link to its broker, where a frame may wrap them."""
    messages = [getattr(m, "message", m) for sender, _, m in state.in_flight if sender == client]
    return {m.event for m in messages if hasattr(m, "event")}


def entries(state):
    """Return the pairs (subscriber, filter) in the table of the publisher's broker."""
    return {(s, f) for f, _, s in state.brokers[state.nodes["p1"].broker].routing}


def faults(run):
    """Return the names of what is wrong in the run's present state."""
    state = run.state
    graph, brokers, published = state.graph, state.brokers, publishers(state)
    found = set() if nx.is_forest(graph) else {"cycle of links"}
    for name, subscriber in state.subscribers.items():
        if len(set(subscriber.received)) < len(subscriber.received):
            found.add("duplicate")
        for e in subscriber.received:
            if e not in published or not TOPICS[e] & {*subscriber.asked} or (name, e) in run.barred:
                found.add("unwanted event")
        if state.at_rest and subscriber.attached:
            # Each broker of its partition has just its filters, and points along the tree.
            for broker, path in nx.shortest_path(graph, target=subscriber.broker).items():
                next_hop = [*path, name][1]
                routes = {(f, hop) for f, hop, s in brokers[broker].routing if s == name}
                if routes != {(f, next_hop) for f in subscriber.wants}:
                    found.add("wrong route")
    return found


def healed(run, seed=None):
    """Return the run at rest, once all subscribers are back and all partitions have merged."""
    while True:
        run = run.settle(seed)
        returns = [step for step in steps(run.state, "move_client") if step.action == "attach"]
        repairs = returns + steps(run.state, "merge")
        if not repairs:
            return run
        run = run.step(repairs[0])


def eventual_faults(run, seed=None):
    """Return what is wrong after healing, when each subscriber must have what it is owed."""
    try:
        end = healed(run, seed)
    except NotAtRest:
        return {"endless messages"}
    found = faults(end)
    for name, e in end.owed:
        if e not in end.state.subscribers[name].received:
            is_queued = any(e in broker.held(name) for broker in end.state.brokers.values())
            found.add("stranded event" if is_queued else "lost event")
    return found
