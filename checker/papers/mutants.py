"""Plant one-line bugs (mutants) in the papers' algorithms, to show that the properties catch bugs.

A mutant is *killed* (caught) if, in a bundled scenario, it violates a property that otherwise
holds, or raises an exception ("step-failed"). It is *equivalent* if it leaves every scenario's
state graph unchanged.

`mutants.toml` defines the mutants and `kills.toml` records their kills. Mutants that only send
redundant messages are omitted, because no property limits the number of messages.
"""

from __future__ import annotations

import tomllib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from importlib.resources import files
from types import ModuleType
from typing import Any

from roamcheck.nodes.errors import UsageError
from roamcheck.spec.protocols import PROTOCOLS

from .coverage.instrumentation import (
    function_spans,
    reachable_functions,
    recompile_edited,
    source,
    tags,
)

DATA = files(__package__)
FAULTS = tomllib.loads((DATA / "mutants.toml").read_text(encoding="utf-8"))
KILLS = tomllib.loads((DATA / "kills.toml").read_text(encoding="utf-8"))


class MutantError(UsageError):
    """A mutant is unknown, or no longer matches the source."""


@dataclass(frozen=True, slots=True)
class Kill:
    """The configuration and property that kill a mutant."""

    scenario: str
    protocol: str
    readings: str  # how ambiguous passages are read, e.g. "printed matching=first-broker"
    property: str  # or "step-failed"
    world: str = "ideal"


@dataclass(frozen=True, slots=True)
class Mutant:
    """A textual substitution in an algorithm module.

    `line` is the number of a line in the paper's pseudocode, or else the name of a function.
    """

    name: str
    algorithm: str  # "TR19 Alg. 6"; "clients", "returns"
    line: str
    module: str
    original: str  # must occur exactly once at `line`
    replacement: str
    description: str
    killed_by: Kill | None
    reason: str = ""  # why it is equivalent

    @property
    def status(self) -> str:
        """One of "killed", "equivalent" and "survives"; the tests allow no survivors."""
        if self.killed_by:
            return "killed"
        return "equivalent" if self.reason else "survives"


def _registry() -> Iterator[Mutant]:
    """Yield the mutants of `mutants.toml`, each with its recorded kill from `kills.toml`."""
    for section in FAULTS["algorithms"]:
        for line, slug, original, replacement, description in section["faults"]:
            location = f"l{line}" if line.isdigit() else line.replace("_", "-")
            name = f"{section['prefix']}-{location}-{slug}"
            yield Mutant(
                name=name,
                algorithm=section["cites"],
                line=line,
                module=section["module"],
                original=original,
                replacement=replacement,
                description=description,
                killed_by=Kill(*KILLS[name]) if name in KILLS else None,
                reason=FAULTS["equivalent"].get(name, ""),
            )


MUTANTS: Mapping[str, Mutant] = {mutant.name: mutant for mutant in _registry()}


def as_rows() -> list[dict[str, Any]]:
    """Return the rows of `roamcheck list mutants`."""
    return [_row(mutant) for mutant in MUTANTS.values()]


def _row(mutant: Mutant) -> dict[str, Any]:
    kill = mutant.killed_by
    killed_by = (
        None
        if kill is None
        else {
            name: getattr(kill, name)
            for name in ("scenario", "property", "protocol", "readings", "world")
        }
    )
    return {
        "name": mutant.name,
        "algorithm": mutant.algorithm,
        "line": mutant.line,
        "status": mutant.status,
        "killed_by": killed_by,
    }


# ---- applying mutants ----------------------------------------------------------------------------


def mutant_named(name: str) -> Mutant:
    if name not in MUTANTS:
        raise MutantError(f"unknown mutant {name!r}; see `roamcheck list mutants`")
    return MUTANTS[name]


def apply(
    name: str, algorithms: Mapping[str, ModuleType] | None = None
) -> Mapping[str, ModuleType]:
    """Return the mutated algorithm modules, for `ScenarioConfig.model`. Raises MutantError.

    If the modules in `algorithms` are instrumented, as for coverage, so are the returned ones.
    """
    mutant = mutant_named(name)

    def mutate(module: str, text: str) -> str:
        return mutated_source(mutant, text) if module == mutant.module else text

    return recompile_edited(mutate, algorithms)


def mutated_source(mutant: Mutant, text: str | None = None) -> str:
    """Return the mutated source. Raises MutantError unless the original text occurs exactly
    once.
    """
    lines = (text or source(mutant.module)).splitlines(keepends=True)
    # One line number, counted from 1, for each occurrence of the text to replace.
    hits = [
        number
        for number in lines_of(mutant)
        for _ in range(lines[number - 1].count(mutant.original))
    ]
    if len(hits) != 1:
        raise MutantError(
            f"{mutant.name}: {mutant.original!r} occurs {len(hits)} times at {mutant.algorithm}"
            f" l.{mutant.line}; it must occur once"
        )
    lines[hits[0] - 1] = lines[hits[0] - 1].replace(mutant.original, mutant.replacement)
    return "".join(lines)


def lines_of(mutant: Mutant) -> list[int]:
    """Return the source line numbers that `mutant.line` refers to.

    `mutant.line` is the name of a function, or the number of a pseudocode line, which comments in
    the source cite.
    """
    if mutant.line.isdigit():
        return [
            number
            for number, printed in tags(mutant.module).items()
            if int(mutant.line) in printed[0]
        ]
    return [
        number
        for name, (first, last) in function_spans(mutant.module).items()
        if name == mutant.line
        for number in range(first, last + 1)
    ]


def protocols_of(mutant: Mutant) -> list[str]:
    """Return the protocols that can call the mutated function."""
    functions = {
        name
        for number in lines_of(mutant)
        for name, (first, last) in function_spans(mutant.module).items()
        if first <= number <= last
    }
    return [
        p.name
        for p in PROTOCOLS.values()
        if any((mutant.module, name) in reachable_functions(p) for name in functions)
    ]
