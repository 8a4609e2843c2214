"""Parse and validate the TOML file of a scenario.

It reads the formats `roamcheck-scenario/1` to `/5`. A ScenarioError gives the location, the
offending value and the fix in one line.
"""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Collection, Mapping
from dataclasses import fields
from tomllib import TOMLDecodeError
from typing import Final

from roamcheck.model.support import formats
from roamcheck.model.support.format_versions import all_versions, newer_version_problem
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.parsing import LimitError
from roamcheck.nodes.support.quoting import printable, show
from roamcheck.nodes.support.toml import parse_toml
from roamcheck.nodes.warning_labels import accepted_label
from roamcheck.spec.filters import (
    Filter,
    FilterError,
    parse_attributes,
    parse_filter,
)

from .data import (
    ASSUMPTIONS,
    FORMAT,
    MESSAGE_KINDS,
    MOVES,
    WORLDS,
    Assumptions,
    Free,
    Heartbeats,
    Scenario,
    ScenarioError,
    ScenarioEvent,
    ScenarioMove,
    ScenarioPublisher,
    ScenarioSubscriber,
)
from .expectations import check_expectations, read_expectations
from .locations import to_scenario_error
from .tables import (
    FieldError,
    KeyPath,
    Table,
    choices_hint,
    format_names,
    require_link,
    require_list,
    require_string,
    respell,
)
from .validation import validate_scenario

