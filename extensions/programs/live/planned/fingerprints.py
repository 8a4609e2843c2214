"""Compute digests of the states of running programs, so that a search can recognize a known state.

Such a *fingerprint* covers all that decides how a run goes on: each node's tasks, globals, disk and
random draws, the network with its waiting events, and the responses that `leads_to` awaits. Objects
are first frozen into a *form*, a sequence of records. If any part cannot be read, there is no
fingerprint.

The difficulty is time. Suppose that a token expires after 20 s. A program may store that deadline
as a date, an integer or a text, so the checker cannot see it come closer. A state therefore has two
fingerprints:

* `timed` includes the time. Each reading advances a clock by a microsecond, and this *drift* would
  make every state after a retry look new. So all clocks, and all floats that look like readings,
  are set back by the same few microseconds.
* `timeless` has only the time left on each asyncio timer. It is valid only if no program reads its
  clock afterwards, which `clock_uses` shows.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from copy import copy
from functools import partial
from hashlib import blake2b
from typing import Any, NamedTuple

from roamcheck.nodes.analysis.origins import top_level
from roamcheck.nodes.objects.class_layout import ClassLayout
from roamcheck.nodes.objects.forms import (
    DOUBLE,
    FLOAT,
    RECORD_LENGTH,
    Form,
    Term,
    UnsupportedState,
    digest,
    form_bytes,
)
from roamcheck.nodes.objects.freezing import Frozen, freeze
from roamcheck.nodes.objects.references import References
from roamcheck.nodes.snapshot import Packet, Snapshot, is_snapshot
from roamcheck.nodes.support.class_caches import class_cache
from roamcheck.programs.globals.ownership import OwnGlobals
from roamcheck.programs.live.events import EventKey, Source
from roamcheck.programs.live.network import is_program
from roamcheck.programs.live.schedule import Schedule
from roamcheck.programs.runtime.readers import (
    ENGINE_READER,
    LIBRARY_READERS,
    EngineParts,
    Reader,
    layout_by,
    read_engine,
)
from roamcheck.programs.runtime.time.clock import Clock
from roamcheck.programs.runtime.time.timeline import EPOCH, MICROSECOND, SECOND, UPTIME, YEAR
from roamcheck.programs.sealing import SealedGlobals, refuse_to_read
from roamcheck.programs.timing import CLOCK, PATIENT_CLOCK

# The classes whose attribute `_when` only repeats a deadline that the clock holds too.
DEADLINES = ("asyncio.events:TimerHandle", "asyncio.timeouts:Timeout")
SHAPES: dict[Term, Shape] = {}  # a cache of the shapes of recent records
MAX_SHAPES = 10_000
MAX_RECORD_BYTES = 2_000  # a larger record, such as a file's, is not cached
READERS: dict[type, Reader] = {
    Clock: Reader(Clock.compared_without_time, is_whole=True),
    Packet: Reader(lambda packet: (packet.digest,), is_whole=True, is_value=True),
    Snapshot: Reader(refuse_to_read, is_whole=True),  # identifiable only in its own process
}


class Fingerprint(NamedTuple):
    exact: str  # the timed one, with no clock set back
    timed: str
    timeless: str | None  # None if the time matters even without a reading
    # `timeless` in two parts: `waits` has the microseconds until each deadline, `pattern` the rest.
    waits: tuple[int, ...]
    pattern: str | None
    readers: tuple[str, ...]  # the programs that have read their clocks
    assumptions: tuple[tuple[str, str], ...]  # (node, text) of each assumption made


class Reading(NamedTuple):
    """A float that lies near the time of a clock."""

    bits: bytes
    microseconds: int  # since the start of the run
    is_deadline: bool


class Fingerprints:
    """Computes the fingerprints of the states of one run."""

    def __init__(self, schedule: Schedule) -> None:
        self.schedule = schedule
        self.names = schedule.executor.names
        objects = schedule.executor.objects
        assert objects is not None
        self.references = with_readers(objects.classes.references)
        self.scan = objects.classes.guards.shared.scan  # of the code that programs can reach
        self.size = 0  # the number of objects read for the latest fingerprint

    def clocks(self) -> Iterator[Clock]:
        for name in self.names:
            if is_program(node := self.schedule.run.node(name).node):
                yield node.restore()._loop.clock

    def clock_uses(self) -> list[object]:
        """Return a value that changes whenever a program may have learned the time."""
        uses: list[object] = [clock.readings.time_uses() for clock in self.clocks()]
        # Code can also learn the time from a timer's `when()`, which no clock counts.
        if "when" in self.scan.attributes:
            uses.append(self.schedule.now)
        return uses

    def take(self, context: object) -> Fingerprint | None:
        """Return the fingerprint of the present state, or None if part of it cannot be read.

        `context` is whatever else the run's future depends on.
        """
        schedule = self.schedule
        clocks = {clock.name: clock for clock in self.clocks()}
        drifts = {name: clock.readings.drift // MICROSECOND for name, clock in clocks.items()}
        readers = tuple(name for name, drift in drifts.items() if drift)
        setback = min((drifts[name] for name in readers), default=0)
        shapes, exact, timeless = [], [], []
        timed: list[object] = []
        waits = [timer.due - schedule.now for timer in schedule.timers]
        # `schedule.timers` merges timers with the same site and deadline, so add each clock's own
        # list. Skip crashed nodes, since a restart drops their timers.
        for clock in (clock for name, clock in clocks.items() if schedule.run.node(name).up):
            waits += waits_of(clock)
        assumptions: list[tuple[str, str]] = []
        self.size = 0
        for name, value in self.parts(context):
            frozen = frozen_node(value, self.references)
            self.size += len(frozen.form)
            if frozen.unreadable:
                return None
            shape = shape_of(frozen.form)
            # Local definitions that share a name are told apart by numbers, which may differ in
            # another process.
            if not self.references.local_names.isdisjoint(shape.numbered_names):
                return None
            drift = drifts.get(name, 0)
            # A program that has never read its clock has no drift to lose.
            own_setback = setback if drift else 0
            shapes.append(shape.rest)
            exact.append((drift, [each.bits for each in shape.readings]))
            if own_setback:
                timed.append((drift - setback, [r.microseconds - setback for r in shape.readings]))
            else:
                timed.append(exact[-1])
            timeless.append(shape.timeless())
            assumptions += [(name, text) for text in sorted(shape.assumptions)]
        common = digest((shapes, readers))
        is_time_seen = any(clock.has_idle_stops for clock in clocks.values())
        pattern = None if is_time_seen else digest((common, timeless))
        return Fingerprint(
            exact=digest((common, schedule.now, waits, exact)),
            timed=digest((common, schedule.now, waits, timed)),
            timeless=pattern and digest((pattern, waits)),
            waits=tuple(waits),
            pattern=pattern,
            readers=readers,
            assumptions=tuple(assumptions),
        )

    def parts(self, context: object) -> Iterator[tuple[str, object]]:
        """Yield (name, object) for each node, and then the rest of the state under the name ""."""
        schedule = self.schedule
        run = schedule.run
        surroundings = []
        for name in self.names:
            state = run.node(name)
            is_live = is_snapshot(state.node)
            yield name, state.node.restore() if is_live else state.node
            timers = [*state.node.live.timers.items()] if is_live else []
            clocks = [(timer, *rest) for timer, _wait, *rest in state.clocks]
            if is_program(state.node):  # a program's own clock holds the deadlines of its timers
                timers, clocks = [(timer,) for timer, _ in timers], []
            surroundings.append((sorted(state.links), state.up, clocks, timers))
        queues = schedule.lister.waiting.items()
        # Timers have a rank of their own, so their age is compared only with that of other timers.
        waiting = [(is_timer(key), serial, repr(key)) for key, items in queues for serial in items]
        order = [queue for *_, queue in sorted(waiting)]
        sites = [(t.node, t.site, t.duration) for t in schedule.timers]
        network = run.state[len(self.names) :]
        yield "", (surroundings, network, order, sites, sorted(run.observer.awaiting), context)


class Shape:
    """A part of a form, split into the floats that may be `readings` and a digest of the `rest`."""

    def __init__(self) -> None:
        self.rest = b""
        self.readings: list[Reading] = []
        self.assumptions: set[str] = set()
        self.numbered_names: set[str] = set()

    def timeless(self) -> list[bytes | None]:
        """Return the bytes of each reading, with None in place of each timer's deadline.

        `waits_of` covers the deadlines, as times from now.
        """
        return [None if each.is_deadline else each.bits for each in self.readings]

    def blanked(self, terms: Sequence[Term]) -> tuple[Term, ...]:
        return tuple([self.term(each) if type(each) is tuple and each else each for each in terms])

    def term(self, term: Term) -> Term:
        """Return `term` with the floats that look like clock readings moved to `readings`.

        `term` may also be a plain tuple of terms. Only real floats have bytes after the FLOAT tag.
        """
        if len(term) == 2 and type(name := term[1]) is not tuple:
            if term[0] == FLOAT and type(name) is bytes and len(name) == DOUBLE.size:
                return self.number(term)
            if type(name) is str and "#" in name:
                self.numbered_names.add(name)
        elif len(term) == RECORD_LENGTH and type(name := term[1]) is str:
            if "#" in name:
                self.numbered_names.add(name)
            if (reader := LIBRARY_READERS.get(name)) is not None and reader.assumption:
                self.assumptions.add(reader.assumption)
            if name in DEADLINES and type(term[4]) is tuple:
                return *self.blanked(term[:4]), tuple(map(self.attribute, term[3], term[4]))
        return self.blanked(term)

    def attribute(self, name: str, value: Term) -> Term:
        if name.lstrip(".") == "_when" and type(value) is tuple and value[0] == FLOAT:
            return self.number(value, is_deadline=True)
        return self.blanked([value])

    def number(self, term: Term, is_deadline: bool = False) -> Term:
        (seconds,) = DOUBLE.unpack(term[1])
        for origin in (UPTIME, EPOCH):
            if abs(elapsed := seconds - origin // SECOND) < YEAR // SECOND:
                microseconds = round(elapsed * (SECOND // MICROSECOND))
                self.readings.append(Reading(term[1], microseconds, is_deadline))
                return FLOAT, origin
        return term


def shape_of(form: Form) -> Shape:
    """Return the `Shape` of a form. Most records recur, so their shapes are cached."""
    if len(SHAPES) > MAX_SHAPES:
        SHAPES.clear()
    whole = Shape()
    rests = []
    for record in form:
        if (shape := SHAPES.get(record)) is None:
            shape = Shape()
            encoded = form_bytes(shape.blanked([record]))
            shape.rest = blake2b(encoded, digest_size=16).digest()
            if len(encoded) < MAX_RECORD_BYTES:
                SHAPES[record] = shape
        rests.append(shape.rest)
        if shape.readings or shape.assumptions or shape.numbered_names:
            whole.readings += shape.readings
            whole.assumptions |= shape.assumptions
            whole.numbered_names |= shape.numbered_names
    whole.rest = blake2b(b"".join(rests), digest_size=16).digest()
    return whole


def waits_of(clock: Clock) -> list[int]:
    """Return the microseconds until each pending timer is due."""
    ahead = (timer.deadline - clock.time.now for timer in clock.timers.pending)
    return [round(wait / MICROSECOND) for wait in ahead]


def timeless_program(program: Any, references: References) -> str | None:
    """Return one program's part of a timeless fingerprint, if it has one."""
    clock = program._loop.clock
    frozen = frozen_node(program, with_readers(references))
    if frozen.unreadable or clock.has_idle_stops:
        return None
    shape = shape_of(frozen.form)
    return digest((shape.rest, shape.timeless(), waits_of(clock)))


