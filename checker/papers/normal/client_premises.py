"""Test that handlers ignore two facts about clients that the search drops to save states.

First, the search forgets which broker a subscriber has left, and stores SOME_BROKER instead.
Second, it skips the states in which the publisher is at a broker: the publisher attaches, publishes
and leaves in one step, a *visit*.
"""

from __future__ import annotations

from roamcheck.nodes.values.identity import identity
from roamcheck.spec.copying import replace
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.state import Broker

from .calls import LocalCall, PremiseWarning, Reaction, RecordingLayout
from .form import SOME_BROKER
from .names import Renaming

READS_FORMER = "depends on a subscriber's former broker"


def gives_reaction(layout: RecordingLayout, call: LocalCall, expected: Reaction) -> bool:
    """Run a modified handler call, and return whether it gives the reaction `expected`.

    The call is also recorded for the other tests of handlers, since it may reach new code. For
    example, `m.previous == i.me and m.t == 1000` reads `m.t` only if `m.previous` is a real broker,
    not SOME_BROKER.
    """
    try:
        return layout.record(*call)[1] == expected
    except MemoryError:
        raise
    except Exception:  # a search that drops nothing will show whether the error is real
        return False


class FormerBrokerTest:
    """Repeats a handler call with each real broker for SOME_BROKER, and expects the same result."""

    def __init__(self, layout: RecordingLayout) -> None:
        self.layout = layout
        self.choices = [Renaming({SOME_BROKER: b}) for b in layout.broker]

    def __call__(self, call: LocalCall, expected: Reaction) -> str | None:
        count = self.layout.shared.text_of(call).count(SOME_BROKER)
        if count == 0:
            return None
        # Reject two SOME_BROKERs: they may stand for different brokers, which the test below does
        # not try. Also reject a broker that stores or sends SOME_BROKER, since the properties read
        # its tables.
        if count > 1 or (isinstance(call.own, Broker) and SOME_BROKER in identity((*expected,))):
            return "keeps or passes on a subscriber's former broker"
        for chosen in self.choices:
            real = LocalCall(chosen(call.own), call.event, chosen(call.arguments))
            if not gives_reaction(self.layout, real, Reaction(*map(chosen, expected))):
                return READS_FORMER
        return None


class VisitTest:
    """Tests that the publisher's arrival, presence and departure change only a broker's links."""

    def __init__(self, layout: RecordingLayout) -> None:
        self.layout = layout
        self.visited: set[int] = set()  # the `id` of each broker state that has passed

    def __call__(self, call: LocalCall, expected: Reaction) -> str | None:
        own = call.own
        if not isinstance(own, Broker):
            return None
        if not own.publishers and call.event != "restart" and not self.is_about_publisher(call):
            present = Reaction(self.with_publisher(expected.own), expected.sends)
            if not gives_reaction(
                self.layout, call._replace(own=self.with_publisher(own)), present
            ):
                return PremiseWarning("depends on whether the publisher is attached")
        if not all(map(self.ignores_visit, (own, expected.own))):
            return PremiseWarning("has a state that the publisher's arrival or departure changes")
        return None

    def is_about_publisher(self, call: LocalCall) -> bool:
        return call.arguments[0] in self.layout.publisher

    def with_publisher(self, i: Broker) -> Broker:
        return replace(i, publishers=tuple(self.layout.publisher))

    def ignores_visit(self, i: Broker) -> bool:
        if id(i) in self.visited:
            return True
        (p,) = self.layout.publisher
        present = self.with_publisher(i)
        absent = ArrowBroker.unlinked(i, p) if isinstance(i, ArrowBroker) else Broker.unlinked(i, p)
        if not gives_reaction(self.layout, LocalCall(present, "link_down", (p,)), Reaction(absent)):
            return False
        arrived = Reaction(self.with_publisher(absent))
        if not gives_reaction(self.layout, LocalCall(absent, "link_up", (p,)), arrived):
            return False
        self.visited.add(id(i))
        return True
