"""Reads the scenario format, `roamcheck-scenario/1`.

All that is read is checked; a ScenarioError says in one line where, what was found, and what
would be right.
"""

from __future__ import annotations

import re
import tomllib
from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import fields
from typing import Any, Final

from roamcheck.model import formats
from roamcheck.spec.filters import (
    NAME,
    Filter,
    FilterError,
    parse_attributes,
    parse_filter,
    printable,
    show,
)

from .data import (
    ASSUMPTIONS,
    FORMAT,
    MESSAGE_KINDS,
    MOVES,
    WORLDS,
    Assumptions,
    Event,
    Free,
    Heartbeats,
    Move,
    Publisher,
    Scenario,
    ScenarioError,
    Subscriber,
)
from .expectations import check_expectations, read_expectations
from .tables import Path, Problem, Table, choices, dotted, list_at, listed, pair_at, text_at
from .validation import check

_MAX_BYTES: Final = 1 << 20
_MAX_DOTS: Final = 1000  # on one line: tomllib's time grows with the square of a dotted key
_KEYS: Final = {  # of the file and of its sections
    "": (
        "format",
        "name",
        "title",
        "source",
        "protocol",
        "network",
        "overlay",
        "filters",
        "subscribers",
        "publishers",
        "events",
        "start",
        "moves",
        "free",
        "assume",
        "readings",
        "expect",
    ),
    "network": ("brokers", "leaders", "links"),
    "overlay": ("kind", "radio", "misses", "lost", "late", "periods"),
    "subscribers": ("at", "filters"),
    "publishers": ("at",),
    "events": ("from", "attributes"),
    "start": ("subscriptions",),
    "assume": ("world", *ASSUMPTIONS, "lossy"),
}


def parse_scenario(
    text: str,
    *,
    where: str,
    known_protocols: Collection[str] | None = None,
    known_readings: Mapping[str, Collection[str]] | None = None,
) -> Scenario:
    """From the text of a file that messages call `where`; raises ScenarioError.

    Names of protocols and readings are checked where known.
    """
    size = len(text.encode("utf-8", "surrogatepass"))
    if size > _MAX_BYTES:
        raise ScenarioError(
            where, None, f"{size} bytes are too many", f"a scenario has at most {_MAX_BYTES}"
        )
    for number, line in enumerate(text.split("\n"), 1):
        if line.count(".") > _MAX_DOTS:
            raise ScenarioError(
                where, number, f"more than {_MAX_DOTS} dots on one line", "break the line"
            )
    try:
        data = tomllib.loads(text.removeprefix("\ufeff"))
    except RecursionError:
        raise ScenarioError(
            where, None, "nested too deeply", "no value of a scenario needs more than three levels"
        ) from None
    except ValueError as error:
        said = (
            str(error)
            if isinstance(error, tomllib.TOMLDecodeError)
            else "a number has too many digits"
        )
        at = re.search(r"\(at line (\d+), column \d+\)$", said)
        raise ScenarioError(
            where,
            int(at[1]) if at else None,
            f"not TOML: {printable(said[:300])}",
            "see https://toml.io/en/v1.0.0",
        ) from None
    return _checked(data, where, text, known_protocols, known_readings)


def from_data(
    data: object,
    where: str,
    *,
    known_protocols: Collection[str] | None = None,
    known_readings: Mapping[str, Collection[str]] | None = None,
) -> Scenario:
    """From the tables that as_data gives, checked like a file; raises ScenarioError."""
    return _checked(data, where, "", known_protocols, known_readings)


def _checked(
    data: object,
    where: str,
    text: str,
    protocols: Collection[str] | None,
    readings: Mapping[str, Collection[str]] | None,
) -> Scenario:
    try:
        scenario = _read(data)
        check(scenario, protocols, readings)
        check_expectations(scenario.expect, scenario.protocol, protocols)
    except Problem as problem:
        raise _error(problem, where, data, text) from None
    return scenario