def is_timer(queue: Source) -> bool:
    return isinstance(queue, EventKey) and queue.timer in (CLOCK, PATIENT_CLOCK)


def frozen_node(node: Any, references: References) -> Frozen:
    if not is_program(node) or type(node._loop.globals) is not SealedGlobals:
        return freeze(node, references, lenient=True)
    readable = with_engines_read(node, references.globals)
    versions = node._loop.globals  # read after the call above, which replaces them
    node._loop.globals = readable or versions
    try:
        return freeze(node, references, lenient=True)
    finally:
        node._loop.globals = versions


def with_engines_read(program: Any, shared: OwnGlobals) -> dict[str, object] | None:
    """Return a program's globals, with each SQLAlchemy engine replaced by a readable summary.

    Return None if the program has changed any other object of a *sealed* package, which is one that
    the checker does not look inside.
    """
    assert shared.references is not None
    scan = shared.scan
    engines = {
        f"{shared.references.portable_path(path)}.": value
        for path, value in scan.sealed_objects.items()
        if reader_of(type(value)) is ENGINE_READER
    }
    versions = {}
    for label, version in program._loop.globals.items():
        if label not in shared.sealed_labels:
            versions[label] = version
        elif not label.startswith((*engines,)) and top_level(label) not in scan.sealed_met:
            return None
    with shared.applied(program):
        try:
            return versions | {path: EngineParts(read_engine(e)) for path, e in engines.items()}
        except UnsupportedState:
            return None


def with_readers(references: References) -> References:
    """Return a copy of `references` that can also freeze the classes known to `reader_of`.

    The model of `check` cannot use these readers, which would change the digests in stored traces.
    """
    extended = copy(references)
    extended.layout_of = partial(layout_of, references.layout_of)
    extended.classes = {
        kind: described for kind, described in references.classes.items() if reader_of(kind) is None
    }
    return extended


@class_cache
def reader_of(kind: type) -> Reader | None:
    for base in kind.__mro__:
        if reader := READERS.get(base) or LIBRARY_READERS.get(f"{base.__module__}:{base.__name__}"):
            return reader
    return None


def layout_of(usual: Callable[[type], ClassLayout], kind: Any) -> ClassLayout:
    reader = reader_of(kind)
    return usual(kind) if reader is None else layout_by(reader, kind, base=kind)
