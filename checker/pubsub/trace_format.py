"""The file format `roamcheck-trace/1`: a scenario's trace, self-contained and data only.

It is JSON Lines: a header with everything that the execution depends on, then one line per step.
Reading runs no code, and reports a malformed file in one line.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final, NoReturn

from roamcheck import __version__
from roamcheck.checker.failures import NO_EXCEPTION
from roamcheck.checker.jsonlines import content_lines, encode_line, without_comments
from roamcheck.checker.traces.recording import (
    RecordedHeader,
    RecordedStep,
    Recording,
    is_same_violation,
)
from roamcheck.checker.traces.trace import Trace, TraceStep
from roamcheck.model import formats
from roamcheck.model.encoding import DIGEST, NoMessage, digest, message_from_data, to_data
from roamcheck.model.interface import State
from roamcheck.model.pubsub.bounds import possible_links, possible_visitors
from roamcheck.model.scenario import (
    ASSUMPTIONS,
    JSON,
    WORLDS,
    Assumptions,
    Scenario,
    ScenarioError,
    as_data,
    assumed_values,
    from_data,
)
from roamcheck.model.scenario.data import BROKERS_APART
from roamcheck.model.scenario.tables import Problem, Table, dotted
from roamcheck.spec.errors import (
    UsageError,
)
from roamcheck.spec.filters import NAME, printable, show
from roamcheck.spec.properties import PROPERTIES, RUN
from roamcheck.spec.protocols import KNOWN_PROTOCOLS
from roamcheck.spec.readings import ALL_READINGS, PRINTED, Readings
from roamcheck.spec.violation import Violation

from .config import KNOWN_READINGS, ScenarioConfig
from .trace_migration import find_correction, legacy_value, upgrade_message

FORMAT: Final = formats.TRACE
MAX_BYTES: Final = 16 << 20
MAX_WORK: Final = 4_000_000  # what it may take to build the model of a header; see _check_size

# of each kind of step: what it may take
ARGUMENTS: Final[Mapping[str, tuple[tuple[str, ...], ...]]] = {
    "deliver": (("from", "to"),),
    "return": (("from", "to"),),
    "acknowledge": (("from", "to"),),
    "doubt": (("from", "to"),),
    "turn": (("broker",),),
    "period": ((),),
    "half": ((),),
    "beat": (("broker",),),
    "stand": (("broker",),),
    "hear": (("from", "to"), ("from", "to", "late")),
    "miss": (("from", "to"),),
    "delay": (("from", "to"),),
    "lose": (("from", "to"),),
    "timeout": (("from", "to"),),
    "repeat": (("from", "to"),),
    "notice": (("broker", "to"), ("subscriber", "to"), ("publisher", "to")),
    "publish": (("publisher", "event"),),
    "subscribe": (("subscriber", "filter"),),
    "unsubscribe": (("subscriber", "filter"),),
    "attach": (("subscriber", "to"), ("publisher", "to")),
    "detach": (("subscriber",), ("publisher",)),
    "link-down": (("link",),),
    "link-up": (("link",),),
    "migrate": (("broker", "to"),),
    "merge": (("broker", "to"),),
    "crash": (("broker", "state"),),
}  # and each of the environment the `move` of the scenario that it is
# what no move of the scenario does
OWN_ACCORD: Final = (
    "deliver",
    "return",
    "acknowledge",
    "doubt",
    "turn",
    "lose",
    "timeout",
    "repeat",
    "notice",
    "period",
    "half",
    "beat",
    "stand",
    "hear",
    "miss",
    "delay",
)
_HEADER: Final = (
    "format",
    "scenario",
    "protocol",
    "readings",
    "assumptions",
    "property",
    "breach",
    "loop",
    "length",
    "engine",
    "seed",
    "version",
    "initial",
    "digest",
)
_LINK: Final = re.compile(f"{NAME.pattern}–{NAME.pattern}")


class TraceError(UsageError):
    """A text that is no trace; str() is one line, `FILE:LINE: PROBLEM; HINT`."""

    def __init__(self, where: str, line: int, problem: str, hint: str) -> None:
        super().__init__(where, line, problem, hint)
        self.where, self.line, self.problem, self.hint = where, line, problem, hint

    def __str__(self) -> str:
        return f"{printable(self.where)}:{self.line}: {self.problem}; {self.hint}"


@dataclass(frozen=True, kw_only=True)
class Header(RecordedHeader):
    scenario: Scenario
    protocol: str
    readings: Readings
    assume: Assumptions  # with in_flight filled in
    version: str  # of roamcheck
    is_legacy: bool = False  # recorded before worlds existed; see migration.py

    def question(self) -> ScenarioConfig:
        """What the run answers."""
        return ScenarioConfig(
            self.scenario,
            self.protocol,
            self.readings,
            self.assume,
            (self.property,) if self.property in PROPERTIES else (),
        )


@dataclass(frozen=True)
class ScenarioRecording(Recording):
    header: Header

    def as_recorded(self, value: Any) -> Any:
        """Return a state or message as the release that wrote the trace represented it."""
        return legacy_value(value) if self.header.is_legacy else value

    def digest(self, state: State) -> str:
        return digest(self.as_recorded(state))

    def has_message(self, step: TraceStep) -> bool:
        recorded = self.steps[step.number - 1].message
        return bool(self.as_recorded(step.message) == self.as_recorded(recorded))

    def has_violation(self, violation: Violation | None) -> bool:
        return is_same_violation(violation, self.header.breach)

    def correction(self, step: TraceStep) -> str | None:
        header = self.header
        return find_correction(header.assume, step.step, step.message) if header.is_legacy else None


def record(config: ScenarioConfig, trace: Trace) -> ScenarioRecording:
    """Return the data of the trace's file."""
    header = Header(
        scenario=config.scenario,
        protocol=config.protocol,
        readings=config.readings,
        assume=config.assume,
        property=trace.property,
        breach=trace.violation,
        loop=trace.loop_start,
        length=trace.length,
        engine=trace.engine,
        seed=trace.seed,
        version=__version__,
        initial=trace.initial_index,
        digest=digest(trace.vectors[0]),
    )
    steps = tuple(
        RecordedStep(s.number, s.action, s.step.arguments, s.message, digest(s.after))
        for s in trace.steps
    )
    return ScenarioRecording(header, steps)


