"""Run a program's inputs again with real floats as clock readings, and compare what it does.

In a search, the clock returns stand-ins. This catches code that treats one differently without any
sign of it, such as a serializer in C with a fallback. It does not rely on `detection.py`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

from roamcheck.checker.core.live.structure import Comparison
from roamcheck.model.classes.calls import NodeDefinition
from roamcheck.model.classes.live import InputLog, LiveNode
from roamcheck.nodes.sends import Note, ResetTimer
from roamcheck.nodes.snapshot import unpack
from roamcheck.programs.runtime.precision import Precision, precision_of
from roamcheck.programs.runtime.time.stand_ins import ClockReading, bare, is_number
from roamcheck.programs.sealing import shape_unless_sealed

from .structure import program_shape

Pick = Callable[[float, float], float]  # makes a reading, given the real number and its stand-in


class Unrounded(float):
    """Differs from a float in nothing but its class."""

    __slots__ = ()


def entries_of(history: InputLog | None) -> Iterator[InputLog]:
    """Yield the inputs, from the latest backwards."""
    while history is not None:
        yield history
        history = history.earlier


def unpacked(send: Any) -> Any:
    """Return a send in a form that is the same with stand-ins and with floats.

    Only a note may hold a reading. Whether its word is serialized depends on the reading's class.

    A note is a message to a monitor, and its `word` is the value that it carries.
    """
    return (send.to, unpack(send.word)) if isinstance(send, Note) else send


def behaviour(definition: NodeDefinition, history: InputLog, number: Pick | None) -> list[Any]:
    """Give a new program these inputs. Return what it sends in each step, and its final state.

    `number` makes the readings; None gives those of the search. If the program raises, the
    exception's class takes the place of its state.
    """
    # A `Precision` configures the clock, and records what steps need. This run gets its own with
    # the same settings, so that it leaves no mark on the search.
    precision = Precision(precision_of(definition).surroundings, precision_of(definition).limits)
    precision.tick = precision_of(definition).tick
    precision.number = number
    entries = [*entries_of(history)][-2::-1]  # without `__init__`
    # Each choice must fall as it did the first time.
    choices = (index for entry in entries for index in entry.script)
    seen: list[Any] = []
    try:
        live = LiveNode(definition._replace(precision=precision), uses_stubs=True)
        for entry in entries:
            effects = live.handle(entry.call, lambda _: next(choices))
            # None means that the input was deferred.
            sends = [] if effects is None else effects.sends
            # The node's own timer also depends on which readings its clock has handed out.
            seen.append([unpacked(send) for send in sends if not isinstance(send, ResetTimer)])
    except Exception as error:
        return [*seen, type(error).__name__]
    program: Any = live.node
    # The comparison skips the clock, so the deadlines of its timers are listed apart.
    return [*seen, program, [timer.deadline for timer in program._loop.clock.timers.pending]]


def are_same_number(left: Any, right: Any) -> bool:
    """Return whether two values, which may be stand-ins, are numbers within a microsecond.

    A stand-in is a `ClockReading`, or a subclass of float or int that `bare` unwraps. The test uses
    `type`, which a stand-in cannot disguise. The tolerance allows for the rounding of readings.
    """
    left, right = (
        v.number() if issubclass(type(v), ClockReading) else bare(v) for v in (left, right)
    )
    is_numeric = is_number(left) and is_number(right)
    return is_numeric and math.isclose(left, right, rel_tol=0, abs_tol=1e-6)


def tells_readings_apart(definition: NodeDefinition, history: InputLog) -> bool:
    """Return whether a program, given these inputs, does something else with real floats.

    A difference counts only if two runs with floats agree with each other, and if the class of the
    readings causes it. So the search's readings are compared with stand-ins that are real numbers,
    and plain floats with a subclass that adds nothing.
    """

    def run(number: Pick | None) -> list[Any]:
        return behaviour(definition, history, number)

    def differ(left: list[Any], right: list[Any]) -> bool:
        """Compare two behaviours part by part, tasks included. A stand-in equals its number."""
        # A clock also records the readings that it has handed out.
        ignore = {*definition.kind.ignore, "clock"}
        shapes = partial(shape_unless_sealed, program_shape, definition.references.sealed)
        comparison = Comparison(ignore, shapes=shapes, are_alike=are_same_number)
        return comparison.difference("", left, right) is not None

    def plain(number: float, _: float) -> float:
        return number

    def unrounded(number: float, _: float) -> float:
        return Unrounded(number) if type(number) is float else number

    searched = run(None)
    real = run(plain)
    if not differ(searched, real) or differ(real, run(plain)):  # the latter depends on addresses
        return False
    # Readings are rounded and break ties on purpose. So change the class alone, in both settings.
    return differ(searched, run(lambda _, stand_in: stand_in)) or differ(real, run(unrounded))