def _read(data: object) -> Scenario:
    top = Table((), data, None)
    if problem := formats.newer_version_problem(top.get("format")):
        raise Problem(("format",), None, problem, formats.UPGRADE_HINT)
    if top.get("format") != FORMAT:
        found = show(top.get("format")) if "format" in top.data else None
        raise Problem(
            ("format",),
            found,
            "no format that is known here" if found else "missing",
            f"this version reads format = {show(FORMAT)}",
        )
    top.only(_KEYS[""])
    network = Table(("network",), top.get("network", {}), _KEYS["network"])
    links = tuple(
        pair_at(("network", "links"), link)
        for link in list_at(("network", "links"), network.get("links", []))
    )
    leaders = network.names("leaders")
    mentioned = (*(end for link in links for end in link), *leaders)
    assume = Table(("assume",), top.get("assume", {}), _KEYS["assume"])
    free = Table(("free",), top.get("free", {}), [dashed(field.name) for field in fields(Free)])
    start = Table(("start",), top.get("start", {}), _KEYS["start"])
    return Scenario(
        name=top.name("name"),
        title=top.line("title"),
        source=top.line("source"),
        protocol=top.name("protocol", "mft-pubsub"),
        brokers=(
            network.names("brokers")
            if "brokers" in network.data
            else tuple(dict.fromkeys(mentioned))
        ),
        leaders=leaders,
        links=links,
        overlay=_read_overlay(top.get("overlay", {})),
        filters=tuple(
            (name, _read_filter(("filters", name), table)) for name, table in top.entries("filters")
        ),
        subscribers=tuple(
            Subscriber(table.key, table.name_if_any("at"), table.names("filters"))
            for table in top.tables("subscribers", _KEYS["subscribers"])
        ),
        publishers=tuple(
            Publisher(table.key, table.name_if_any("at"))
            for table in top.tables("publishers", _KEYS["publishers"])
        ),
        events=tuple(map(_read_event, top.tables("events", _KEYS["events"]))),
        settled=start.choice("subscriptions", ("settled", "none"), "settled") == "settled",
        moves=tuple(
            _read_move(Table(("moves", number), table, None))
            for number, table in enumerate(list_at(("moves",), top.get("moves", [])))
        ),
        free=Free(**{field.name: free.count(dashed(field.name)) for field in fields(Free)}),
        assume=_read_assumptions(assume),
        readings=tuple(
            (name, text_at(("readings", name), value)) for name, value in top.entries("readings")
        ),
        expect=read_expectations(top.get("expect")) if "expect" in top.data else (),
    )


WHO = 'it lists all pairs of brokers that hear each other, as ["b1", "b2"]; links are among them'


def _read_overlay(given: object) -> Heartbeats | None:
    table = Table(("overlay",), given, _KEYS["overlay"])
    if table.data:
        table.need("kind", 'kind = "heartbeat" makes it one by messages')
    if table.choice("kind", ("abstract", "heartbeat"), "abstract") == "abstract":
        table.only(("kind",))
        return None
    path = (*table.path, "radio")
    radio = tuple(pair_at(path, pair) for pair in list_at(path, table.need("radio", WHO)))
    misses = table.count("misses") if "misses" in table.data else 1
    if not misses:
        raise Problem(
            ("overlay", "misses"), "0", "too few", "a broker waits for one round at least"
        )
    periods = table.count("periods") if "periods" in table.data else None
    return Heartbeats(radio, misses, table.count("lost"), table.count("late"), periods)


def _read_filter(path: Path, table: object) -> Filter:
    try:
        return parse_filter(table)
    except FilterError as error:
        raise Problem((*path, *error.path), error.found, error.problem, error.hint) from None


def _read_event(table: Table) -> Event:
    publisher = table.name("from")
    try:
        return Event(table.key, publisher, parse_attributes(table.get("attributes", {})))
    except FilterError as error:
        raise Problem(
            (*table.path, "attributes", *error.path), error.found, error.problem, error.hint
        ) from None


def _read_move(table: Table) -> Move:
    do = table.choice("do", tuple(MOVES))
    wanted = MOVES[do]
    if "client" in wanted:
        client = [key for key in ("subscriber", "publisher") if key in table.data]
        if len(client) != 1:
            problem = (
                f"{do} takes a subscriber or a publisher,"
                f" {'not both' if client else 'and neither is there'}"
            )
            raise Problem(table.path, None, problem, "give one of the two")
        wanted = (client[0], *wanted[1:])
    more = ("replay",) if do == "attach" and "subscriber" in wanted else ()
    table.only(("id", "do", "after", "when", *wanted, *more))
    for key in wanted:
        table.need(key, f"{do} takes {' and '.join(wanted)}")
    replay = table.get("replay")
    if not isinstance(replay, bool | None):
        raise Problem((*table.path, "replay"), show(replay), "not a truth value", "true or false")
    arguments = {key: table.name(key) for key in wanted if key not in ("link", "state")}
    return Move(
        id=table.name("id"),
        do=do,
        after=table.names("after"),
        when=table.choice("when", ("any", "quiescent"), "any"),
        link=pair_at((*table.path, "link"), table.need("link")) if "link" in wanted else None,
        state=table.choice("state", ("durable", "volatile")) if "state" in wanted else None,
        replay=replay,
        **arguments,
    )


