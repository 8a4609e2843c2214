"""Find what grows without bound in an asyncio program, to explain why a search does not end.

Several runs without faults are tried, each a `LongRun`. In each run, one program is the fastest:
its timers fire first. In some runs they even fire before messages arrive. Each time a timer fires,
a round ends.

Every so many rounds, the numbers and lengths in each program are summed by the place that holds
them: an attribute of a class, or a variable of a function. A sum that keeps rising is reported.
Attribute paths would not do, since in tasks and libraries they are obscure and keep changing.

An object whose state cannot be read, such as a C parser, also keeps states from repeating. A
program that holds one is compared by its history: all its inputs so far.

The advice proposes these settings of a program:

* `clock_limit` stops the clock, by making its `bounds.end` finite.
* `dormant_timers` names functions whose timers never fire.
* `patient` makes timers wait for messages in flight.
* `ignore` names attributes that states leave out.
"""

from __future__ import annotations

import asyncio
import re
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import product
from logging import Logger
from math import ceil, inf
from types import AsyncGeneratorType, CoroutineType
from typing import Any, NamedTuple, override

from roamcheck.checker.core.diagnosis.deadline import Deadline, OutOfTime
from roamcheck.checker.core.diagnosis.growth import (
    GrownPart,
    RuntimeDiagnosis,
    is_rising,
    per_iteration,
)
from roamcheck.checker.core.diagnosis.sizes import MIN_FACTOR
from roamcheck.checker.core.live.structure import SINGLETONS, parts_of
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.verdicts.diagnosis import GrowingCycle
from roamcheck.model.classes.table import LocalState, LocalStateTable
from roamcheck.model.interface import Model
from roamcheck.model.network import ALL
from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.analysis.origins import is_standard
from roamcheck.nodes.errors import HandlerError
from roamcheck.nodes.objects.freezing import freeze
from roamcheck.programs.audit.structure import program_shape
from roamcheck.programs.restoring import ProgramTable
from roamcheck.programs.runtime.discarded import COPIES
from roamcheck.programs.runtime.time.clock import Clock
from roamcheck.programs.runtime.time.readings import ABSOLUTE
from roamcheck.programs.runtime.time.stand_ins import ClockReading
from roamcheck.programs.runtime.time.timeline import SECOND
from roamcheck.programs.segments import DATA, Segment
from roamcheck.programs.wording.steps import programs_in

from .long_runs import LongRun
from .loops import dormant_line, tuple_text
from .subjects import Subjects, is_compared

MAX_OBJECTS = 50_000
# Matches a prefix such as "<model 0>." in a global's label, which means nothing to the user.
MODEL_MODULE = re.compile(r"^<[^>]*>\.")
INNER_PACKAGES = ("asyncio", "_asyncio", "builtins", "selectors", roles.NODES, roles.PROGRAMS)
# The rounds after which a run is sampled. The gaps vary, so that a counter that wraps around is
# seen to fall. The first three and the last three are evenly spaced, as `per_iteration` needs.
SAMPLED_ROUNDS = (10, 21, 32, 45, 64, 96, 128)
MIN_SAMPLES = 3  # give up a run in which nothing has risen after this many samples
CONFIRMING_SECONDS = 2  # the CPU time allowed for further samples, once growth is seen
ROUNDS_TO_ALLOW = 3  # a proposed `clock_limit` lets the slowest timer fire this often
HISTORY_ADVICE = (
    "It is compared by history while {}, whose state cannot be read, so no cycle closes."
)
MATTERING_ADVICE = (
    "A property depends on the timers of {}, so do not silence them. A clock_limit checks only the"
    " first seconds; `hunt` reaches later ones."
)
CLOCK_ADVICE = (
    "The program has turned a clock reading into a plain number, so the absolute time is"
    " part of its state."
)


class Place(NamedTuple):
    """An attribute or variable in a program's code. The likeliest cause of growth sorts first.

    "{}" in `name` stands for the node's name. `attribute` is set if `ignore` could name the place.
    """

    is_inner: bool  # in asyncio or the virtual kernel, where growth is an effect, not a cause
    name: str
    attribute: str = ""


