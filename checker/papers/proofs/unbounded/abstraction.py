"""Map the states and steps of `mft-pubsub-r` to the simplified model that the proof is about.

That model, the *abstract protocol*, has one subscriber and one event. So a real scenario has one
`View` for each such pair. Each node and channel contributes some `Fact`s, which add up to the
abstract state.

The abstract steps for a real step are chosen from its action, its message and its changes to the
links. The handler's result plays no part. Otherwise a bug that drops a message could be explained
away as a link that went down and up.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import Any, NamedTuple

from roamcheck.model import interface as real
from roamcheck.model.compiler.layout import HALF_OPEN, SlotName
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.model.papers.overlay import Overlay
from roamcheck.spec import messages
from roamcheck.spec.messages import BmigOnce, Filters, Mig, Pub, PubFor, SubscriberId, Turn
from roamcheck.spec.repaired.state import ArrowBroker

from . import protocol
from .state import LOST, SUBSCRIBER, VARIABLES, Node, State, Step, Table

# The variables that count copies of the event.
COPIES = frozenset({"pubs", "queued", "returned", "last_hop", "received"})
# A description of each variable for users. {0} and {1} are the brokers that index it.
MEANINGS = {
    "link": "{0} has a link to {1}",
    "half_open": "{0} has yet to notice that its link to {1} failed",
    "attached": "{s} is attached to {0}",
    "mig": "a MIG from {s} to {0} is in flight",
    "deserted": "{0} has yet to notice that {s} left",
    "sequence_number": "sequence number of {s}",
    "arrival": "number with which {s} attached to {0}",
    "turn_number": "number in the TURN for {s} from {0} to {1}",
    "next_hop": "next hop of {0} for {s}",
    "turns": "TURNs for {s} from {0} to {1}",
    "bmig_c": "a BMIG from {0} to {1} lists {s} in C",
    "bmig_o": "a BMIG from {0} to {1} lists {s} in O",
    "pubs": "copies of {e} for {s} from {0} to {1}",
    "queued": "copies of {e} that {0} queues for {s}",
    "returned": "copies of {e} for {s} that are due back to {0}",
    "last_hop": "copies of {e} from {0} to {s}",
    "received": "copies of {e} that {s} has received",
    "is_published": "{e} is addressed to {s}",
}


class Fact(NamedTuple):
    """What one node or channel adds to a variable of the abstract state."""

    variable: str
    key: Any  # a broker, a pair of brokers, or None if the variable is no table
    value: Any = 1


class AbstractStep(NamedTuple):
    """A step of the abstract protocol, with the brokers that it acts on. It may be optional."""

    step: Step
    brokers: tuple[Node, ...]
    is_optional: bool = False

    def __str__(self) -> str:
        return f"{self.step.name}({', '.join(self.brokers)})"


# The subscriber sends SUB or UNS only while it is attached, and only for filters that differ.
CHANGE_FILTERS = AbstractStep(protocol.change_filters, (), is_optional=True)


def abstract_state(brokers: Sequence[Node], facts: Iterable[Fact]) -> State:
    """Add up the facts of all slots."""
    state = State(brokers)
    for variable, key, value in facts:
        if key is None:
            setattr(state, variable, value)
        elif VARIABLES[variable]["default"]:
            getattr(state, variable)[key] = value
        else:
            getattr(state, variable)[key] += value
        # If a copy of the event exists, mark the event as published, so that the invariant forbids
        # losing it. Do so even if the subscriber need not get the event, e.g. its own.
        if variable in COPIES:
            state.is_published = True
    # Drop the messages on failed links. A real channel keeps them until the sender notices the
    # failure, but they cannot arrive.
    tables: list[dict[Any, Any]] = [state.turns, state.turn_number, state.bmig_c, state.bmig_o]
    for table in tables:
        for channel in [channel for channel in table if state.half_open[channel]]:
            del table[channel]
    # Drop a MIG (the subscriber's announcement) to a crashed broker, since it cannot arrive.
    for i in [i for i in state.mig if not state.attached[i]]:
        del state.mig[i]
        state.arrival[i] = 1
    return state


@dataclass(frozen=True)
class View:
    """The projection of a scenario onto one subscriber and one event, if it has events."""

    layout: ScenarioLayout
    subscriber: SubscriberId
    event: str | None

    def __str__(self) -> str:
        return self.subscriber if self.event is None else f"{self.subscriber} and {self.event}"

    # ---- states ----------------------------------------------------------------------------------

    def facts(self, slot: SlotName, value: Any) -> tuple[Fact, ...]:
        """Return what a slot's value contributes to the abstract state."""
        brokers = self.layout.broker
        found: Iterable[Fact] = ()
        match slot:
            case self.subscriber:
                found = (
                    Fact("received", None, value.received.count(self.event)),
                    Fact("is_published", None, self.event in value.owed),
                    Fact("sequence_number", None, value.sent),
                )
            case str() if slot in brokers:
                found = self.broker_facts(slot, value)
            case (z, i) if z in brokers and i in brokers:
                found = (fact for message in value for fact in self.message_facts(z, i, message))
            case (i, self.subscriber):
                found = [Fact("last_hop", i, self.copies(self.subscriber, value))]
            case (self.subscriber, i):
                numbers = [message.t for message in value if isinstance(message, Mig)]
                found = [Fact("mig", i, len(numbers)), *(Fact("arrival", i, t) for t in numbers)]
            # These slots flag a failed link that broker i has not noticed. The state of i still
            # adds 1 to `link`, so the -1 marks the link as down.
            case (tag, i, z) if tag == HALF_OPEN and value and i in brokers and z in brokers:
                found = [Fact("half_open", (i, z)), Fact("link", (i, z), -1)]
            case (tag, i, self.subscriber) if tag == HALF_OPEN and value:
                found = [Fact("deserted", i), Fact("attached", i, -1)]
            case ("back", i, z):
                found = [Fact("returned", i, self.copies(z, value))]
        return tuple(fact for fact in found if fact.value != VARIABLES[fact.variable]["default"])

    def broker_facts(self, i: Node, broker: ArrowBroker) -> Iterator[Fact]:
        s = self.subscriber
        yield from (Fact("link", (i, z)) for z in broker.neighbours)
        yield Fact("attached", i, s in broker.subscribers)
        yield Fact("queued", i, broker.queue(s).count(self.event))
        # An instant client link has no channel. If subscriber s has left unnoticed, the events sent
        # to it are therefore stored in the broker.
        yield Fact("last_hop", i, self.copies(s, broker.in_flight_to(s)))
        yield Fact("arrival", i, broker.arrival(s))
        hop = broker.direction(s)
        if hop not in (None, messages.LOST):
            yield Fact("next_hop", i, SUBSCRIBER if hop == s else hop)

    def message_facts(self, z: Node, i: Node, message: object) -> Iterator[Fact]:
        """Yield the facts of a message from broker z to broker i."""
        match message:
            case Turn(turned):
                yield Fact("turns", (z, i), self.mentions(turned))
                yield from (
                    Fact("turn_number", (z, i), t) for s, t in turned if s == self.subscriber
                )
            case BmigOnce(children, others):
                yield Fact("bmig_c", (z, i), self.mentions(children))
                yield Fact("bmig_o", (z, i), self.mentions(others))
            case PubFor():
                yield Fact("pubs", (z, i), self.copies(i, [message]))

    def mentions(self, numbered: Iterable[messages.Numbered]) -> int:
        return sum(listed == self.subscriber for listed, _ in numbered)

    def copies(self, receiver: str, sent: Iterable[object]) -> int:
        """Count the subscriber's copies of the event among a broker's messages to `receiver`."""
        count = 0
        for message in sent:
            match message:
                case Pub(self.event) if receiver == self.subscriber:
                    count += 1
                case PubFor(self.event, targets) if receiver in self.layout.broker:
                    count += targets.count(self.subscriber)
        return count

    # ---- steps -----------------------------------------------------------------------------------

    def calls(
        self, step: real.Step, message: object, before: Overlay, after: Overlay
    ) -> tuple[AbstractStep, ...]:
        """Return the abstract steps for a real step, which takes `message` from a channel."""
        arguments = dict(step.arguments)
        failed = [pair for pair in before.links if pair not in after.links]
        calls = [AbstractStep(protocol.fail_link, pair) for pair in failed]
        # Depending on the scenario's settings, either end may notice the failure and take back its
        # events in this same step. So those abstract steps are optional.
        for u, v in failed:
            calls += [
                AbstractStep(protocol.notice_failure, end, is_optional=True)
                for end in ((u, v), (v, u))
            ]
        calls += self.action_calls(step.action, arguments, message)
        if failed or step.action in ("detach", "crash", "notice"):
            calls += self.at_any_broker(protocol.take_back)
        for u, v in after.links:
            if not before.is_up(u, v):
                joiner_first = (u, v) if after.parent(u) == v else (v, u)
                calls.append(AbstractStep(protocol.open_link, joiner_first))
        if self.layout.instant:
            calls += self.at_any_broker(protocol.deliver)
        if self.layout.instant or isinstance(message, Filters):
            calls += [CHANGE_FILTERS] * len(self.layout.scenario.filters)
        return tuple(calls)

    def action_calls(
        self, action: str, arguments: dict[str, str], message: object
    ) -> list[AbstractStep]:
        """Return the abstract steps for an action, apart from its changes to the overlay."""
        is_about_subscriber = arguments.get("subscriber") == self.subscriber
        match action:
            case "deliver":
                return self.receipt_calls(arguments["from"], arguments["to"], message)
            case "return":
                copies = self.copies(arguments["from"], [message])
                return [AbstractStep(protocol.take_back, (arguments["to"],))] * copies
            case "attach" if is_about_subscriber:
                steps = [protocol.attach, protocol.receive_mig]
                return [
                    AbstractStep(step, (arguments["to"],))
                    for step in steps[: 1 + self.layout.instant]
                ]
            case "detach" if is_about_subscriber:
                leaving = self.at_any_broker(protocol.detach)
                return leaving + self.at_any_broker(protocol.notice_departure)
            case "crash":
                steps = [protocol.detach, protocol.notice_departure]
                return [
                    AbstractStep(step, (arguments["broker"],), is_optional=True) for step in steps
                ]
            case "notice" if "broker" in arguments and arguments["to"] == self.subscriber:
                return [AbstractStep(protocol.notice_departure, (arguments["broker"],))]
            case "notice" if "broker" in arguments and arguments["to"] in self.layout.broker:
                return [
                    AbstractStep(protocol.notice_failure, (arguments["broker"], arguments["to"]))
                ]
            case "subscribe" | "unsubscribe" if is_about_subscriber:
                return [CHANGE_FILTERS]
            case "publish" if self.layout.instant and arguments["event"] == self.event:
                return self.at_any_broker(protocol.publish)
        return []

    def receipt_calls(self, z: str, i: str, message: object) -> list[AbstractStep]:
        """Return the abstract steps for the receipt of a message from z at i."""
        if i not in self.layout.broker:
            return [AbstractStep(protocol.deliver, (z,))] * self.copies(i, [message])
        is_from_broker = z in self.layout.broker
        match message:
            case Turn(turned) if is_from_broker:
                return [AbstractStep(protocol.receive_turn, (z, i))] * self.mentions(turned)
            case BmigOnce() if is_from_broker:
                return [AbstractStep(protocol.receive_bmig, (z, i))]
            case PubFor() if is_from_broker:
                return [AbstractStep(protocol.receive_pub, (z, i))] * self.copies(i, [message])
            case Mig() if z == self.subscriber:
                return [AbstractStep(protocol.receive_mig, (i,))]
            case Pub(self.event) if not is_from_broker:
                # The step is optional, since the event may match no filter. If it does match,
                # `is_published` becomes true, which only this abstract step can explain.
                return [AbstractStep(protocol.publish, (i,), is_optional=True)]
        return []

    def at_any_broker(self, step: Step) -> list[AbstractStep]:
        return [AbstractStep(step, (i,), is_optional=True) for i in self.layout.broker]

    # ---- conclusions -----------------------------------------------------------------------------

    def why_not_at_rest(self, state: State, vector: real.State) -> str | None:
        """Return why `state` does not match the real, quiescent state `vector`, or None if it does.

        The abstract `state` must be quiescent too. If the subscriber is attached in `vector`, it
        must be attached in `state`.
        """
        for step, brokers in protocol.pending(state):
            call = AbstractStep(step, brokers)
            return f"nothing is in flight, but the abstract protocol still expects {call}"
        client: Any = vector[self.layout.subscriber[self.subscriber]]
        if client.attached and not state.attached[client.broker]:
            return f"{client.me} is attached to {client.broker}, which does not know that"
        return None

    def differences(self, found: State, expected: State) -> list[str]:
        """Return a line for each value that differs between two abstract states."""
        lines = []
        for variable, declared in VARIABLES.items():
            actual = entries(found, variable)
            wanted = entries(expected, variable)
            for key in sorted({*actual, *wanted}):
                if actual[key] != wanted[key]:
                    meaning = MEANINGS[variable].format(*key, s=self.subscriber, e=self.event)
                    is_now = self.show(actual[key], declared["default"])
                    should_be = self.show(wanted[key], declared["default"])
                    lines.append(f"{meaning}: {is_now}, but should be {should_be}")
        return lines

    def show(self, value: object, default: object) -> str:
        if isinstance(default, bool) and value in (False, True):
            return "true" if value else "false"
        return {LOST: "lost", SUBSCRIBER: self.subscriber}.get(str(value), str(value))


def entries(state: State, variable: str) -> Table[tuple[Node, ...], object]:
    """Return a variable's values by tuple of brokers, whatever its arity."""
    value = getattr(state, variable)
    table: Table[tuple[Node, ...], object] = Table(VARIABLES[variable]["default"])
    for key, item in value.items() if isinstance(value, Table) else [((), value)]:
        table[key if isinstance(key, tuple) else (key,)] = item
    return table
