"""Test whether a program behaves differently when its clock returns real floats.

In a search, a clock reading is a stand-in that hides the absolute time, so that states can repeat.
Some code silently treats a stand-in differently, such as a C serializer with a fallback for unknown
types. To catch that, the audit replays a program's inputs with both kinds of reading, and compares
the sends and the final states. This test does not rely on `programs/runtime/time/detection.py`.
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

# A function that makes a clock reading from the real number and its stand-in.
Pick = Callable[[float, float], float]


class Unrounded(float):
    """A clock reading that differs from a float only in its class."""

    __slots__ = ()


def entries_of(history: InputLog | None) -> Iterator[InputLog]:
    """Yield the inputs, from the latest backwards."""
    while history is not None:
        yield history
        history = history.earlier


def unpacked(send: Any) -> Any:
    """Return a sent message in a form that can be compared across the two kinds of reading.

    Only a `Note`, a message to a monitor, may hold a clock reading. Its payload, `word`, is
    unpacked, because it may have been serialized with one kind of reading but not the other.
    """
    return (send.to, unpack(send.word)) if isinstance(send, Note) else send


def behaviour(definition: NodeDefinition, history: InputLog, number: Pick | None) -> list[Any]:
    """Replay `history` on a new program. Return its sends in each step, then its final state.

    `number` makes the clock readings. With None, they are the search's stand-ins. If the program
    raises, the name of the exception's class replaces the final state.
    """
    # A `Precision` configures the clock, and records what steps need. This run gets its own with
    # the same settings, so that it leaves no mark on the search.
    precision = Precision(precision_of(definition).surroundings, precision_of(definition).limits)
    precision.tick = precision_of(definition).tick
    precision.number = number
    entries = [*entries_of(history)][-2::-1]  # without `__init__`
    # Each nondeterministic choice must take the same option as in the recorded run.
    choices = (index for entry in entries for index in entry.choices)
    seen: list[Any] = []
    try:
        live = LiveNode(definition._replace(precision=precision), uses_stubs=True)
        for entry in entries:
            effects = live.handle(entry.call, lambda _: next(choices))
            # None means that the input was deferred.
            sends = [] if effects is None else effects.sends
            # Leave out timer resets, which also depend on the readings that the clock handed out.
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
    """Return whether a program, given these inputs, behaves differently with real floats.

    Two other causes of a difference are ruled out. The program may vary even between two runs with
    floats. Or it may react to the values of the readings, rather than to their class.
    """

    def run(number: Pick | None) -> list[Any]:
        return behaviour(definition, history, number)

    def differ(left: list[Any], right: list[Any]) -> bool:
        """Compare two behaviours part by part, tasks included. A stand-in equals its number."""
        # Ignore the clock, since it records which readings it has handed out.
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
    # If even two runs with floats differ, as when the program depends on object addresses, the
    # stand-ins cannot be blamed.
    if not differ(searched, real) or differ(real, run(plain)):
        return False
    # The values of stand-ins differ too: they are rounded, and break ties on purpose. So repeat
    # both runs with the same values as before, and change only their class.
    return differ(searched, run(lambda _, stand_in: stand_in)) or differ(real, run(unrounded))