TASKS = Place(False, "number of tasks in {}")
CLOCK = Place(False, "clock of {}")


class ProgramDiagnosis(RuntimeDiagnosis):
    @property
    @override
    def timer_advice(self) -> Sequence[str]:
        return ("set patient = True in its program",)

    @property
    @override
    def max_effort(self) -> int:
        """The most states that a trial search may count. Each step here costs milliseconds."""
        return 4_000

    @property
    @override
    def max_iterations(self) -> int:
        return 128

    @override
    def grown(self, values: Sequence[Any], iterations: int) -> list[GrownPart]:
        """Return what best explains the growth over three states of a program, if anything grew.

        From each of the `values` to the next, a cycle of steps was repeated `iterations` times.
        """
        snapshots = [value.node for value in values]
        # `restore` gives a real program. A snapshot's `variants` are states that differ only in
        # dict order, so any will do.
        samples = [totals(snapshot.restore()) for snapshot in snapshots]
        cause = cause_in(snapshots[-1].variants[0], samples, iterations)
        if cause is None:
            return []
        advice = "Make the program end, or set clock_limit or dormant_timers in it."
        return [GrownPart(cause.part, cause.adds, advice=f"{cause.reason} {advice}".lstrip())]

    @override
    def message_kind(self, message: Any) -> str:
        """Return the word for a message in a report, such as "write" in "each round adds 1 write".

        The base class gives the class name, which is `Segment` for everything that a socket sends.
        """
        if isinstance(message, Segment):
            return "write" if message.kind in DATA else message.kind
        return super().message_kind(message)

    @override
    def quick_cycle(
        self, system: NetworkSystem, deadline: Deadline, counts_queues: bool
    ) -> GrowingCycle | None:
        """Look for growth along a few long runs, which is far cheaper than searching all states.

        With `counts_queues`, a channel that fills counts as growth, unless a capacity bounds it.
        """
        # Build a separate model, since the search may still be running. A single run gains nothing
        # from merging states that differ only in dict order.
        builder = replace(system, merges_dicts=False).builder()
        counts_queues &= system.network.capacity == ALL
        nodes = [*next(iter(system.network.initial_nodes()))]

        def try_runs(model: Model) -> GrowingCycle | None:
            """Try runs with each program as the fastest, and return the first growth.

            Nodes that are not programs are skipped. Garbage collection is postponed, since
            finalizers would change the programs being measured.
            """
            # Skip the test that steps are repeatable, which replays the whole history. The search
            # makes that test anyway.
            assert builder.class_nodes is not None
            builder.class_nodes.table.should_repeat = lambda: False
            # Do not try overlaps (inputs that arrive while a program is busy). A run never takes an
            # overlap, and trying one would also replay the history.
            assert builder.lowering is not None
            merger = builder.lowering.merger
            assert isinstance(merger.table, ProgramTable)
            merger.run_handler = merger.table.react_without_overlaps
            subjects = Subjects(system.network, model)
            for timers_first, fastest in product((False, True), nodes):
                # A handler's exception ends only this run. The search will report it.
                with COPIES.uncollected(), suppress(HandlerError):
                    run = LongRun(model, fastest, timers_first, subjects)
                    if fastest in run.slots and (
                        found := growing_cycle(run, deadline, counts_queues)
                    ):
                        return found
            return None

        # This builds the model, and calls again if a step asks for a more detailed one.
        return builder.with_model(try_runs)

    @override
    def size_advice(self, model: Model) -> tuple[str, ...]:
        """Return advice on what multiplies states: unreadable objects, and inputs to busy nodes."""
        # All programs share one table, which still holds the states explored so far.
        snapshots: list[Any] = [*programs_in(model, model.initial_states[0]).values()]
        lines = [*history_advice(snapshots[0].merger.table)] if snapshots else []
        if names := overlapping_nodes(model):
            advice = "set overlaps = 0 in each program that is not under test"
            lines.append(f"The overlaps of {', '.join(names)} multiply the states: {advice}.")
        return tuple(lines)