def _read_assumptions(table: Table) -> Assumptions:
    chosen = {
        key.replace("-", "_"): table.choice(key, values)
        for key, values in ASSUMPTIONS.items()
        if key in table.data
    }
    lossy = table.names("lossy")
    if "lossy" in table.data and not lossy:
        raise Problem(
            ("assume", "lossy"), "[]", "names no kind of message", "leave it out for every kind"
        )
    for kind in lossy:
        if kind not in MESSAGE_KINDS:
            raise Problem(
                ("assume", "lossy"),
                show(lossy),
                f"{listed([kind])} is no kind of message",
                choices("kinds", MESSAGE_KINDS, kind.upper()),
            )
    world = table.choice("world", tuple(WORLDS)) if "world" in table.data else None
    return Assumptions(
        **chosen, lossy=tuple(kind for kind in MESSAGE_KINDS if kind in lossy), world=world
    )


def dashed(name: str) -> str:
    return name.replace("_", "-")


# ---- where a problem is --------------------------------------------------------------------------

DEPTH: Final = {  # how many keys a header has
    **dict.fromkeys(("network", "overlay", "filters", "start", "free", "assume", "readings"), 1),
    **dict.fromkeys(("subscribers", "publishers", "events", "moves", "expect"), 2),
}
_PART: Final = re.compile(r"""[A-Za-z0-9_-]+|"[^"]*"|'[^']*'""")


def _error(problem: Problem, where: str, data: Any, text: str) -> ScenarioError:
    """`[subscribers.s3] at = "b9": no such broker`, with its line."""
    path = problem.path
    # by its id, if it has one
    if path[:1] == ("moves",) and len(path) > 1 and isinstance(data["moves"][path[1]], Mapping):
        given = data["moves"][path[1]].get("id")
        path = (
            "moves",
            given if isinstance(given, str) and NAME.fullmatch(given) else path[1],
            *path[2:],
        )
    depth = DEPTH.get(str(path[0]), 0) if path else 0
    depth = depth if len(path) > depth or (len(path) == depth and problem.found is None) else 0
    section, keys = dotted(path[:depth]), dotted(path[depth:])
    label = " ".join(
        filter(
            None,
            (f"[{section}]" if section else "", " = ".join(filter(None, (keys, problem.found)))),
        )
    )
    return ScenarioError(
        where,
        _line(text, problem.path),
        f"{label}: {problem.problem}" if label else problem.problem,
        problem.hint,
    )


def _line(text: str, path: Path) -> int | None:
    """The line of the innermost table or key of the path that stands at the beginning of a line.
    tomllib tells no lines; this is a guess good enough for a message, on a text that tomllib has
    accepted.
    """
    lines: dict[Path, int] = {}
    seen: Counter[Path] = Counter()  # [[headers]]
    header: Path = ()
    quotes: str | None = None  # inside a string of several lines
    for number, line in enumerate(text.split("\n"), 1):
        line, opens = (
            line.strip(),
            None if quotes else next((q for q in ('"""', "'''") if line.count(q) % 2), None),
        )
        if quotes:
            quotes = None if line.count(quotes) % 2 else quotes
        elif line.startswith("[") and "," not in line.partition("]")[0]:
            header = tuple(part.strip("\"'") for part in _PART.findall(line.partition("]")[0]))
            lines.setdefault(header, number)
            if line.startswith("[["):
                seen[header] += 1
                header = (*header, seen[header] - 1)
                lines.setdefault(header, number)
        elif not line.startswith("#") and "=" in line:
            keys: Path = tuple(part.strip("\"'") for part in _PART.findall(line.partition("=")[0]))
            for length in range(1, min(len(keys), 4) + 1):
                lines.setdefault((*header, *keys[:length]), number)
        quotes = quotes or opens
    return next(
        (lines[path[:length]] for length in range(len(path), 0, -1) if path[:length] in lines), None
    )
