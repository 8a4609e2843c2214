"""Make a real broker's routing decisions with `BrokerNode`, the code that is model-checked.

Events that wait for an absent subscriber are kept outside that node, in a bounded `Backlog`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterable
from dataclasses import replace
from typing import Any, cast

from roamcheck.spec.messages import BrokerId, EventId, Message, PubFor, SubscriberId
from roamcheck.spec.pubsub import BrokerNode, Sends
from roamcheck.spec.repaired.state import ArrowBroker

from .backlog import Backlog
from .content import FAMILY

# A placeholder event that stands for a whole `Backlog` in a queue of the node. Those queues are
# unbounded tuples, so real events would be copied on every append. One placeholder is enough, since
# the node never sends only part of a queue.
BACKLOG = EventId("(backlog)")


class BrokerRouter:
    """A broker's protocol state, without I/O."""

    def __init__(
        self, name: str, send: Callable[[str, Any], None], warn: Callable[[str], None]
    ) -> None:
        """Start a broker without links. `send(peer, message)` transmits its output."""
        state = ArrowBroker.fresh(
            BrokerId(name), neighbours=(), subscribers=(), publishers=(), parent=None
        )
        self.node = BrokerNode(state, FAMILY)
        self.send = send
        self.warn = warn
        self.backlogs = defaultdict[str, Backlog](Backlog)  # undelivered events, by subscriber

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
            self.move_queues_to_backlogs()

    def move_queues_to_backlogs(self) -> None:
        """Move the node's queued events to the backlogs, leaving the placeholder in each queue."""
        for subscriber, events in self.state.queues:
            backlog = self.backlogs[subscriber]
            had_overflowed = backlog.dropped > 0
            for event in events:
                if event is not BACKLOG:
                    backlog.append(event)
            if backlog.dropped and not had_overflowed:
                self.warn(f"queue overflow: dropping the oldest events for {subscriber}")
        queues = tuple((subscriber, (BACKLOG,)) for subscriber, _ in self.state.queues)
        self.node = self.node.with_own(replace(self.state, queues=queues))