def history_advice(table: LocalStateTable) -> Iterator[str]:
    """Yield advice for each program class whose states an unreadable object multiplies.

    The evidence is that many of the states found so far differ only in their history of inputs.
    """
    by_class: dict[type, list[LocalState]] = {}
    for state in table.states.values():
        if state.unreadable:
            by_class.setdefault(state.kind, []).append(state)
    for kind, states in by_class.items():
        distinct = len({(state.definition.name, state.form) for state in states})
        if len(states) < MIN_FACTOR * distinct:
            continue
        # Later states may hold other unreadable objects, and the `ignore` line must cover them all.
        samples = [*{state.unreadable: state for state in reversed(states)}.values(), states[-1]]
        found = [unreadable_holders(state) for state in samples]
        yield (
            f"{kind.__name__} is compared by history while {found[0].text}, whose state cannot be"
            f" read. That turns {distinct:,} of its states into {len(states):,}."
        )
        if all(each.ignorable for each in found):
            attributes = dict.fromkeys(name for each in found for name in each.ignorable)
            yield f"To merge them, add this line to class {kind.__name__}:"
            yield f"    {ignoring_line(states[0].peek(), [*attributes])}"
        else:
            yield (
                "To merge them, drop the object before the next await. Or, if nothing depends on"
                " its state, keep it only in an attribute, and name that in `ignore`."
            )


def overlapping_nodes(model: Model) -> list[str]:
    """Return the programs that may receive an input while still busy with an earlier input."""
    programs = programs_in(model, model.initial_states[0])
    return [name for name, snapshot in programs.items() if snapshot.restore().overlaps]


class Cause(NamedTuple):
    """Why the states of a program do not repeat."""

    part: str
    adds: str | None = None  # how much the part grows in each round
    reason: str = ""  # an extra sentence of explanation, if one is needed
    ignorable: tuple[str, ...] = ()  # ignoring these attributes would let states repeat


def growing_cycle(run: LongRun, deadline: Deadline, counts_queues: bool) -> GrowingCycle | None:
    """Return a report of what grows throughout a run, with the settings that would bound it.

    The run is sampled after each of `SAMPLED_ROUNDS`. Return None if the run ends or nothing keeps
    rising. With `counts_queues`, messages that pile up are blamed if nothing in a program grows.
    """
    samples: dict[str, list[Counter[Place]]] = {name: [] for name in run.slots}
    # The parts of a state that hold the messages in flight on open connections.
    queues = [slot for lane in LinkSlots.of(run.model).lanes for slot in lane]
    lengths = []
    cycle = None
    for number, rounds in enumerate(SAMPLED_ROUNDS, 1):
        try:
            if not run.advance(rounds, deadline):
                return None
        except OutOfTime:
            if cycle is None:
                raise
            break  # even if the growth ends later, it is too much for a search
        if run.fired and all(run.clock(name).bounds.end < inf for name, _ in run.fired):
            return None  # `clock_limit` will end the run
        for name, history in samples.items():
            history.append(totals(run.program(name)) if name in run.active else Counter())
        lengths.append(sum(len(run.state[slot]) for slot in queues))
        if number < MIN_SAMPLES:
            continue
        spacing = rounds - SAMPLED_ROUNDS[number - 2]
        # The fastest program is blamed first, since its timers drive the run.
        causes = {
            name: cause_in(run.local_state(name), samples[name], spacing)
            for name in sorted(run.active, key=lambda name: (name != run.fastest, name))
        }
        holder, cause = next((item for item in causes.items() if item[1]), (run.fastest, None))
        if cause is None and counts_queues and is_rising(lengths):
            cause = Cause("number of messages in flight")
        if cause is None:
            return None
        if cycle is None:
            # At the first sign of growth, start a new deadline to see whether the growth lasts.
            deadline = Deadline(CONFIRMING_SECONDS, deadline.max_calls)
        cycle = cycle_in_words(run, holder, cause, has_pile_up=is_rising(lengths))
    return cycle