# ---- writing -------------------------------------------------------------------------------------


def dumps(trace: ScenarioRecording) -> str:
    """The file: the same, byte for byte, for the same trace."""
    lines = [_header_data(trace.header), *map(_step_data, trace.steps)]
    return "".join(encode_line(line) + "\n" for line in lines)


def assumptions_data(assume: Assumptions) -> dict[str, JSON]:
    """Every assumption by its name; lossy = [] stands for every kind of message."""
    return assumed_values(assume) | {"lossy": [*assume.lossy]}


def header_assumptions(assume: Assumptions) -> dict[str, JSON]:
    """The same, with the world that they are of, or from which they differ."""
    return assumptions_data(assume) | {"world": assume.world}


def _header_data(header: Header) -> dict[str, JSON]:
    breach = header.breach
    values: tuple[JSON, ...] = (
        FORMAT,
        as_data(header.scenario),
        header.protocol,
        _readings_data(header),
        (assumptions_data if header.is_legacy else header_assumptions)(header.assume),
        header.property,
        None if breach is None else {"conjunct": breach.conjunct, "values": dict(breach.values)},
        header.loop,
        header.length,
        header.engine,
        header.seed,
        header.version,
        header.initial,
        header.digest,
    )
    return dict(zip(_HEADER, values, strict=True))


def _readings_data(header: Header) -> dict[str, JSON]:
    """The readings asked for.  One that came late is left out where it is as printed, so that
    traces written before are written back as they were.
    """
    late = {reading.name: reading.printed for reading in ALL_READINGS if reading.late}
    asked = header.readings.as_dict(header.protocol, header.scenario.overlay is not None)
    return {name: value for name, value in asked.items() if late.get(name) != value}


