"""Tell what grows in a `Program`, most of whose state is in its tasks and its libraries.

Paths from the node would lead through the insides of asyncio, and change from round to round. So
each number and length is added to a total for its place in the code: an attribute of a class, or a
variable of a function.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Iterator, Sequence
from logging import Logger
from types import AsyncGeneratorType, CoroutineType
from typing import Any, NamedTuple

from roamcheck.checker.core.diagnosis.growth import (
    GrownPart,
    RuntimeDiagnosis,
    is_rising,
    per_round,
)
from roamcheck.checker.core.live.structure import SINGLETONS, parts_of
from roamcheck.programs.runtime.clock import Clock
from roamcheck.programs.runtime.clock_readings import ClockReading

from .structure import program_shape

MAX_OBJECTS = 50_000
INNER_PACKAGES = (
    "asyncio",
    "_asyncio",
    "builtins",
    "selectors",
    "roamcheck.nodes",
    "roamcheck.programs",
)
HISTORY_ADVICE = (
    "It is compared by history while it holds a {kind}, whose state cannot be read, so no cycle"
    " closes. Make the program end, stop long timers with `horizon`, or use the library without"
    " its C extension."
)
CLOCK_ADVICE = (
    "The program has turned a clock reading into a plain number, so the absolute time is part of"
    " its state. Compute with differences of readings, or stop long timers with `horizon`."
)
VALUE_ADVICE = (
    "Make the program end, or stop long timers with `horizon`. If nothing depends on the value,"
    " remove it{ignoring}."
)


class Place(NamedTuple):
    """Where a program keeps a value. One that sorts earlier explains growth better."""

    is_inner: bool  # in asyncio or the virtual kernel, where growth is an effect, not a cause
    name: str
    attribute: str = ""


TASKS = Place(False, "number of tasks in {}")
CLOCK = Place(False, "clock of {}")


class ProgramDiagnosis(RuntimeDiagnosis):
    timer_advice = ("set patient = True in its program",)

    def grown(self, name: str, snapshots: Sequence[Any], rounds: int) -> GrownPart | None:
        return grown_in_program(name, snapshots, rounds)

    def may_overlap(self, snapshot: Any) -> bool:
        return bool(snapshot.restore().overlaps)


def grown_in_program(node: str, snapshots: Sequence[Any], rounds: int) -> GrownPart | None:
    """Return what grew over three states of a program, which are `rounds` apart."""
    samples = [totals(snapshot.restore()) for snapshot in snapshots]
    histories = {place: [sample[place] for sample in samples] for place in samples[-1]}
    rising = [place for place, history in histories.items() if is_rising(history)]
    if rising:
        place = min(rising)
        step = per_round(histories[place], rounds)
        adds = None if step is None or place is CLOCK else f"{step:,g}"
        return GrownPart(place.name.format(node), adds, advice=advice_on(place))
    kinds = [snapshot.variants[0].unreadable for snapshot in snapshots]
    if all(kinds):
        advice = HISTORY_ADVICE.format(kind=kinds[-1].replace(":", "."))
        return GrownPart(f"history of inputs of {node}", advice=advice)
    return None


def advice_on(place: Place) -> str:
    if place is CLOCK:
        return CLOCK_ADVICE
    if place is TASKS:
        return "Let the tasks end, or limit how many are created."
    may_ignore = place.attribute and not place.is_inner
    ignoring = f" or add {place.attribute!r} to `ignore`" if may_ignore else ""
    return VALUE_ADVICE.format(ignoring=ignoring)


def totals(program: Any) -> Counter[Place]:
    """Return the sum of the numbers and lengths at each place."""
    sums: Counter[Place] = Counter()
    queue = [(TASKS, program)]  # the root's place gets nothing
    seen: set[int] = set()
    for place, value in queue:  # the queue grows during the loop
        if type(value) in (int, float):
            sums[place] += abs(value)
        elif type(value) in (str, bytes, bytearray):
            sums[place] += len(value)
        elif id(value) not in seen and len(seen) < MAX_OBJECTS and not is_leaf(value):
            seen.add(id(value))
            if isinstance(value, asyncio.Task):
                sums[TASKS] += not value.done()
            items = items_of(value)
            if items:
                sums[place] += len(items)
            queue += [(place, item) for item in items]
            queue += placed_parts(value, place, program)
    return sums


def is_leaf(value: object) -> bool:
    return value is None or isinstance(value, (*SINGLETONS, Logger, ClockReading))


def items_of(value: Any) -> list[Any]:
    """Return the items of a container; of a dict, only the values, since keys are only names."""
    base = program_shape(type(value)).container
    if base is None:
        return []
    return [*(base.values(value) if issubclass(base, dict) else base.__iter__(value))]


def placed_parts(value: Any, outer: Place, program: Any) -> Iterator[tuple[Place, Any]]:
    """Yield an object's attributes or variables. `outer` is the place of the object itself."""
    parts = parts_of(value, program_shape(type(value)))
    noun = "attribute"
    owner = f"{type(value).__name__} in {{}}"
    module = str(type(value).__module__)
    if value is program:
        owner = "{}"
    elif isinstance(value, CoroutineType | AsyncGeneratorType) and parts:
        frame: Any = value.cr_frame if isinstance(value, CoroutineType) else value.ag_frame
        noun = "variable"
        owner = f"{frame.f_code.co_name}() in {{}}"
        module = frame.f_globals.get("__name__", "")
    for name, part in parts.items():
        if isinstance(value, Clock):
            yield CLOCK, part
        elif name == "cell_contents":
            yield Place(False, "variable of a closure in {}"), part
        elif not name.isidentifier():  # such as what a coroutine awaits
            if type(part) is not int:  # that is a position in the code
                yield outer, part
        elif name not in type(program).ignore:
            attribute = name if noun == "attribute" else ""
            is_inner = module.startswith(INNER_PACKAGES)
            yield Place(is_inner, f"{noun} {name} of {owner}", attribute), part