def cycle_in_words(run: LongRun, holder: str, cause: Cause, has_pile_up: bool) -> GrowingCycle:
    """Return the report of a growing run: which steps repeat, and which settings would stop them.

    `cause` is what grows in the program named `holder`. `has_pile_up` says that the messages in
    flight grow too.
    """
    steps = [
        f"{name}: the {timer.duration / SECOND:g} s timer from {place} fires"
        for (name, place), timer in run.fired.items()
    ]
    steps += [f"{receiver} receives from {sender}" for sender, receiver in run.deliveries]
    # A fix is a program's name and a line to add to its class, so one program per class suffices.
    # Programs that already have a `clock_limit` need no fix.
    unbounded = [*dict.fromkeys(name for name, _ in run.fired if run.clock(name).bounds.end == inf)]
    by_class: dict[type, list[str]] = {}
    for name in unbounded:
        by_class.setdefault(type(run.program(name)), []).append(name)
    fixes = [(names[0], line) for names in by_class.values() for line in bounding_lines(run, names)]
    # If no timer fires, the clock may still advance by `tick` seconds at a time.
    if not run.fired and (tick := run.program(run.fastest).tick):
        fixes.append((run.fastest, f"clock_limit = {ROUNDS_TO_ALLOW * tick:g}"))
    if cause.ignorable and may_ignore(run, holder, cause.ignorable):
        fixes.append((holder, ignoring_line(run.program(holder), cause.ignorable)))
    # With `timers_first`, timers fired before deliveries, which may have caused the pile-up.
    # `patient` forbids that order, so propose it first.
    if run.timers_first and has_pile_up and not run.program(run.fastest).patient:
        fixes.insert(0, (run.fastest, "patient = True"))
    classes = [type(run.program(name)).__name__ for name, _ in fixes]
    lines = [line for _, line in fixes]
    if len({*classes}) > 1:
        advice = "To end the search, add one of these lines to each class:"
        lines = sorted(f"{kind}: {line}" for kind, line in zip(classes, lines, strict=True))
    elif fixes:
        choice = "one of these lines" if len(fixes) > 1 else "this line"
        advice = f"To end the search, add {choice} to class {classes[0]}:"
    else:
        advice = "Make the program end, or add a constraint=, which gives a bounded verdict."
    if mattering := mattering_functions(run, unbounded):
        advice = f"{MATTERING_ADVICE.format(', '.join(mattering))} {advice}"
    return GrowingCycle(
        part=cause.part,
        # If no timer fires, a round is an arbitrary number of steps, so omit the growth per round.
        adds=cause.adds if run.fired else None,
        steps=tuple(steps),
        rounds=run.rounds,
        # True would claim a proof that the model is infinite. This growth was only observed.
        is_endless=False,
        advice=f"{cause.reason} {advice}".lstrip(),
        fixes=tuple(lines),
    )


def bounding_lines(run: LongRun, names: Sequence[str]) -> Iterator[str]:
    """Yield each setting that would stop the timers of these programs, which share one class.

    A proposed `clock_limit` lets the slowest timer fire `ROUNDS_TO_ALLOW` times. It also leaves
    time for what the properties depend on: a timer that changes their data, and any deadline in
    that data, such as the end of a lease.
    """
    timers = [(node, timer) for (node, _), timer in run.fired.items() if node in names]
    functions = [run.looping_function(node, timer) for node, timer in timers]
    # `dormant_timers` helps only if each timer has a function by which to name it.
    if all(functions) and not mattering_functions(run, names):
        yield dormant_line(run.program(names[0]), filter(None, functions))
    needed = [time + run.ahead for (node, _), time in run.first_changes.items() if node in names]
    seconds = max([*needed, *(ROUNDS_TO_ALLOW * timer.duration for _, timer in timers)]) / SECOND
    yield f"clock_limit = {ceil(seconds) if seconds > 0.1 else seconds:g}"


