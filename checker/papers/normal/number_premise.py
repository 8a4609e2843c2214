"""Test that a handler uses only the order of sequence numbers, and the distances of frames.

Both are counters at a fixed resolution. Ranks have the gap 1 and the floor 1, so each one above 1
is on a level of its own. The frames of a link share one level, and have no floor. No step moves
either into an open gap, so each state has one normal form, and the search can run on plain ints.
Each of its calls is then repeated with Numbers, which must not ask for a finer resolution.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from functools import partial
from typing import Any, get_args

from roamcheck.model.interface import State
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.nodes.analysis.origins import is_roamcheck
from roamcheck.nodes.counters.ledger import Ledger, Resolution, Watched
from roamcheck.nodes.counters.number import Number, number_at
from roamcheck.nodes.counters.rewriting import Rewriter, holds_number, parts_of
from roamcheck.nodes.counting import COUNTING
from roamcheck.nodes.values.identity import SET, identity
from roamcheck.spec.declared import Use
from roamcheck.spec.pubsub import party
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.state import Subscriber

from .calls import LocalCall, PremiseWarning, React, Reaction
from .form import subscriber_at, with_all_lines
from .numbers import NOWHERE, Change, End, Owner, declarations, renumbered

LINK_OPENS = ("opened", "link_up")


class FixedLedger(Ledger):
    """Refuses whatever needs a finer resolution."""

    def __init__(self, has: Resolution) -> None:
        super().__init__(has)
        self.families.add("")  # or else no code is inspected
        self.wanted: set[Watched] = set()
        self.is_in_hash = False  # whether a function that names `hash` was refused

    def attempt(self, run: Callable[[], Any]) -> Any:
        self.refused.clear()
        self.wanted.discard(Watched.TABLES)  # types are asked for only once, for all the code
        outer = COUNTING.set(self)
        try:
            return self.run(run)
        finally:
            COUNTING.reset(outer)

    def new_number(self, family: str, start: int) -> Any:
        return start

    def place(self) -> str:
        return ""  # the problem names the call

    def refuse(self, what: str, place: str = "") -> None:
        super().refuse(what)
        self.is_in_hash |= any({"hash", "__hash__"} & {*f.f_code.co_names} for f in self.callers())

    def need_watch(self, watched: Watched = Watched.TABLES) -> None:
        self.wanted.add(watched)

    def need_floor(self, floor: int, constant: object = 0) -> None:
        self.refuse(f"compares {constant} with a counter")

    def need_gap(self, more: int, place: str = "") -> None:
        self.refuse("computes with a counter")

    def need_modulus(self, divisor: int) -> None:
        self.refuse("computes with a counter")


class NumberTest:
    """Repeats a call with Numbers, and expects the recorded reaction with Numbers.

    That comparison also catches a number that has been copied to an undeclared field, or made up:
    there, a Number meets an int.
    """

    noun: str
    floor: int | None

    def __init__(self, layout: ScenarioLayout, react: React) -> None:
        self.react = react
        self.layout = layout
        self.ledger = FixedLedger(Resolution(floor=self.floor))
        self.watching = FixedLedger(Resolution(floor=self.floor, watched=Watched.TABLES))
        self.context: tuple[Any, ...] = ()  # what `hide` must know of the current call
        self.known: dict[object, Any] = {}  # by the address of a value in `kept`
        self.kept: list[Any] = []
        self.has_sets = False  # of Numbers, which answer `in` without hashing them again

    def hide(self, owner: Owner, n: int) -> Any:
        raise NotImplementedError

    def completed(self, own: Any) -> Any:
        return own

    def changed(self, change: Change, value: Any, end: End) -> Any:
        return renumbered(value, change, subscriber_at(self.layout, end), end)

    def hidden(self, value: Any, end: End = NOWHERE) -> Any:
        key = id(value), end, self.context
        if key not in self.known:
            self.kept.append(value)
            if COUNTING.value is not None:
                # A variant's counters have taken one path for all their values, so the least do.
                value = Rewriter(int).rewrite(value)
            hidden = self.known[key] = self.changed(self.hide, self.completed(value), end)
            if self.layout.is_variant and SET in identity(value) and not self.has_sets:
                sets = [part for part in parts_of(hidden) if type(part) is frozenset]
                self.has_sets = holds_number(sets)
        return self.known[key]

    def refusal(self, ledger: Ledger) -> str | None:
        for text in ledger.refused:
            return text.strip().replace("counter", self.noun).replace("family (`of`)", "number")
        return None

    def unasked_use(self, run: Callable[[], object]) -> str | None:
        """Repeat the latest call under a watch, if it may have used a table or `type`."""
        if not (self.ledger.wanted or self.has_sets) or not self.layout.is_variant:
            return None
        self.watching.attempt(run)
        problem = self.refusal(self.watching)
        if problem is None or self.has_sets or self.watching.is_in_hash:  # no release passed those
            return problem
        return PremiseWarning(problem)

    def __call__(self, call: LocalCall, expected: Reaction) -> str | None:
        own, event, arguments = call
        if event in ("receive", "returned") and (peer := arguments[0]) is not None:
            end = (peer, own.me) if event == "receive" else (own.me, peer)
            arguments = peer, self.hidden(arguments[1], end)
        run = partial(self.react, LocalCall(self.hidden(own), event, arguments))
        actual = self.ledger.attempt(run)
        if self.ledger.refused:
            return self.refusal(self.ledger)
        sends = tuple([(to, self.hidden(message, (own.me, to))) for to, message in expected.sends])
        if self.completed(actual.own) == self.hidden(expected.own) and actual.sends == sends:
            return self.unasked_use(run)
        place = next(undeclared_places((actual.own, *(m for _, m in actual.sends))), None)
        if place is not None and isinstance(self, RankTest):
            return f"copies a sequence number to {place}; declare that as roamcheck.SequenceNumber"
        return str(
            self.unasked_use(run)
            or f"makes up a {self.noun}, or copies one to a field that is not declared as one"
        )


def undeclared_places(value: Any, place: str | None = None) -> Iterator[str]:
    """Yield the user's fields that hold a sequence number under test, but declare none."""
    kind: Any = type(value)
    if kind is Number and place is not None:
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
    """In a subscriber's call, `context` has its name and its latest number."""

    noun = "sequence number"
    floor = 1

    def hide(self, owner: Owner, n: int) -> Any:
        # What a subscriber adds to its latest number stays on that level.
        base = min(n, self.context[1]) if owner in self.context[:1] else n
        if base <= 1 or owner not in self.layout.subscriber:
            return n
        return number_at((str(owner), base - 1, n))

    def __call__(self, call: LocalCall, expected: Reaction) -> str | None:
        own = call.own
        self.context = (own.me, own.sent) if isinstance(own, Subscriber) else ()
        problem = super().__call__(call, expected)
        if type(problem) is str or not self.context or expected.own is None:
            return problem
        # The number after the latest must be higher than all others, whatever their gaps.
        made = [n for s, n in declared_numbers((*expected,), own.me) if s == own.me and n > 1]
        if expected.own.sent < max([own.sent, *made]):
            return "leaves its counter below its highest sequence number"
        return problem