def _step_data(step: RecordedStep) -> dict[str, JSON]:
    message = None if step.message is None else to_data(step.message)
    return {
        "step": step.number,
        "kind": step.kind,
        **dict(step.arguments),
        "message": message,
        "digest": step.digest,
    }


# ---- reading -------------------------------------------------------------------------------------


def loads(text: str, where: str) -> ScenarioRecording:
    """From the text of a file that messages call `where`; raises TraceError."""
    size = len(text.encode("utf-8", "surrogatepass"))
    if size > MAX_BYTES:
        raise TraceError(where, 1, f"{size} bytes are too many", f"a trace has at most {MAX_BYTES}")
    (number, line), *lines = [*content_lines(text)] or [(1, "")]
    try:
        header = _read_header(_object(line))
        steps: list[RecordedStep] = []
        for entry in lines[: header.length]:
            number, line = entry
            steps.append(_read_step(_object(line), len(steps) + 1, header.is_legacy))
        number += 1
        if len(steps) < header.length:
            problem = f"the trace is truncated: it ends after {len(steps)} of {header.length} steps"
            raise Problem((), None, problem, "restore the rest, or record the run again")
        if len(lines) > header.length:
            number, _ = lines[header.length]
            raise Problem(
                (),
                None,
                f"the trace goes on after its {header.length} steps",
                "the header's length counts the lines that follow it",
            )
    except Problem as found:
        place = " = ".join(filter(None, (dotted(found.path), found.found)))
        hint = found.hint or "compare a trace that check has written"
        raise TraceError(
            where, number, f"{place}: {found.problem}" if place else found.problem, hint
        ) from None
    return ScenarioRecording(header, tuple(steps))


def _object(line: str) -> dict[str, object]:
    """The JSON object on one line; stricter than json, which knows NaN,
    huge numbers and the same key twice.
    """

    def pairs(items: list[tuple[str, object]]) -> dict[str, object]:
        for key in {key for key, _ in items} if len(items) > len(dict(items)) else ():
            if sum(key == other for other, _ in items) > 1:
                raise Problem(
                    (), None, f"the key {show(key)} is there twice", "keep one of the two"
                )
        return dict(items)

    def constant(name: str) -> NoReturn:
        raise Problem(
            (), None, f"{name} is no number", "a number is an integer or a finite decimal"
        )

    if not line.strip():
        raise Problem(
            (), None, "the line is empty", "each line of a trace is one whole JSON object"
        )
    try:
        data = json.loads(line, object_pairs_hook=pairs, parse_constant=constant)
    except RecursionError:
        raise Problem(
            (), None, "not JSON: nested too deeply", "each line of a trace is one whole JSON object"
        ) from None
    except ValueError as error:
        said = (
            f"{error.msg} at column {error.colno}"
            if isinstance(error, json.JSONDecodeError)
            else "a number has too many digits"
        )
        raise Problem(
            (),
            None,
            f"not JSON: {printable(said)}",
            "each line of a trace is one whole JSON object",
        ) from None
    if not isinstance(data, dict):
        raise Problem(
            (), show(data), "not an object", 'a line of a trace is an object, {"step": 1, ...}'
        )
    return without_comments(data)