def mattering_functions(run: LongRun, names: Sequence[str]) -> list[str]:
    """Return the functions whose timers a property may depend on.

    Only functions that keep setting timers in the programs `names` count.
    """
    looping = (
        (node, run.looping_function(node, timer))
        for (node, _), timer in run.fired.items()
        if node in names
    )
    return sorted({each for node, each in looping if each and run.matters(node, each)})


def may_ignore(run: LongRun, name: str, attributes: Sequence[str]) -> bool:
    """Return whether it seems safe to advise leaving these attributes out of states.

    It does if no property reads any of them, and no method compares any of them.
    """
    kinds = {type(value) for _, value in placed_values(run.program(name))}
    own = [kind for kind in kinds if not is_standard(kind)]
    return not any(each in run.subjects.names or is_compared(each, own) for each in attributes)


def ignoring_line(program: Any, attributes: Sequence[str]) -> str:
    """Return an `ignore = ...` line that adds `attributes` to the names that the class ignores."""
    names = tuple_text([*type(program).ignore, *attributes])
    return f"ignore = {names}  # only if nothing depends on it"


def cause_in(state: LocalState, samples: Sequence[Counter[Place]], spacing: int) -> Cause | None:
    """Return what grew in a program, or None. The last three samples are `spacing` rounds apart.

    Prefer a place in the program's or a library's code. Next comes an unreadable object, which
    keeps states from being equal, and then a place inside the event loop.
    """
    node = state.definition.name
    histories = {place: [sample[place] for sample in samples] for place in samples[-1]}
    rising = [place for place, history in histories.items() if keeps_rising(history)]
    unreadable = unreadable_cause(state)
    own = [place for place in rising if not place.is_inner]
    if not rising or (unreadable and not own):
        return unreadable
    # Blame a counter rather than the clock, which rises whenever a counter does.
    place = min(rising, key=lambda place: (place.is_inner, place is CLOCK, place))
    # `step` is None unless each round adds the same amount. The clock's step is not worth showing.
    step = per_iteration(histories[place][-3:], spacing)
    adds = None if step is None or place is CLOCK else f"{step:,g}"
    reason = CLOCK_ADVICE if CLOCK in rising else ""
    attributes = dict.fromkeys(place.attribute for place in own)
    # `ignore` makes the states repeat only if it can remove every cause.
    is_ignorable = all(attributes) and not unreadable
    return Cause(
        place.name.replace("{}", node), adds, reason, tuple(attributes) if is_ignorable else ()
    )


def keeps_rising(history: Sequence[float]) -> bool:
    """Return whether the totals never fall, and still rise over the last three samples."""
    return history == sorted(history) and is_rising(history[-3:])


def unreadable_cause(state: LocalState) -> Cause | None:
    """Return a cause if the program holds an object whose state cannot be read, such as a parser.

    The program is then compared by all its inputs so far, so no state repeats.
    """
    if not state.unreadable:
        return None
    text, ignorable = unreadable_holders(state)
    part = f"history of inputs of {state.definition.name}"
    return Cause(part, None, HISTORY_ADVICE.format(text), ignorable)


class Holders(NamedTuple):
    text: str  # such as "the attribute parser of a holds a pyexpat.xmlparser"
    ignorable: tuple[str, ...]  # ignoring these hides every unreadable object; empty if none do


def unreadable_holders(state: LocalState) -> Holders:
    """Return where a program keeps unreadable objects, and which attributes it could ignore.

    A state reports only one unreadable class, as "module:name". To find the next, the loop ignores
    the attributes that hold the first, and so on.
    """
    kind = state.unreadable
    program = state.peek()

    def first_unreadable(*more: str) -> str:
        """Return the class that is still unreadable with `more` attributes ignored, or ""."""
        ignore = (*type(program).ignore, *more)
        return freeze(program, state.definition.references, ignore=ignore, lenient=True).unreadable

    node = state.definition.name
    places: list[Place] = []
    attributes: list[str] = []
    left = kind
    while left:
        name = left.rpartition(":")[2]
        holders = (p for p, value in placed_values(program) if type(value).__qualname__ == name)
        found = [*dict.fromkeys(place for place in holders if place not in places)]
        places += found
        # The user cannot ignore a variable, or a part of the event loop.
        if not found or not all(place.attribute and not place.is_inner for place in found):
            break
        attributes += [place.attribute for place in found]
        left = first_unreadable(*attributes)
    holder = "the " + places[0].name.replace("{}", node) if places else "it"
    ignorable = () if left else tuple(dict.fromkeys(attributes))
    return Holders(f"{holder} holds a {kind.replace(':', '.')}", ignorable)


