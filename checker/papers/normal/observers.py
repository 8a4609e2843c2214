"""Test that a user's own properties give the same answer for all states that the search merges.

A `Reduction` merges states that differ only in a detail, such as the names of brokers. Only one of
the merged states is checked, so a property must not depend on that detail. Each test repeats a
recorded call of the property with the detail changed.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import Any, NoReturn

from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.model.network import Net
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.model.papers.own_properties import make_net
from roamcheck.nodes.errors import ModelError
from roamcheck.spec.messages import Pub
from roamcheck.spec.own import Link
from roamcheck.spec.rest import REST_FIELDS
from roamcheck.spec.state import Broker, Publisher, Subscriber

from .calls import Observation, PremiseWarning, RecordingLayout
from .event_premise import EventTest
from .form import Reduction, event_records
from .names import Renaming
from .number_premise import NumberTest, RankTest
from .numbers import NOWHERE, End, Owner, with_fields
from .opaque import Misuse

Change = Callable[[Any, End], Any]  # rewrites a node, or a message on the link `End`
USES = ("iter", "len", "bool", "contains", "getitem", "reversed", "hash", "repr", "format", "add")
COMPARISONS = ("eq", "ne", "lt", "le", "gt", "ge", "radd")


class Erased:
    """A placeholder for a field that properties must not read. Any use is noted in `reads`."""

    def __init__(self, name: str, reads: list[str]) -> None:
        self.name = name
        self.reads = reads

    def refuse(self, *_: object) -> NoReturn:
        self.reads.append(self.name)
        raise Misuse(self.name)

    __getattr__ = refuse


Sequence.register(Erased)  # so that `case [first, *_]` asks for its length
for _name in (*USES, *COMPARISONS):
    setattr(Erased, f"__{_name}__", Erased.refuse)


class ObserverTests:
    """Tests each reduction's premise on the recorded calls of the user's properties."""

    def __init__(
        self,
        recorded: RecordingLayout,
        layout: ScenarioLayout,
        renamings: Sequence[Renaming],
        events: EventTest,
        ranks: NumberTest,
        frames: NumberTest,
    ) -> None:
        self.recorded = recorded
        self.layout = layout
        self.renamings = renamings
        self.events = events
        self.tests: dict[Reduction, Callable[[Observation], str | None]] = {
            Reduction.RANKS: lambda call: self.test_numbers(ranks, call),
            Reduction.FRAMES: lambda call: self.test_numbers(frames, call),
            Reduction.EVENTS: self.test_events,
            Reduction.NAMES: self.test_names,
            Reduction.QUEUES: self.test_rests,
        }  # LEADERS needs no test, since no property can see which broker leads a tree
        self.passed = dict.fromkeys(self.tests, 0)  # how many calls have passed each test
        self.warnings: dict[Reduction, PremiseWarning] = {}

    def failure(self, reduction: Reduction, properties: Collection[str]) -> str | None:
        """Return why one of `properties` does not allow the reduction, or None.

        Each recorded call is examined only once. So `properties` may shrink from one use of this
        method to the next, but must not grow.
        """
        if reduction not in self.tests:
            return None
        for call in self.recorded.observations[self.passed[reduction] :]:
            check_interrupt()
            if call.own.name in properties and (problem := self.tests[reduction](call)):
                text = f"the property {call.own.name} {problem}"
                if not isinstance(problem, PremiseWarning):
                    return text
                self.warnings.setdefault(reduction, PremiseWarning(text))
            self.passed[reduction] += 1
        return self.warnings.get(reduction)

    def agrees(self, call: Observation, arguments: Sequence[Any]) -> bool:
        try:
            return (self.layout.decide(call.own, tuple(arguments)) is True) == call.holds
        except ModelError:
            return False

    def test_numbers(self, test: NumberTest, call: Observation) -> str | None:
        test.context = ()
        is_ranked = isinstance(test, RankTest)
        arguments = with_closed_gaps(test, call.arguments) if is_ranked else call.arguments
        run = partial(self.agrees, call, [changed(value, test.hidden) for value in arguments])
        if test.ledger.attempt(run) and not test.ledger.refused:
            return test.traced_misuse(run)
        return test.refusal(test.ledger) or f"depends on the value of a {test.noun}"

    def test_names(self, call: Observation) -> str | None:
        if any(role in self.layout.broker for roles in call.own.parameters for role in roles):
            return "names a broker"
        for rename in self.renamings[1:]:
            if not self.agrees(call, [renamed(value, rename) for value in call.arguments]):
                return "depends on the names of brokers"
        return None

    def test_rests(self, call: Observation) -> str | None:
        """Test that a property ignores what a rest records, since queues rest before frames do."""
        reads: list[str] = []

        def erase(node: Any, end: End) -> Any:
            if not isinstance(node, Subscriber):
                return node
            return with_fields(node, {name: Erased(name, reads) for name in REST_FIELDS})

        self.agrees(call, [changed(value, erase) for value in call.arguments])
        return f"reads `{reads[0]}`" if reads else None

    def test_events(self, call: Observation) -> str | None:
        def agrees() -> bool:
            return self.agrees(call, [renamed(each, self.events.hidden) for each in call.arguments])

        problem = self.events.problem(agrees, expected=lambda: True, inputs=call.arguments)
        if problem and not self.agrees(
            call, [renamed(each, self.events.alias) for each in call.arguments]
        ):
            return problem
        reads: list[str] = []

        def erase(node: Any, end: End) -> Any:
            names = [*event_records(node)]
            if isinstance(node, Publisher) and not node.attached:
                names.append("broker")
            return with_fields(node, {name: Erased(name, reads) for name in names})

        if not self.agrees(call, [changed(value, erase) for value in call.arguments]) or reads:
            return f"reads `{reads[0]}`" if reads else "depends on events that are finished"
        if not all(self.agrees(call, arguments) for arguments in self.while_publishing(call)):
            return "depends on the publisher, whose visit is a single step here"
        return None if problem is None else PremiseWarning(problem)

    def while_publishing(self, call: Observation) -> Iterator[list[Any]]:
        """Yield the property's arguments as they would be while the publisher is at a broker.

        The search skips those states: its publisher attaches, publishes and leaves in one step.
        """
        events = self.events.events
        for p in self.layout.publisher:
            for b in self.layout.broker:
                for count in range(1 + len(events) * call.own.is_invariant):
                    waiting = tuple((p, b, Pub(e)) for e in events[:count])  # type: ignore[arg-type]
                    arguments = [visited(value, p, b, waiting) for value in call.arguments]
                    if arguments != [*call.arguments]:
                        yield arguments


def with_closed_gaps(test: NumberTest, arguments: Sequence[Any]) -> list[Any]:
    """Return the arguments with each subscriber's sequence numbers above 1 renumbered 2, 3, ...

    The search checks a state only before renumbering it, so the property must give the same answer
    afterwards. `sent >= 3`, for example, changes if the 3 becomes 2.
    """
    numbers: set[tuple[Owner, int]] = set()

    def rank(owner: Owner, n: int) -> int:
        if n <= 1 or owner not in test.layout.subscriber:
            return n
        numbers.add((owner, n))
        return 1 + sum(whose == owner and other <= n for whose, other in numbers)

    for value in arguments:  # this first pass only fills `numbers`
        changed(value, partial(test.changed, rank))
    return [changed(value, partial(test.changed, rank)) for value in arguments]


def changed(value: Any, change: Change) -> Any:
    """Apply `change` to each node and message in an argument of a property."""
    if isinstance(value, Link):
        i, j, forward, backward = value
        there, back = change(forward, (i.me, j.me)), change(backward, (j.me, i.me))
        return Link(change(i, NOWHERE), change(j, NOWHERE), there, back)
    if isinstance(value, Net):
        nodes = {name: change(node, NOWHERE) for name, node in value.nodes.items()}
        in_flight = tuple((u, v, change(m, (u, v))) for u, v, m in value.in_flight)
        return replace(value, nodes=nodes, in_flight=in_flight)
    return change(value, NOWHERE)


def renamed(value: Any, rename: Callable[[Any], Any]) -> Any:
    if isinstance(value, Net):
        return network(map(rename, value.nodes.values()), rename(value.in_flight))
    return changed(value, lambda part, end: rename(part))


def visited(value: Any, p: Any, b: Any, waiting: tuple[Any, ...]) -> Any:
    """Return a property's argument with publisher p at broker b, and `waiting` in flight."""

    def visit(node: Any, end: End) -> Any:
        if isinstance(node, Broker):
            return replace(node, publishers=(p,) if node.me == b else ())
        return replace(node, broker=b, attached=True) if isinstance(node, Publisher) else node

    value = changed(value, visit)
    if isinstance(value, Net):
        return network(value.nodes.values(), (*value.in_flight, *waiting))
    return value


def network(nodes: Any, in_flight: Sequence[Any]) -> Net:
    channels = [((u, v), (m,)) for u, v, m in in_flight]  # `make_net` sorts these stably
    return make_net({node.me: node for node in nodes}, channels)