def _read_header(data: dict[str, object]) -> Header:
    if problem := formats.newer_version_problem(data.get("format"), data.get("version")):
        raise Problem((), None, problem, formats.UPGRADE_HINT)
    found = show(data.get("format")) if "format" in data else None
    if data.get("format") != FORMAT:
        raise Problem(
            ("format",),
            found,
            "no format that is known here" if found else "missing",
            f"this version reads format = {show(FORMAT)}",
        )
    table = Table((), data, _HEADER)
    for key in _HEADER:
        table.need(key, f"a header has {', '.join(_HEADER)}")
    scenario = _read_scenario(table.get("scenario"))
    protocol = table.choice("protocol", KNOWN_PROTOCOLS)
    assumptions = Table(
        ("assumptions",), table.get("assumptions"), (*ASSUMPTIONS, "lossy", "world")
    )
    header = Header(
        scenario=scenario,
        protocol=protocol,
        readings=_read_readings(table.get("readings"), protocol, scenario.overlay is not None),
        assume=_read_assumptions(assumptions, scenario),
        property=None
        if data["property"] is None
        else table.choice("property", (*PROPERTIES, NO_EXCEPTION)),
        breach=(
            None
            if data["breach"] is None
            else _read_breach(Table(("breach",), table.get("breach"), ("conjunct", "values")))
        ),
        loop=None if data["loop"] is None else _integer(table, "loop"),
        length=_integer(table, "length"),
        engine=_text(table, "engine"),
        seed=None if data["seed"] is None else _integer(table, "seed"),
        version=_text(table, "version"),
        initial=_integer(table, "initial"),
        digest=_digest(table),
        is_legacy="world" not in assumptions.data,
    )
    _check_sense(header)
    _check_size(header)
    return header


def _check_sense(header: Header) -> None:
    """Raise Problem if the fields of the header contradict each other."""
    name, question = header.property, header.question()
    if (name is None) != (header.breach is None):
        problem = "there is one, but no property" if name is None else f"there is none of {name}"
        raise Problem(
            ("breach",),
            None,
            problem,
            "a run with a property ends in a breach of it; one that is shown for its own sake has"
            " neither",
        )
    if header.loop is not None and not 0 <= header.loop < header.length:
        raise Problem(
            ("loop",),
            str(header.loop),
            f"not one of the {header.length} steps",
            "a loop begins before the last step",
        )
    if header.loop is not None and (name not in PROPERTIES or PROPERTIES[name].scope != RUN):
        raise Problem(
            ("loop",),
            str(header.loop),
            f"a run for ever breaches no {name or 'property'}",
            "only properties of runs have a loop",
        )
    why = question.why_not_applicable() or (
        question.not_applicable(name) if name in PROPERTIES else None
    )
    if why:
        raise Problem(
            ("protocol",),
            show(header.protocol),
            why,
            "a trace is of a scenario and a property that apply to its protocol",
        )


def _check_size(header: Header) -> None:
    """A header of a few bytes may ask for a network that takes for ever to
    build: refuse it while it is only data.
    """
    s = header.scenario
    brokers, clients, free = len(s.brokers), len(s.subscribers) + len(s.publishers), s.free
    work = brokers * brokers * (1 + len(s.subscribers))
    if work <= MAX_WORK and brokers * clients <= MAX_WORK:
        degree = [len(linked) for linked in possible_links(s).values()]
        degree = [a + len(b) for a, b in zip(degree, possible_visitors(s).values(), strict=True)]
        work += sum(d * d for d in degree) + brokers * brokers * (
            bool(free.broker_moves) + bool(free.merges) + bool(free.link_failures)
        )
    if work > MAX_WORK or brokers * clients > MAX_WORK:
        raise Problem(
            ("scenario", "network"),
            None,
            f"{brokers} brokers and {clients} clients",
            "too many to replay",
        )


def _read_scenario(data: object) -> Scenario:
    try:
        return from_data(data, "", known_protocols=KNOWN_PROTOCOLS, known_readings=KNOWN_READINGS)
    except ScenarioError as error:
        raise Problem(("scenario",), None, error.problem, error.hint) from None


def _read_readings(data: object, protocol: str, by_messages: bool) -> Readings:
    asked = PRINTED.as_dict(protocol, by_messages)
    if isinstance(data, dict):  # the ingredients of mft-pubsub-r were readings once, each "in"
        data = {name: value for name, value in data.items() if name in asked or value != "in"}
    table = Table(("readings",), data, asked)
    # where a reading is missing: the trace was written before it was thought of
    printed = PRINTED.as_dict(by_messages=True)
    return PRINTED.with_values(
        {name: table.choice(name, KNOWN_READINGS[name], printed[name]) for name in asked}
    )