def totals(program: Any) -> Counter[Place]:
    """Return the sum of the numbers and lengths at each place.

    All unfinished tasks are counted under `TASKS`. Numbers count by absolute value, so a number
    that keeps falling is growth too.
    """
    sums: Counter[Place] = Counter()
    for place, value in placed_values(program):
        if type(value) in (int, float):
            sums[place] += abs(value)
        elif type(value) in (str, bytes, bytearray):
            sums[place] += len(value)
        elif isinstance(value, asyncio.Task):
            sums[TASKS] += not value.done()
        elif isinstance(value, Clock):
            # Count the clock only if states include the absolute time.
            sums[CLOCK] += value.time.now if value.readings.detail >= ABSOLUTE else 0
        elif items := items_of(value):
            sums[place] += len(items)
    return sums


def placed_values(program: Any) -> Iterator[tuple[Place, Any]]:
    """Yield (place, value) for each number, string and object that a program holds.

    The items of a container have the container's place. An object is yielded once, and the walk is
    breadth first, so a shared object gets the place nearest to the program. Numbers and strings may
    be yielded repeatedly, since unrelated places may share the same object.
    """
    queue = [(TASKS, program)]  # a dummy place: the program itself adds to no total
    seen: set[int] = set()
    for place, value in queue:  # the queue grows during the loop
        if type(value) in (int, float, str, bytes, bytearray):
            yield place, value
        elif id(value) not in seen and len(seen) < MAX_OBJECTS and not is_leaf(value):
            seen.add(id(value))
            yield place, value
            queue += [(place, item) for item in items_of(value)]
            queue += placed_parts(value, place, program)


def is_leaf(value: object) -> bool:
    """Return whether the walk stops here: at a class, module, enum, logger or clock reading."""
    return value is None or isinstance(value, (*SINGLETONS, Logger, ClockReading))


def items_of(value: Any) -> list[Any]:
    """Return the items of a container; of a dict, only the values, since keys are only names."""
    # The built-in class that holds the items. Its methods run none of a subclass's code.
    base = program_shape(type(value)).container
    if base is None:
        return []
    return [*(base.values(value) if issubclass(base, dict) else base.__iter__(value))]


def placed_parts(value: Any, outer: Place, program: Any) -> Iterator[tuple[Place, Any]]:
    """Yield (place, value) for an object's attributes, or a coroutine's variables.

    A place is worded for the user, as in "variable n of main() in {}". `outer` is the place of the
    object itself. In the event loop, `draws` counts the random identifiers handed out, and
    `globals` holds the program's own values of the globals that it has changed.
    """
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
            yield Place(True, "timers of {}"), part
        elif name == "draws" and value is program._loop:
            yield Place(False, "number of random identifiers of {}"), part
        elif name == "globals" and value is program._loop:
            for label, each in part.items():
                yield Place(False, f"global {MODEL_MODULE.sub('', label)} of {{}}"), each
        elif name == "cell_contents":
            yield Place(False, "variable of a closure in {}"), part
        elif name == "__self__":  # a bound method's object gets the method's place
            yield outer, part
        elif not name.isidentifier():  # such as what a coroutine awaits
            if type(part) is not int:  # an int here is a position in the code
                yield outer, part
        elif name not in type(program).ignore:
            attribute = name if noun == "attribute" else ""
            is_inner = module.startswith(INNER_PACKAGES)
            yield Place(is_inner, f"{noun} {name} of {owner}", attribute), part