_FORMATS: Final = all_versions(FORMAT)  # each version only adds keys
_KEYS: Final = {  # allowed keys by section; "" is the top level
    "": (
        "format",
        "name",
        "title",
        "source",
        "protocol",
        "accept",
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
# What to write instead of a `do` that is only a word of the manual, or a value of `--kinds`.
_GUESSED_MOVES: Final = {
    'do = "link-down", with the link that fails': "partition split link-failure",
    'do = "merge", or "link-up" if there are heartbeats': "heal rejoin",
    'do = "migrate"': "migration broker-move",
    'a "detach", and an "attach" after it': "client-move publisher-move hand-over handover roam",
    'do = "attach"': "join",
    'do = "crash", with state = "durable" or "volatile"': "crash-durable crash-volatile restart",
    'radio = "detected" or "silent" in [assume], and losses = 1 in [free]': "loss lose drop",
}


def parse_scenario(
    text: str,
    *,
    where: str,
    known_protocols: Collection[str] | None = None,
    known_readings: Mapping[str, Collection[str]] | None = None,
) -> Scenario:
    """Parse TOML text; `where` names the file in errors. Raises ScenarioError.

    Protocol and reading names are validated only if the known ones are given.
    """
    text = text.removeprefix("\ufeff")
    data = parse_tables(text, where)
    return _read_and_validate(data, where, text, known_protocols, known_readings)


def parse_tables(text: str, where: str) -> dict[str, object]:
    """Return the tables of a scenario's TOML text, unchecked. Raises ScenarioError."""
    try:
        return parse_toml(text)
    except LimitError as error:
        raise ScenarioError(where, None, str(error), "no scenario needs that much") from None
    except ValueError as error:
        # tomllib raises a plain ValueError for an integer beyond the limit on digits.
        detail = (
            str(error) if isinstance(error, TOMLDecodeError) else "a number has too many digits"
        )
        position = re.search(r"\(at line (\d+), column (\d+)\)$", detail)
        hint = "see https://toml.io/en/v1.0.0"
        if position:
            # Pasted text may have invisible characters, or ones that only look like a space.
            rest = text.split("\n")[int(position[1]) - 1][int(position[2]) - 1 :]
            if not rest[:1].isascii() and unicodedata.category(rest[0]) in ("Zs", "Cf"):
                name = unicodedata.name(rest[0]).lower()
                hint = f"delete the {name} (U+{ord(rest[0]):04X}) there, or type a plain space"
        raise ScenarioError(
            where,
            int(position[1]) if position else None,
            f"not TOML: {printable(detail[:300])}",
            hint,
        ) from None


def from_data(
    data: object,
    where: str,
    *,
    known_protocols: Collection[str] | None = None,
    known_readings: Mapping[str, Collection[str]] | None = None,
) -> Scenario:
    """Parse and validate JSON data in the form that `as_data` returns. Raises ScenarioError."""
    return _read_and_validate(data, where, "", known_protocols, known_readings)


def _read_and_validate(
    data: object,
    where: str,
    text: str,
    protocols: Collection[str] | None,
    readings: Mapping[str, Collection[str]] | None,
) -> Scenario:
    """Return the scenario in the parsed TOML or JSON `data`. Raises ScenarioError.

    `where` names the file, and `text` is its source, used to find line numbers. `protocols` are the
    known names, and `readings` the allowed values of each interpretation of the papers; None skips
    that check.
    """
    try:
        scenario = _read_scenario(data, protocols, readings or {})
        validate_scenario(scenario, protocols, readings)
        check_expectations(scenario.expect, scenario.protocol, protocols)
    except FieldError as problem:
        raise to_scenario_error(problem, where, data, text) from None
    return scenario


def _read_scenario(
    data: object, protocols: Collection[str] | None, readings: Mapping[str, Collection[str]]
) -> Scenario:
    """Convert parsed TOML to a `Scenario`, checking keys and types. Raises FieldError.

    References between the sections are not checked here.
    """
    # Check for unknown keys only once the format is known, since a newer one may have more keys.
    top = Table((), data, None)
    if problem := newer_version_problem(top.get("format")):
        raise FieldError(("format",), None, problem, formats.UPGRADE_HINT)
    if top.get("format") not in _FORMATS:
        actual = show(top.get("format")) if "format" in top.data else None
        raise FieldError(
            ("format",),
            actual,
            "unknown format" if actual else "missing",
            f"this version reads format = {show(_FORMATS[0])} to {show(FORMAT)}",
        )
    top.reject_unknown_keys(_KEYS[""])
    network = Table(("network",), top.get("network", {}), _KEYS["network"])
    links = tuple(
        require_link(("network", "links"), link)
        for link in require_list(("network", "links"), network.get("links", []))
    )
    leaders = network.names("leaders")
    # These are the brokers if the file does not list them.
    mentioned = (*(end for link in links for end in link), *leaders)
    assume = Table(("assume",), top.get("assume", {}), _KEYS["assume"])
    free = Table(("free",), top.get("free", {}), [dashed(field.name) for field in fields(Free)])
    start = Table(("start",), top.get("start", {}), _KEYS["start"])
    return Scenario(
        name=top.name("name"),
        title=top.line("title"),
        source=top.line("source"),
        protocol=respell(top.name("protocol", "mft-pubsub"), protocols),
        accept=_read_accept(top.get("accept", [])),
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
            ScenarioSubscriber(table.key, table.optional_name("at"), table.names("filters"))
            for table in top.tables("subscribers", _KEYS["subscribers"])
        ),
        publishers=tuple(
            ScenarioPublisher(table.key, table.optional_name("at"))
            for table in top.tables("publishers", _KEYS["publishers"])
        ),
        events=tuple(map(_read_event, top.tables("events", _KEYS["events"]))),
        settled=start.choice("subscriptions", ("settled", "none"), "settled") == "settled",
        moves=tuple(
            _read_move(Table(("moves", number), table, None))
            for number, table in enumerate(require_list(("moves",), top.get("moves", [])))
        ),
        free=Free(**{field.name: free.count(dashed(field.name)) for field in fields(Free)}),
        assume=_read_assumptions(assume),
        readings=tuple(
            (name, respell(require_string(("readings", name), value), readings.get(name)))
            for name, value in top.entries("readings")
        ),
        expect=read_expectations(top.get("expect")) if "expect" in top.data else (),
    )


def _read_accept(data: object) -> tuple[str, ...]:
    """Return the labels in `accept`, which is one label or a list of them."""
    entries = data if isinstance(data, list) else [data]
    try:
        return tuple(dict.fromkeys(map(accepted_label, entries)))
    except UsageError as error:
        raise FieldError(("accept",), show(data), str(error)) from None


_RADIO_HINT = (
    'list all pairs of brokers in radio range, such as ["b1", "b2"], including linked ones'
)


def _read_overlay(data: object) -> Heartbeats | None:
    """Return the heartbeat settings in `[overlay]`, or None if the scenario uses no heartbeats."""
    table = Table(("overlay",), data, _KEYS["overlay"])
    if table.data:
        table.require("kind", 'add kind = "heartbeat" for an overlay maintained by heartbeats')
    if table.choice("kind", ("abstract", "heartbeat"), "abstract") == "abstract":
        # Without heartbeats, the overlay (the tree of brokers) changes only by moves.
        table.reject_unknown_keys(("kind",))
        return None
    path = (*table.path, "radio")
    radio = tuple(
        require_link(path, pair) for pair in require_list(path, table.require("radio", _RADIO_HINT))
    )
    misses = table.count("misses") if "misses" in table.data else 1
    if not misses:
        raise FieldError(
            ("overlay", "misses"),
            "0",
            "must be at least 1",
            "it counts the missed rounds before a broker declares itself leader",
        )
    periods = table.count("periods") if "periods" in table.data else None
    return Heartbeats(
        radio=radio,
        misses=misses,
        lost=table.count("lost"),
        late=table.count("late"),
        periods=periods,
    )


def _read_filter(path: KeyPath, table: object) -> Filter:
    try:
        return parse_filter(table)
    except FilterError as error:
        raise FieldError((*path, *error.path), error.found, error.problem, error.hint) from None


def _read_event(table: Table) -> ScenarioEvent:
    publisher = table.name("from")
    try:
        return ScenarioEvent(table.key, publisher, parse_attributes(table.get("attributes", {})))
    except FilterError as error:
        raise FieldError(
            (*table.path, "attributes", *error.path), error.found, error.problem, error.hint
        ) from None


def _read_move(table: Table) -> ScenarioMove:
    """Parse one `[[moves]]` table, whose `do` decides which other keys it needs."""
    guess = dashed(str(table.get("do")).lower())
    for advice, guesses in _GUESSED_MOVES.items():
        if guess in guesses.split():
            path = (*table.path, "do")
            raise FieldError(path, show(table.get("do")), "no such move", f"write {advice}")
    do = table.choice("do", tuple(MOVES))
    required = MOVES[do]
    if "client" in required:
        client = [key for key in ("subscriber", "publisher") if key in table.data]
        if len(client) != 1:
            problem = (
                f"{do} takes a subscriber or a publisher,"
                f" {'not both' if client else 'but has neither'}"
            )
            raise FieldError(table.path, None, problem, "set exactly one")
        # MOVES says "client"; replace that by the key used here, "subscriber" or "publisher".
        required = (client[0], *required[1:])
    # `replay` says whether a subscriber that attaches wants the events that it missed.
    optional = ("replay",) if do == "attach" and "subscriber" in required else ()
    table.reject_unknown_keys(("id", "do", "after", "when", *required, *optional))
    for key in required:
        table.require(key, f"{do} takes {' and '.join(required)}")
    replay = table.get("replay")
    if not isinstance(replay, bool | None):
        raise FieldError(
            (*table.path, "replay"), show(replay), "not a boolean", "expected true or false"
        )
    # The other arguments are plain names; "link" and "state" are parsed below.
    arguments = {key: table.name(key) for key in required if key not in ("link", "state")}
    return ScenarioMove(
        id=table.name("id"),
        do=do,
        after=table.names("after"),
        when=table.choice("when", ("any", "quiescent"), "any"),
        link=require_link((*table.path, "link"), table.require("link"))
        if "link" in required
        else None,
        state=table.choice("state", ("durable", "volatile")) if "state" in required else None,
        replay=replay,
        **arguments,
    )


def _read_assumptions(table: Table) -> Assumptions:
    """Parse `[assume]`. Its `lossy` lists the kinds of message that may be lost."""
    chosen = {
        key.replace("-", "_"): table.choice(key, values)
        for key, values in ASSUMPTIONS.items()
        if key in table.data
    }
    lossy = [respell(kind, MESSAGE_KINDS) for kind in table.names("lossy")]
    if "lossy" in table.data and not lossy:
        raise FieldError(
            ("assume", "lossy"),
            "[]",
            "the list is empty",
            "omit lossy to allow losing every kind of message",
        )
    for kind in lossy:
        if kind not in MESSAGE_KINDS:
            raise FieldError(
                ("assume", "lossy"),
                show(lossy),
                f"{format_names([kind])} is not a message kind",
                choices_hint("kinds", MESSAGE_KINDS, kind.upper()),
            )
    # A world is a named preset of the assumptions.
    world = table.choice("world", tuple(WORLDS)) if "world" in table.data else None
    return Assumptions(
        **chosen, lossy=tuple(kind for kind in MESSAGE_KINDS if kind in lossy), world=world
    )


def dashed(name: str) -> str:
    return name.replace("_", "-")
