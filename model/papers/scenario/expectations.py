"""Read and write the `[expect]` section of a scenario file: which properties should hold or fail.

Tests compare these expectations with the actual verdicts. They never affect a verdict. An entry may
name a set of readings (interpretations of the papers), or a variant:

[expect]                                   # under the file's own protocol and readings
no-duplicate = "violated"
delivered = { violated-within = 12 }       # by a run of at most 12 steps

[[expect]]                                 # or, each under a protocol and named readings
protocol = "mft-pubsub"
readings = "amended"

[[expect]]                                 # a variant, whose own properties may be listed too
protocol = "mine.py:fixed"                 # relative to the scenario's file
small_table = "holds"
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

from roamcheck.nodes.support.quoting import show
from roamcheck.spec.properties import PROPERTIES
from roamcheck.spec.protocols import KNOWN_PROTOCOLS
from roamcheck.spec.readings import NAMED_SETS

from .data import JSON, Expectation, Expected, is_variant
from .tables import FieldError, KeyPath, Table, choices_hint, respell

HOLDS: Final = "holds"
VIOLATED: Final = "violated"
WITHIN: Final = "violated-within"
_HINT: Final = f'write "{HOLDS}", "{VIOLATED}" or {{ {WITHIN} = 12 }}'


def read_expectations(value: object) -> tuple[Expectation, ...]:
    """Parse the value of `expect`, a table or a list of tables. Raises FieldError."""
    if isinstance(value, list):
        return tuple(
            _read_expectation(("expect", number), table) for number, table in enumerate(value)
        )
    return (_read_expectation(("expect",), value),)


def _read_expectation(path: KeyPath, value: object) -> Expectation:
    """Parse one table of expected verdicts. `path` is its location in the file, for errors."""
    keys = ("protocol", "readings", *PROPERTIES)
    file = value.get("protocol") if isinstance(value, dict) else None
    if not is_variant(file):
        file = None
    # Allow any key for a variant: its own properties are unknown here, since reading a scenario
    # runs no user code.
    table = Table(path, value, None if file else keys)
    names = sorted(table.data.keys() - {"protocol", "readings"})
    protocol = file or table.optional_name("protocol")
    return Expectation(
        protocol and respell(protocol, KNOWN_PROTOCOLS),
        table.choice("readings", tuple(NAMED_SETS)) if "readings" in table.data else None,
        tuple(_read_expected(table, name) for name in names),
    )


def _read_expected(table: Table, name: str) -> Expected:
    """Parse the verdict for property `name`: "holds", "violated" or {violated-within = STEPS}."""
    value = table.get(name)
    path = (*table.path, name)
    if isinstance(value, dict):
        steps = Table(path, value, (WITHIN,)).require(WITHIN, _HINT)
        if isinstance(steps, bool) or not isinstance(steps, int) or not 0 <= steps < 2**31:
            raise FieldError((*path, WITHIN), show(steps), "not a number of steps", _HINT)
        # True: a violation is expected, within `steps` steps.
        return Expected(name, True, steps)
    if isinstance(value, str):
        value = respell(value, (HOLDS, VIOLATED))
    if value not in (HOLDS, VIOLATED):
        raise FieldError(path, show(value), "no such expectation", _HINT)
    return Expected(name, value == VIOLATED)


def check_expectations(
    expect: tuple[Expectation, ...], default_protocol: str, protocols: Collection[str] | None
) -> None:
    """Raise FieldError for an unknown protocol or a repeated (protocol, readings) pair.

    `readings` names a set of interpretations of the papers. An entry without a protocol has
    `default_protocol`. `protocols` are the known names; None accepts any.
    """
    # The index of the first entry for each (protocol, readings) pair.
    seen: dict[tuple[str, str | None], int] = {}
    for number, expectation in enumerate(expect):
        path: KeyPath = ("expect", number) if len(expect) > 1 else ("expect",)
        if (
            expectation.protocol is not None
            and protocols is not None
            and expectation.protocol not in protocols
            and not is_variant(expectation.protocol)
        ):
            raise FieldError(
                (*path, "protocol"),
                show(expectation.protocol),
                "no such protocol",
                choices_hint("protocols", protocols, expectation.protocol),
            )
        first = seen.setdefault(
            (expectation.protocol or default_protocol, expectation.readings), number
        )
        if first != number:
            raise FieldError(
                path,
                None,
                f"duplicates entry {first + 1} (same protocol and readings)",
                "merge the two entries",
            )


def expectations_data(expect: tuple[Expectation, ...]) -> list[JSON]:
    """Serialize expectations to the tables that `read_expectations` accepts."""
    tables: list[JSON] = []
    for expectation in expect:
        table: dict[str, JSON] = {}
        if expectation.protocol is not None:
            table["protocol"] = expectation.protocol
        if expectation.readings is not None:
            table["readings"] = expectation.readings
        for expected in expectation.properties:
            if expected.within is not None:
                table[expected.property] = {WITHIN: expected.within}
            else:
                table[expected.property] = VIOLATED if expected.violated else HOLDS
        tables.append(table)
    return tables
