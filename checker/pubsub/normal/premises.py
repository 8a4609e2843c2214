"""Test the premise of each reduction on every handler call that a search has made.

Each test repeats a call with an input that the reduction treats as the same, and expects the same
reaction.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from typing import Any

from roamcheck.checker.core.support.interrupts import check_interrupt
from roamcheck.model.interface import SCENARIO_SEMANTICS
from roamcheck.model.pubsub.world import World
from roamcheck.spec.messages import kind
from roamcheck.spec.pubsub import party
from roamcheck.spec.state import Broker

from .calls import Call, Reaction, RecordingWorld, plain
from .event_premise import EventTest
from .form import Reduction
from .names import Renaming
from .number_premise import FrameTest, RankTest
from .observers import ObserverTests

Test = Callable[[Call, Reaction], str | None]  # says how the call breaks the premise, if it does


class Premises:
    """The tests of the calls of `recorded`. They run in `world`, a second copy of the protocol,
    so that a variant's own caches never hold the tests' values.

    `renamings` are those of the brokers. `aliases` gives each event another name with the same
    attributes, in the same order, and `finished` is a further event of `world`.
    """

    def __init__(
        self,
        recorded: RecordingWorld,
        world: World,
        renamings: Sequence[Renaming] = (),
        aliases: Mapping[str, str] | None = None,
        finished: str = "",
    ) -> None:
        self.recorded = recorded
        self.world = world
        self.renamings = renamings
        events = EventTest(world, self.react, aliases or {}, finished)
        ranks, frames = RankTest(world, self.react), FrameTest(world, self.react)
        self.observers = ObserverTests(recorded, world, renamings, events, ranks, frames)
        self.tests: dict[Reduction, Test] = {
            Reduction.RANKS: ranks,
            Reduction.FRAMES: frames,
            Reduction.EVENTS: events,
            Reduction.NAMES: self.test_names,
            Reduction.LEADERS: self.test_leaders,
        }
        self.passed = dict.fromkeys(Reduction, 0)  # how many of the calls
        self.renamed_calls: set[tuple[str, str, str]] = set()  # those whose orbit has passed

    def failures(
        self, reductions: Collection[Reduction], properties: Collection[str] = ()
    ) -> Iterator[tuple[Reduction, str]]:
        """Yield the reductions whose premise fails, each with the first call that shows it.

        `properties` are those that are still being checked.
        """
        for reduction in filter(reductions.__contains__, Reduction):
            test = self.tests[reduction]
            for call, reactions in self.recorded.calls[self.passed[reduction] :]:
                check_interrupt()
                if (problem := test(call, plain(reactions))) is not None:
                    yield reduction, f"{describe(call)}, it {problem}"
                    break
                self.passed[reduction] += 1
            else:
                if problem := self.observers.failure(reduction, properties):
                    yield reduction, problem

    def react(self, call: Call) -> Reaction:
        own, event, arguments = call
        try:
            return plain(self.world.react(own.me, party(own, self.world.family), event, arguments))
        except Exception as error:
            if not SCENARIO_SEMANTICS.is_failure(error):
                raise
            return Reaction(error)

    def test_names(self, call: Call, expected: Reaction) -> str | None:
        keep_names, *renamings = self.renamings
        if keep_names(expected.own) != expected.own or keep_names(expected.sends) != expected.sends:
            return "leaves a set unsorted"
        if call.key() in self.renamed_calls:
            return None
        orbit = []
        for rename in renamings:
            other = Call(rename(call.own), call.event, rename(call.arguments))
            orbit.append(key := other.key())
            known = self.recorded.reactions.get(key)
            actual = self.react(other) if known is None else plain(known)
            renamed = Reaction(rename(expected.own), rename(expected.sends))
            if actual != renamed and by_neighbour(actual) != by_neighbour(renamed):
                return "depends on the names of brokers"
        self.renamed_calls.update(orbit)
        return None

    def test_leaders(self, call: Call, expected: Reaction) -> str | None:
        if call.event != "opened" or not isinstance(call.own, Broker):
            return None
        for parent in (None, *self.world.broker):
            other = call._replace(arguments=(call.arguments[0], parent))
            is_untested = parent != call.own.me and other != call
            if is_untested and self.react(other) != expected:
                return "depends on its former parent"
        return None


def by_neighbour(reaction: Reaction) -> Reaction:
    """Sort the sends by channel. The others keep their order, since they may run handlers."""
    neighbours = getattr(reaction.own, "neighbours", ())
    sends = sorted(reaction.sends, key=lambda send: send[0] if send[0] in neighbours else "")
    return Reaction(reaction.own, tuple(sends))


def describe(call: Call) -> str:
    """Return the beginning of a sentence, such as "when b1 receives BMIG"."""
    me = call.own.me
    if call.event == "restart":
        return f"when {me} restarts"
    last: Any = call.arguments[-1]
    match call.event:
        case "receive" if call.arguments[0] is not None:
            return f"when {me} receives {kind(last)}"
        case "receive":
            return f"when {me} is asked to {getattr(last, 'do', 'publish')}"
        case "link_down":
            return f"when {me} loses its link to {last}"
        case "opened" | "link_up":
            return f"when {me} gets a link to {call.arguments[0]}"
        case "returned":
            return f"when an event returns to {me}"
    return f"when {me} handles {call.event}"