def _read_assumptions(table: Table, scenario: Scenario) -> Assumptions:
    """Read the assumptions. A legacy header has no `world`, and `notice` only if it is `apart`."""
    values = {
        name.replace("-", "_"): table.choice(name, choices)
        for name, choices in ASSUMPTIONS.items()
        if name != "notice"
    }
    notice = table.choice("notice", (*ASSUMPTIONS["notice"], BROKERS_APART), "together")
    values["notice"] = BROKERS_APART if notice == "apart" and "world" not in table.data else notice
    world = table.choice("world", tuple(WORLDS), "ideal")
    lossy = (
        table.names("lossy")
        if table.need("lossy", "[] stands for every kind of message") is not None
        else ()
    )
    if lossy != scenario.assume.lossy:
        raise Problem(
            ("assumptions", "lossy"),
            show(lossy),
            "not what the scenario says",
            f"the scenario has {show(scenario.assume.lossy)}",
        )
    return Assumptions(**values, lossy=lossy, world=world)


def _read_breach(table: Table) -> Violation:
    values = Table(
        ("breach", "values"),
        table.need("values", "the values that made the conjunct fail, by name"),
        None,
    )
    if not all(name.isprintable() for name in values.data):
        raise Problem(
            ("breach", "values"),
            None,
            "a name has odd characters",
            "the values that made the conjunct fail, by name",
        )
    return Violation(
        _text(table, "conjunct"), tuple((name, _text(values, name)) for name in values.data)
    )


def _read_step(data: dict[str, object], number: int, is_legacy: bool) -> RecordedStep:
    table = Table((), data, None)
    kind = table.choice("kind", ARGUMENTS)
    wanted = max(ARGUMENTS[kind], key=lambda names: sum(name in data for name in names))
    table.only(
        (
            "step",
            "kind",
            *wanted,
            *(("move",) if kind not in OWN_ACCORD else ()),
            "message",
            "digest",
        )
    )
    found = _integer(table, "step")
    if found != number:
        raise Problem(("step",), str(found), "out of order", f"this line is step {number}")
    arguments = tuple(
        (name, _argument(table, name))
        for name in (*wanted, "move")
        if name in wanted or name in data
    )
    table.need("message", "the message that the step takes, or null")
    stored = upgrade_message(data["message"]) if is_legacy else data["message"]
    try:
        message = None if stored is None else message_from_data(stored)
    except NoMessage as problem:
        raise Problem(
            ("message", *problem.path), problem.found, problem.problem, problem.hint
        ) from None
    return RecordedStep(number, kind, arguments, message, _digest(table))


def _argument(table: Table, name: str) -> str:
    if name != "link":
        return table.name(name)
    link = table.need(name, "a link is written b1–b2")
    if not isinstance(link, str) or not _LINK.fullmatch(link):
        raise Problem((*table.path, name), show(link), "not a link", "a link is written b1–b2")
    return link


def _integer(table: Table, key: str) -> int:
    given = table.need(key, "an integer")
    if isinstance(given, bool) or not isinstance(given, int) or not 0 <= given < 2**63:
        raise Problem((*table.path, key), show(given), "not a count", "an integer from 0")
    return given


def _text(table: Table, key: str) -> str:
    given = table.need(key, "a text of one line")
    if not isinstance(given, str) or not given.isprintable():
        raise Problem(
            (*table.path, key),
            show(given),
            "not a text of one line",
            "printable characters in quotes",
        )
    return given


def _digest(table: Table) -> str:
    given = table.need("digest", "32 hexadecimal digits")
    if not isinstance(given, str) or not DIGEST.fullmatch(given):
        raise Problem((*table.path, "digest"), show(given), "not a digest", "32 hexadecimal digits")
    return given
