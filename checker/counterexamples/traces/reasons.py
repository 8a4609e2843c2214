"""Explain why a user's property is false: which subcondition fails, and for which values.

Trace files do not store the explanation. It quotes source code, which may be edited, and a replay
requires the stored violation to match.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from functools import partial
from itertools import islice
from types import GeneratorType, ModuleType
from typing import Any, NamedTuple

from roamcheck.checker.counterexamples.wording.readable import (
    field_names,
    has_own_repr,
    readable_repr,
)
from roamcheck.checker.support.output import HandlerOutput
from roamcheck.model.interface import Model, Predicate, Property, PropertyKind, State
from roamcheck.nodes.analysis.origins import is_user_code, location
from roamcheck.nodes.values.identity import attributes
from roamcheck.nodes.violation import Violation
lazy from roamcheck.checker.counterexamples.wording.shortening import abridged
lazy from roamcheck.nodes.analysis.reasons import Named, Reason

from .spaces import ReferenceSpace
from .violations import is_same_violation
lazy from .lassos import unmet_premises

Texts = list[tuple[str, str]]  # source texts, each with the text of its value

WIDTH = 72  # of a line, after the indentation of a trace
MAX_ITEMS = 12  # the items shown of one container
MAX_FULL_ITEMS = 1_000  # the items kept of an operand, of which the final verdict shows a few
MAX_DEPTH = 4
MAX_TEXT = 300  # characters of one value


class Because(NamedTuple):
    """One reason why a property is false: a condition and its values, as text."""

    condition: str
    is_true: bool
    place: str
    subjects: Texts  # the elements and nodes for which the condition was evaluated
    operands: Texts
    full_operands: Texts  # `operands` with up to `MAX_FULL_ITEMS` items of each container
    is_singled_out: bool  # False if the condition is the whole property

    def lines(self) -> list[str]:
        """Return the reason as lines, for printing below a trace and for JSON."""
        subjects = prefixed("for", equations(self.subjects, clipped))
        operands = prefixed("with", equations(self.operands, clipped))
        return [
            *packed([f"because {self.claim}", f"at {self.place}"], " "),
            *(f"  {line}" for line in packed(subjects + operands)),
        ]

    def clause(self, limit: int) -> str:
        """Return the text that follows "because", with values cut to about `limit` characters."""

        def rank(item: str) -> int:
            """Prefer the items in which the operands differ."""
            return sum(item not in text for _, text in self.full_operands)

        shorten = partial(abridged, limit=limit, rank=rank)
        operands = prefixed("with", equations(self.full_operands, shorten))
        return ", ".join(
            [self.claim, *operands, *prefixed("for", equations(self.subjects, shorten))]
        )

    @property
    def claim(self) -> str:
        return f"{self.condition} is {'true' if self.is_true else 'false'}"


def find_reasons(
    model: Model,
    prop: Property,
    violation: Violation,
    states: Sequence[State],
    loop: int | None,
    may_be_whole: bool,
) -> list[Because]:
    """Return why the property is false at the end of an execution; [] if that is unknown.

    With `may_be_whole`, the whole condition is the reason if no single part can be blamed.
    """
    if not any(predicate.explain for predicate in prop.predicates):
        return []
    # Ignore any error: a failed explanation must not keep the counterexample from being shown.
    with suppress(Exception), HandlerOutput().diverted():
        for predicate, state in false_predicates(model, prop, violation, states, loop):
            values = tuple(state[slot] for slot in predicate.reads)
            return predicate.explain(values, describe, may_be_whole) if predicate.explain else []
    return []


def returned_message(
    model: Model, prop: Property, violation: Violation, states: Sequence[State], loop: int | None
) -> str:
    """Return the text that the property returns in place of False, if it does."""
    for predicate, state in false_predicates(model, prop, violation, states, loop):
        found = ReferenceSpace(model).evaluate(predicate, state)
        return found.conjunct if found and found.describes_failure else ""
    is_trapped = prop.traps is not None and loop is not None
    return "the network can never come to rest again" if is_trapped else ""


def false_predicates(
    model: Model, prop: Property, violation: Violation, states: Sequence[State], loop: int | None
) -> Iterator[tuple[Predicate, State]]:
    """Yield the predicates that the violation is about, each with a state in which it is false."""
    space = ReferenceSpace(model)
    start = len(states) - 1 if loop is None else loop
    if prop.kind is PropertyKind.LEADS_TO:
        yield from ((goal, states[-1]) for _, goal in unmet_premises(space, prop, states, start))
        return
    for predicate in prop.predicates:
        for state in reversed(states[start:]):
            found = space.evaluate(predicate, state)
            if found and (loop is not None or is_same_violation(found, violation)):
                yield predicate, state


def describe(reason: Reason, names: Mapping[int, str]) -> Because:
    """Return a reason in words. `names` has the names of the nodes by their addresses."""

    def texts(values: Named, max_items: int = MAX_ITEMS) -> Texts:
        data = ((name, value) for name, value in values if is_data(value))
        pairs = ((name, value_text(value, names, max_items=max_items)) for name, value in data)
        return [*dict.fromkeys((name, text) for name, text in pairs if name not in (text, "_"))]

    nodes = tuple((name, value) for name, value in reason.variables if id(value) in names)
    subjects = texts(reason.elements + nodes)
    operands = [pair for pair in texts(reason.operands) if pair not in subjects]
    place = location(reason.code, reason.line)
    full = [pair for pair in texts(reason.operands, MAX_FULL_ITEMS) if pair[0] in dict(operands)]
    return Because(
        reason.text, reason.is_true, place, subjects, operands, full, reason.is_singled_out
    )


def equations(values: Texts, shorten: Callable[[str], str]) -> list[str]:
    return [f"{name} = {shorten(text)}" for name, text in values]


def prefixed(word: str, texts: list[str]) -> list[str]:
    return [f"{word} {text}" for text in texts[:1]] + texts[1:]


def packed(texts: list[str], separator: str = ", ") -> list[str]:
    """Join the texts into lines, and break none of them."""
    lines = texts[:1]
    for text in texts[1:]:
        if len(joined := lines[-1] + separator + text) <= WIDTH - 3:
            lines[-1] = joined
        else:
            lines[-1] += separator.strip()
            lines.append(text if separator.strip() else f"  {text}")
    return lines


def clipped(text: str) -> str:
    return text if len(text) <= MAX_TEXT else f"{text[:MAX_TEXT]}…"


def is_data(value: object) -> bool:
    return not isinstance(value, type | ModuleType | GeneratorType)


def value_text(
    value: Any, names: Mapping[int, str], depth: int = 0, *, max_items: int = MAX_ITEMS
) -> str:
    """Return a value as its author would write it, with each node replaced by its name."""
    if id(value) in names:
        return names[id(value)]
    if depth > MAX_DEPTH:
        return "…"

    def text(part: object) -> str:
        # Inner containers get fewer items, or else a cyclic value would take too long.
        return value_text(part, names, depth + 1, max_items=max(MAX_ITEMS, max_items // 20))

    def listed(texts: Iterator[str]) -> str:
        first = [*islice(texts, max_items + 1)]
        return ", ".join(first if len(first) <= max_items else [*first[:-1], "…"])

    kind: Any = type(value)
    if has_own_repr(kind) and is_user_code(kind):
        return readable_repr(value)
    if isinstance(value, dict | frozendict):
        return f"{{{listed(f'{text(key)}: {text(item)}' for key, item in value.items())}}}"
    if isinstance(value, set | frozenset):
        return f"{{{listed(iter(sorted(map(text, value))))}}}" if value else "set()"
    if isinstance(value, list | deque):
        return f"[{listed(map(text, value))}]"
    if kind is tuple:
        return f"({listed(map(text, value))}{',' * (len(value) == 1)})"
    if kind.__repr__ is object.__repr__ and is_user_code(kind) and field_names(value) is None:
        fields = (f"{name}={text(item)}" for name, item in attributes(value).items())
        return f"{kind.__name__}({listed(fields)})"
    return readable_repr(value)
