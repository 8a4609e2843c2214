"""Test that a handler uses only the order of sequence numbers, and the distances of frames."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from itertools import cycle
from typing import Any, get_args

from roamcheck.model.interface import State
from roamcheck.model.pubsub.world import World
from roamcheck.nodes.analysis.origins import is_roamcheck
from roamcheck.spec.declared import Use
from roamcheck.spec.pubsub import party
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.state import Subscriber

from .calls import Call, DoubtedPremise, React, Reaction
from .form import subscriber_at, with_all_lines
from .lookups import colliding_hashes, values_at_hand
from .numbers import NOWHERE, End, Owner, declarations, renumbered
from .opaque import FrameNumber, Misuse, Rank, Usage

LINK_OPENS = ("opened", "link_up")


class NumberTest:
    """Repeats a call with opaque numbers, and expects the recorded reaction with opaque numbers.

    That comparison also catches a number that has been copied to an undeclared field, or made up:
    there, an opaque number meets an integer.
    """

    noun: str

    def __init__(self, world: World, react: React) -> None:
        self.react = react
        self.world = world
        self.usage = Usage()
        self.numbers: dict[tuple[Owner, int], Any] = {}  # shared, so most comparisons end early
        self.known: dict[tuple[int, End], Any] = {}  # by the address of a value in `kept`
        self.kept: list[Any] = []

    def opaque(self, owner: Owner, n: int) -> Any:
        raise NotImplementedError

    def completed(self, own: Any) -> Any:
        return own

    def hide(self, owner: Owner, n: int) -> Any:
        if (owner, n) not in self.numbers:
            self.numbers[owner, n] = self.opaque(owner, n)
        return self.numbers[owner, n]

    def hidden(self, value: Any, end: End = NOWHERE) -> Any:
        key = id(value), end
        if key not in self.known:
            self.kept.append(value)
            subscriber = subscriber_at(self.world, end)
            self.known[key] = renumbered(self.completed(value), self.hide, subscriber, end)
        return self.known[key]

    def try_lookups(self, run: Callable[[], object]) -> DoubtedPremise | None:
        """Repeat a call with the hash of each constant, so that a table that has it compares it."""
        usage = self.usage
        if not usage.has_hashed:
            return None
        before = usage.misuse, usage.highest_made
        values = values_at_hand(run)
        usage.misuse, usage.highest_made = before  # that evaluates more than the call does
        try:
            for hashes in colliding_hashes(values):
                if usage.misuse is None:
                    usage.hashes = cycle(hashes)
                    run()
        finally:
            usage.hashes = None
        return None if usage.misuse is None else DoubtedPremise(usage.misuse)

    def __call__(self, call: Call, expected: Reaction) -> str | None:
        own, event, arguments = call
        usage = self.usage
        usage.misuse = None
        usage.has_hashed = False
        if event in ("receive", "returned") and (peer := arguments[0]) is not None:
            end = (peer, own.me) if event == "receive" else (own.me, peer)
            arguments = peer, self.hidden(arguments[1], end)
        call = Call(self.hidden(own), event, arguments)
        actual = self.react(call)
        if usage.misuse is not None:
            return usage.misuse
        sends = tuple([(to, self.hidden(message, (own.me, to))) for to, message in expected.sends])
        try:
            if self.completed(actual.own) == self.hidden(expected.own) and actual.sends == sends:
                return self.try_lookups(partial(self.react, call))
            problem = f"depends on the value of a {self.noun}"
        except Misuse:
            problem = (
                f"makes up a {self.noun}, or copies one to a field that is not declared as one"
            )
        place = next(undeclared_places((actual.own, *(m for _, m in actual.sends))), None)
        if place is not None:
            return f"copies a sequence number to {place}; declare that as roamcheck.SequenceNumber"
        return problem


def undeclared_places(value: Any, place: str | None = None) -> Iterator[str]:
    """Yield the user's fields that hold a sequence number under test, but declare none."""
    kind: Any = type(value)
    if kind is Rank and place is not None:
        yield place
    elif kind in (tuple, frozenset):
        for item in value:
            yield from undeclared_places(item, place)
    else:
        for name, hint in declarations(kind).items():
            is_settled = has_sequence_number(hint) or is_roamcheck(kind)
            inner = None if is_settled else f"{kind.__name__}.{name}"
            yield from undeclared_places(getattr(value, name), inner)


def has_sequence_number(hint: Any) -> bool:
    return hint is Use.SEQUENCE_NUMBER or any(map(has_sequence_number, get_args(hint)))


class RankTest(NumberTest):
    noun = Rank.noun

    def opaque(self, owner: Owner, n: int) -> Any:
        return Rank(self.usage, owner, n) if owner in self.world.subscriber else n

    def __call__(self, call: Call, expected: Reaction) -> str | None:
        own = call.own
        usage = self.usage
        usage.latest = {own.me: own.sent} if isinstance(own, Subscriber) else {}
        usage.highest_made = 0
        problem = super().__call__(call, expected)
        if type(problem) is str or not usage.latest or expected.own is None:
            return problem
        # The number after the latest must be higher than all others, whatever their gaps.
        if expected.own.sent < max(own.sent, usage.highest_made):
            return "leaves its counter below its highest sequence number"
        return problem


def early_number(world: World, starts: Iterable[State]) -> str | None:
    """Say if a first state has a sequence number that its subscriber has yet to reach.

    The gap below that number would be closed, and the subscriber would reach it too soon.
    """
    numbers: list[tuple[Owner, int]] = []

    def note(owner: Owner, n: int) -> int:
        numbers.append((owner, n))
        return n

    for state in starts:
        nodes: dict[Any, Any] = {name: state[world.slot[name]] for name in world.nodes}
        for name, node in nodes.items():
            numbers.clear()
            renumbered(node, note)
            if any(s in world.subscriber and n > max(1, nodes[s].sent) for s, n in numbers):
                return f"{name} starts with a sequence number that no subscriber has sent"
    return None


class FrameTest(NumberTest):
    noun = FrameNumber.noun

    def opaque(self, owner: Owner, n: int) -> Any:
        return n if type(owner) is str else FrameNumber(self.usage, owner, n)

    def completed(self, own: Any) -> Any:
        return with_all_lines(own) if isinstance(own, ArrowBroker) else own

    def __call__(self, call: Call, expected: Reaction) -> str | None:
        own, event, arguments = call
        links = party(own, self.world.family).links
        self.usage.new_links = ()
        if event in LINK_OPENS:
            links |= {arguments[0]}
            self.usage.new_links = (own.me, arguments[0]), (arguments[0], own.me)
        elif event == "link_down":
            links -= {arguments[0]}
        elif event == "restart":
            links = frozenset()
        # The model lets a link come up only after both ends have dropped its old numbers.
        if expected.own is not None and party(expected.own, self.world.family).links != links:
            return "changes its own links"
        return super().__call__(call, expected)
