"""Make a real broker's routing decisions with `BrokerNode`, the code that is model-checked.

Events that wait for an absent subscriber are kept outside that node, in a `Backlog`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from typing import Any, cast

from roamcheck.spec.messages import BrokerId, EventId, Message, Pub, PubFor, SubscriberId
from roamcheck.spec.pubsub import BrokerNode, Sends
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.state import without_row

from .backlog import Backlog
from .content import FAMILY
from .store import Store

# A placeholder event that stands for a whole `Backlog` in a queue of the node. Those queues are
# unbounded tuples, so real events would be copied on every append. One placeholder is enough, since
# the node never sends only part of a queue.
BACKLOG = EventId("(backlog)")


def recipients(to: str, message: Any) -> Sequence[str]:
    """Return the subscribers for which a message to the peer `to` carries an event."""
    if isinstance(message, PubFor):
        return message.targets
    return (to,) if isinstance(message, Pub) else ()


class BrokerRouter:
    """A broker's protocol state. It tells `store` of every event that it takes on."""

    def __init__(self, name: str, send: Callable[[str, Any], None], store: Store) -> None:
        """Start a broker from its data, without links. `send(peer, message)` takes its output."""
        state = ArrowBroker.fresh(
            BrokerId(name), neighbours=(), subscribers=(), publishers=(), parent=None
        )
        self.node = BrokerNode(store.with_filters(state), FAMILY)
        self.send = send
        self.store = store
        self.backlogs = defaultdict[str, Backlog](Backlog)  # undelivered events, by subscriber
        for event, subscribers in store.load_events():
            for subscriber in subscribers:
                self.backlogs[subscriber].append(event)
        self.mark_queues()

    @property
    def state(self) -> ArrowBroker:
        return cast(ArrowBroker, self.node.own)

    def add_client(self, client: str) -> None:
        self.node = self.node.with_own(self.state.joined_by(SubscriberId(client)))

    def add_child(self, broker: str) -> None:
        self.node = self.node.link_up(broker)

    def join(self, parent: str) -> None:
        self.apply(*self.node.opened(BrokerId(parent), instead_of=None))

    def receive(self, sender: str, message: Message) -> None:
        self.apply(*self.node.handle(sender, message))

    def receive_event(self, sender: str, message: Pub | PubFor) -> list[str]:
        """Route an event that has just arrived, and return the subscribers that it is owed to."""
        node, sends = self.node.handle(sender, message)
        owed = [each for to, sent in sends for each in recipients(to, sent)]
        if node.own is not self.node.own:
            owed += [name for name, queue in node.own.queues if queue[-1] is not BACKLOG]
        self.store.hold(message.event, owed)
        self.apply(node, sends)
        return owed

    def forget(self, subscriber: SubscriberId) -> None:
        """Erase a subscriber's route, filters and queue, as if it had never been here."""
        for event in self.backlogs.pop(subscriber, Backlog()).drain():
            self.store.release(event, [subscriber])
        state = self.state.with_direction(subscriber, self.state.me).with_filters(subscriber, ())
        state = replace(state, timestamps=without_row(state.timestamps, subscriber))
        self.node = self.node.with_own(state.without_direction(subscriber))
        self.mark_queues()

    def link_down(self, peer: str, undelivered: Iterable[Message]) -> None:
        """Tell the node that `peer` is gone, and hand back what may not have reached it."""
        self.apply(*self.node.link_down(peer))
        for message in undelivered:
            self.apply(*self.node.returned(peer, message))

    def apply(self, node: BrokerNode, sends: Sends) -> None:
        """Adopt a handler's new `node`, and transmit its `sends`.

        The node's queue for a subscriber holds only the placeholder `BACKLOG`, and the real events
        are in `backlogs`. A message with the placeholder is sent once for each of those events.
        """
        has_changed = node.own is not self.node.own
        self.node = node
        for to, message in sends:
            if getattr(message, "event", None) is BACKLOG:
                subscriber = message.targets[0] if isinstance(message, PubFor) else to
                for event in self.backlogs.pop(subscriber).drain():
                    self.send(to, replace(message, event=event))
            else:
                self.send(to, message)
        if has_changed and self.state.queues:
            for subscriber, events in self.state.queues:
                for event in events:
                    if event is not BACKLOG:
                        self.backlogs[subscriber].append(event)
            self.mark_queues()

    def mark_queues(self) -> None:
        """Give the node a queue with the placeholder for each backlog, and no other."""
        queues = tuple((SubscriberId(name), (BACKLOG,)) for name in sorted(self.backlogs))
        self.node = self.node.with_own(replace(self.state, queues=queues))
