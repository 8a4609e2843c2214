"""States as rows of numbers: each pure function is asked once for each distinct combination of what
it sees.

The values of all slots are numbered as they are met.  It is plain Python and loads nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from operator import itemgetter
from typing import Any, NamedTuple

from roamcheck.model.interface import (
    Disabled,
    Footprint,
    Model,
    Slot,
    SlotItem,
    State,
    Value,
    evaluate_step,
)
from roamcheck.spec.identity import ExactTuple, identity

Row = tuple[Any, ...]  # by slot, the number of its value
NO_WORD = 0  # the number of the word that a step takes which takes none


class Reaction(NamedTuple):
    """What a step does where it sees the same."""

    changes: tuple[tuple[Slot, int], ...]  # slots, and their new values
    # slots and words, and what becomes of each value by these words
    appends: tuple[tuple[Slot, tuple[SlotItem, ...], dict[int, int]], ...]


@dataclass(frozen=True, slots=True)
class Move:
    """A step with one of its footprints."""

    footprint: Footprint
    takes: Slot | None
    seen: Callable[[Row], Any]  # what it reads
    # by the word that it takes, and by what it reads; None: disabled
    reactions: dict[tuple[int, Any], Reaction | None] = field(default_factory=dict)


class Known(NamedTuple):
    """What is known of a step."""

    number: int
    waits: frozenset[Slot] | None  # for silence, but in these slots
    purse: Slot | None  # where it claims something
    claimed: dict[int, int | None]  # what is left there; None: not enough
    selector: Slot | None  # what selects its footprint
    chosen: dict[int, Move | None]  # and how it moves then
    always: Move | None  # how it moves if nothing does


@dataclass(frozen=True, slots=True)
class Question:
    """A function of some slots, and what it has answered."""

    reads: tuple[Slot, ...]
    ask: Callable[[tuple[Value, ...]], Any]
    seen: Callable[[Row], Any]
    answers: dict[Any, Any] = field(default_factory=dict)


def seen(slots: tuple[Slot, ...]) -> Callable[[Row], Any]:
    """What a row has in some slots."""
    return itemgetter(*slots) if slots else lambda row: None


def to_move(footprint: Footprint) -> Move:
    """Nothing is known of it yet."""
    return Move(footprint, footprint.takes, seen(footprint.reads))


def question(reads: tuple[Slot, ...], ask: Callable[[tuple[Value, ...]], Any]) -> Question:
    """Nothing has been answered yet."""
    return Question(reads, ask, seen(reads))


class Rows:
    """What is known of a model's values and steps."""

    def __init__(self, model: Model) -> None:
        self.model = model
        self.values: list[Value] = []
        self.numbers: list[dict[str, int]] = [{} for _ in model.layout.slots]  # by identity
        self.is_busy: list[bool] = []  # by value
        self.words: dict[str, int] = {}
        # by value of a channel: its first word, and what is left without it
        self.channels: dict[int, tuple[int, int] | None] = {}
        # what becomes of each value by words that are appended
        self.longer: dict[tuple[Slot, str], dict[int, int]] = {}
        self.evaluated = [0] * len(model.steps)
        narrower = model.hints.dynamic_footprints
        chosen = [narrower.get((step.action, step.arguments)) for step in model.steps]
        self.steps = [
            Known(
                number,
                frozenset({step.serves} - {None}) if step.only_when_quiescent else None,  # type: ignore[arg-type]
                None if step.cost is None else step.cost[0],
                {},
                None if of is None else of[0],
                {},
                to_move(step.footprint) if of is None else None,
            )
            for number, (step, of) in enumerate(zip(model.steps, chosen, strict=True))
        ]
        self.over = question(model.budget, model.spent)
        self.firing = 0  # the step that is asked

    def known_as(self, state: State) -> Row:
        """Its row."""
        return tuple([self.number_of(slot, value) for slot, value in enumerate(state)])

    def state(self, row: Row) -> State:
        """The state that a row stands for."""
        return ExactTuple([self.values[number] for number in row])

    def number_of(self, slot: Slot, value: Value) -> int:
        """The number of a slot's value; no other slot has a value of that number."""
        key = identity(value)
        found = self.numbers[slot].get(key)
        if found is None:
            self.met(slot, value)
            found = self.numbers[slot][key] = len(self.values)
            self.values.append(value)
        return found

    def met(self, slot: Slot, value: Value) -> None:
        """A value is new."""
        self.is_busy.append(self.model.declares_quiescence and not self.model.idle(slot, value))

    def is_quiescent(self, row: Row) -> bool:
        """No slot is busy."""
        return not any(map(self.is_busy.__getitem__, row))

    def busy_in(self, row: Row) -> frozenset[Slot]:
        """The slots that are not idle."""
        return frozenset(slot for slot, value in enumerate(row) if self.is_busy[value])

    def answer(self, question: Question, row: Row) -> Any:
        """What a function says of a state."""
        key = question.seen(row)
        if key not in question.answers:
            values = tuple([self.values[row[slot]] for slot in question.reads])
            question.answers[key] = question.ask(values)
        return question.answers[key]

    # ---- steps -----------------------------------------------------------------------------------

    def onward(self, row: Row, quiescent: bool) -> Iterator[tuple[int, Row]]:
        """Each step that is enabled, and where it leads.  Raises what a step raises."""
        channels = self.channels
        for number, waits, purse, claimed, selector, chosen, move in self.steps:
            if waits is not None and not quiescent and not self.busy_in(row) <= waits:
                continue
            self.firing = number
            if purse is not None:
                value = row[purse]
                left = claimed[value] if value in claimed else self.claim(number, row, claimed)
                if left is None:
                    continue
            if selector is not None:
                value = row[selector]
                move = chosen[value] if value in chosen else self.select(number, chosen, value)
            if move is None:
                continue
            takes, seen, reactions = move.takes, move.seen, move.reactions
            word = rest = NO_WORD
            if takes is not None:
                channel = row[takes]
                taken = channels[channel] if channel in channels else self.take(takes, channel)
                if taken is None:
                    continue
                word, rest = taken
            key = word, seen(row)
            reaction = reactions[key] if key in reactions else self.react(number, move, row, key)
            if reaction is None:
                continue
            after = list(row)
            if purse is not None:
                after[purse] = left
            if takes is not None:
                after[takes] = rest
            for slot, value in reaction.changes:
                after[slot] = value
            for slot, words, longer in reaction.appends:
                value = after[slot]
                after[slot] = (
                    longer[value] if value in longer else self.append(slot, words, longer, value)
                )
            yield number, tuple(after)

    def claim(self, number: int, row: Row, claimed: dict[int, int | None]) -> int | None:
        """What is left of what a step claims; None where that is not enough."""
        claims = self.model.steps[number].cost
        assert claims is not None
        slot, claim = claims
        left = claim(self.values[row[slot]])
        claimed[row[slot]] = None if isinstance(left, Disabled) else self.number_of(slot, left)
        return claimed[row[slot]]

    def select(self, number: int, chosen: dict[int, Move | None], value: int) -> Move | None:
        """The step with the footprint that a value selects."""
        step = self.model.steps[number]
        footprint = self.model.hints.dynamic_footprints[step.action, step.arguments][1](
            self.values[value]
        )
        chosen[value] = None if isinstance(footprint, Disabled) else to_move(footprint)
        return chosen[value]

    def take(self, slot: Slot, value: int) -> tuple[int, int] | None:
        """The first word of a channel, and what is left without it; None of an empty one."""
        channel = self.values[value]
        assert isinstance(channel, tuple)
        word = (
            self.words.setdefault(identity(channel[0]), 1 + len(self.words)) if channel else NO_WORD
        )
        self.channels[value] = (word, self.number_of(slot, channel[1:])) if channel else None
        return self.channels[value]

    def react(self, number: int, move: Move, row: Row, key: Any) -> Reaction | None:
        """Ask the step.  Raises what it raises."""
        step, footprint = self.model.steps[number], move.footprint
        self.evaluated[number] += 1
        head = None if footprint.takes is None else self.values[row[footprint.takes]][0]  # type: ignore[index]  # a channel
        values = (self.values[row[slot]] for slot in footprint.reads)
        at = evaluate_step(step, footprint, head, values)
        if isinstance(at, Disabled):
            move.reactions[key] = None
            return None
        numbers = [(slot, self.number_of(slot, value)) for slot, value in at.items()]
        changes = tuple(
            [
                (slot, number)
                for slot, number in numbers
                if number != row[slot] or slot == footprint.takes
            ]
        )
        appends = tuple(
            [
                (slot, words, self.longer.setdefault((slot, identity(words)), {}))
                for slot, words in at.sent.items()
            ]
        )
        move.reactions[key] = Reaction(changes, appends)
        return move.reactions[key]

    def append(
        self, slot: Slot, words: tuple[SlotItem, ...], longer: dict[int, int], value: int
    ) -> int:
        """The value that a slot has with some words more."""
        longer[value] = self.number_of(
            slot, self.model.layout.slots[slot].append(self.values[value], words)
        )
        return longer[value]