def declared_numbers(value: Any, subscriber: str = "") -> list[tuple[Owner, int]]:
    numbers = []

    def note(owner: Owner, n: int) -> int:
        numbers.append((owner, n))
        return n

    renumbered(value, note, subscriber)
    return numbers


def early_number(layout: ScenarioLayout, starts: Iterable[State]) -> str | None:
    """Say if a first state has a sequence number that its subscriber has yet to reach.

    The gap below that number would be closed, and the subscriber would reach it too soon.
    """
    for state in starts:
        nodes: dict[Any, Any] = {name: state[layout.slot[name]] for name in layout.nodes}
        for name, node in nodes.items():
            numbers = declared_numbers(node)
            if any(s in layout.subscriber and n > max(1, nodes[s].sent) for s, n in numbers):
                return f"{name} starts with a sequence number that no subscriber has sent"
    return None


class FrameTest(NumberTest):
    """`context` has the links that a call opens, whose numbers start from the constant 1."""

    noun = "frame number"
    floor = None

    def hide(self, owner: Owner, n: int) -> Any:
        return n if type(owner) is str or owner in self.context else number_at((str(owner), 1, n))

    def completed(self, own: Any) -> Any:
        return with_all_lines(own) if isinstance(own, ArrowBroker) else own

    def __call__(self, call: LocalCall, expected: Reaction) -> str | None:
        own, event, arguments = call
        links = party(own, self.layout.family).links
        self.context = ()
        if event in LINK_OPENS:
            links |= {arguments[0]}
            self.context = (own.me, arguments[0]), (arguments[0], own.me)
        elif event == "link_down":
            links -= {arguments[0]}
        elif event == "restart":
            links = frozenset()
        # The model lets a link come up only after both ends have dropped its old numbers.
        if expected.own is not None and party(expected.own, self.layout.family).links != links:
            return "changes its own links"
        return super().__call__(call, expected)
