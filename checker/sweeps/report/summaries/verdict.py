"""Decides whether a sweep passes, from its stored results.

A `Gate` holds the user's pass criteria: whether warnings fail the sweep (strict mode), and which
warnings are accepted. The stored results do not depend on these criteria. So a later `report` or
`--resume` may apply different ones.
"""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from typing import TYPE_CHECKING, NamedTuple

import pyarrow as pa

from roamcheck.checker.support.text import plural
from roamcheck.checker.sweeps.plans.rows import OUTCOMES, GateFacts
from roamcheck.checker.sweeps.plans.sweep import NETWORK, PROBABILITY, SCENARIOS, SweepPlan
from roamcheck.checker.sweeps.report.migration import reporting_damage, sweep_manifest
from roamcheck.checker.sweeps.runners.answers import stored_conclusion
from roamcheck.checker.sweeps.schema import (
    FAILING,
    SETTINGS,
    JobRow,
    Row,
    stored_warnings,
)
from roamcheck.checker.sweeps.stores.parquet import table_rows
from roamcheck.checker.sweeps.stores.seed_record import planned_seeds
from roamcheck.checker.sweeps.stores.store import DEVIATIONS, HUNT, SCOPES, Store
from roamcheck.checker.verdicts.exit_code import ExitCode, worst
from roamcheck.checker.verdicts.gate import Gate, warnings_json
from roamcheck.checker.verdicts.unreached import Unreached
from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.spec.protocols import PROTOCOLS

from .unreached import unreached_code

if TYPE_CHECKING:
    from roamcheck.checker.sweeps.plans.hunts.verdict import HuntsVerdict

COLUMNS = (
    *("number", "network", "label", "scenario", "outcome", "exit_code"),
    *("warnings", "warning_codes", "warning_subjects", "gate_facts"),
    *("seed", "place", "protocol", "loss", *SETTINGS),
    *("fault_model", "complete", "bounded", "states", "verdicts"),
)
# Random searches that agree in these columns are judged only once.
SEARCH_KEYS = ("number", "outcome", "exit_code", "gate_facts", "warnings", "warning_codes")
EXIT_CODES = {outcome: code for code, outcome in OUTCOMES.items()}
OLD_ROWS = CodedWarning(
    Code.OLD_RESULT, "an older release stored this without the codes of warnings; repeat the sweep"
)


class Failure(NamedTuple):
    """A property that has failed in a configuration. An unreachable goal has no trace."""

    number: int
    name: str
    length: int | None


@dataclass
class Configuration:
    """What the jobs of one configuration, or of one scope, have found."""

    name: str = ""
    code: ExitCode = ExitCode.HOLDS  # without strict mode
    has_error: bool = False
    has_violation: bool = False  # `code` may be an error's, which outranks a violation
    exploration: JobRow = field(default_factory=JobRow)
    notices: list[CodedWarning] = field(default_factory=list)
    doubted: set[str] = field(default_factory=set)  # labels of the warnings that fail strict mode
    tested: set[str] = field(default_factory=set)

    def add(self, row: JobRow) -> None:
        # Drop repeated words, since some labels begin with the model's name.
        words = f"{row.get('network') or ''} {row.get('label') or ''} {row.get('scenario') or ''}"
        self.name = " ".join(dict.fromkeys(words.split()))
        code = row.get("exit_code")
        if code is None:  # the oldest grids have only an outcome
            code = EXIT_CODES.get(row["outcome"], ExitCode.UNDECIDED)
        self.code = worst([self.code, ExitCode(code)])
        self.has_error |= row.get("outcome") == "error"
        self.has_violation |= code == ExitCode.VIOLATED
        if row.get("seed") is None:
            self.exploration = row
        facts = GateFacts(**json.loads(row.get("gate_facts") or "{}"))
        unlisted = (CodedWarning.stored(label, text) for label, text in facts.unlisted)
        warnings = [OLD_ROWS] if row.get("warning_codes") is None else stored_warnings(row)
        self.notices = [*dict.fromkeys([*self.notices, *warnings, *unlisted])]
        self.doubted.update(facts.doubts, [OLD_ROWS.label])
        self.tested.update(facts.tested)

    @property
    def outcome(self) -> str:
        """The outcome of the configuration's worst job."""
        if self.has_violation:
            return "violated"
        if self.has_error:
            return "error"
        if self.exploration.get("outcome") == "not-applicable":
            return "not-applicable"
        return OUTCOMES.get(self.code, "error")

    @property
    def doubts(self) -> list[CodedWarning]:
        return [each for each in self.notices if each.label in self.doubted]


@dataclass(frozen=True)
class SweepVerdict:
    """The verdict on a sweep of checks. `HuntsVerdict` plays the same role for random runs."""

    gate: Gate
    configurations: Mapping[int, Configuration]  # by number
    missing: int = 0  # the jobs without a row
    has_ended_early: bool = False
    # The remaining fields serve the printed summary. `kind` and `asked` are from the manifest.
    kind: str = NETWORK
    asked: Row = field(default_factory=dict)
    failures: Sequence[Failure] = ()
    unreached: Mapping[str, Sequence[Unreached]] = field(default_factory=dict)  # by variant
    # By number, for a sweep of scenarios that passes: the steps that each audit has confirmed.
    audited: Mapping[int, int] = field(default_factory=dict)

    @cached_property
    def doubts(self) -> list[CodedWarning]:
        return [warning for each in self.configurations.values() for warning in each.doubts]

    @cached_property
    def lenient_code(self) -> ExitCode:
        codes = {each.code for each in self.configurations.values()}
        if self.missing or self.has_ended_early:
            codes.add(ExitCode.UNDECIDED)
        return worst(codes)

    @cached_property
    def unchecked(self) -> list[str]:
        """The protocols to which no scenario or property applies. They fail a strict sweep.

        `--protocol all` asks for whichever protocols apply, so one of them is enough.
        """
        skipped, checked = set[str](), set[str]()
        for each in self.configurations.values():
            protocol = each.exploration.get("protocol") or "the protocol"
            (skipped if each.outcome == "not-applicable" else checked).add(protocol)
        if checked and "all" in self.asked.get("protocols", ()):
            skipped -= PROTOCOLS.keys()
        return [] if self.unfinished else sorted(skipped - checked)

    @property
    def exit_code(self) -> ExitCode:
        code = self.gate.exit_code(self.lenient_code, self.doubts)
        return worst([code, ExitCode.UNDECIDED]) if self.gate.is_strict and self.unchecked else code

    @property
    def passes_strict(self) -> bool:
        return not self.reasons

    @cached_property
    def passing(self) -> set[int]:
        """The numbers of the configurations that pass in strict mode, given what is accepted."""
        return {
            number
            for number, each in self.configurations.items()
            if each.code is ExitCode.HOLDS and not self.gate.objections(each.doubts)
        }

    @cached_property
    def notices(self) -> list[CodedWarning]:
        """Each distinct warning, prefixed with the name of the first configuration that has it."""
        owners: dict[tuple[CodedWarning, str], list[str]] = defaultdict(list)
        for each in self.configurations.values():
            for warning in each.notices:
                owners[warning, warning.label].append(each.name)
        warnings = []
        for (warning, _), (first, *others) in owners.items():
            where = f"{first} and {len(others):,} more" if others else first
            warnings.append(warning.reworded(f"{where}: {warning}") if first else warning)
        return warnings

    @cached_property
    def reasons(self) -> list[str]:
        """Why the sweep does not pass in strict mode."""
        nouns = {ExitCode.VIOLATED: "a violation", ExitCode.HOLDS: "a warning"}
        counts = Counter(
            nouns.get(each.code, "a failed job" if each.has_error else "an undecided search")
            for number, each in self.configurations.items()
            if number not in self.passing
        )
        reasons = [f"{noun} in {plural(n, 'configuration')}" for noun, n in counts.items()]
        reasons += (f"nothing was checked for {name}" for name in self.unchecked)
        if self.unfinished:
            reasons.append(f"{self.unfinished}, so continue with --resume")
        return reasons

    @property
    def unfinished(self) -> str:
        """What is left to do, if anything is."""
        if self.missing:
            return f"{plural(self.missing, 'job')} missing"
        return "the sweep has not finished" if self.has_ended_early else ""

    @property
    def passes_warnings_aside(self) -> bool:
        return self.lenient_code is ExitCode.HOLDS and not (self.gate.is_strict and self.unchecked)

    def to_json(self) -> Row:
        return {
            "exit_code": int(self.exit_code),
            "passes_strict": self.passes_strict,
            "reasons": self.reasons,
            **warnings_json(self.notices),
            **self.gate.to_json(self.notices),
        }

    @cached_property
    def unused_accepts(self) -> list[str]:
        return self.gate.unused(self.notices)

    def configuration_json(self, number: int) -> Row:
        """Return the entries of a configuration's JSON result that depend on the pass criteria."""
        if self.gate == Gate():
            return {}
        own = self.configurations[number]
        return {
            "exit_code": int(self.gate.exit_code(own.code, own.doubts)),
            "passes_strict": number in self.passing,
            "accepted": self.gate.accepted(own.notices),
            "unused_accepts": self.unused_accepts,
        }


def judge_sweep(
    store: Store, gate: Gate, plan: SweepPlan | None = None
) -> SweepVerdict | HuntsVerdict:
    """Return the verdict on a sweep of any kind. Raises FileError and SparkJobError.

    A resumed sweep may still have rows for earlier parameter values. If `plan` is given, only the
    rows of its jobs count.
    """
    manifest = sweep_manifest(store)
    kind = manifest["kind"]
    if kind == HUNT:
        from roamcheck.checker.sweeps.plans.hunts.verdict import judge_hunts  # slow to import

        return judge_hunts(store, gate)
    if kind == DEVIATIONS:
        return replace(judge_conclusion(store, gate), kind=kind, asked=manifest["asked"])
    stored = store.stored()
    parts = store.summarize(distinct_rows, COLUMNS)
    texts = {text for own, _ in parts for text in own}
    rows: list[JobRow] = [*map(json.loads, sorted(texts))]
    if plan is not None and kind in (NETWORK, PROBABILITY):
        numbers = {stored.firsts[job.key].number for job in plan.jobs if job.key in stored.firsts}
        rows = [row for row in rows if row["number"] in numbers]
        missing = len(plan.jobs) - len(numbers)
    else:
        missing = max(0, manifest["questions"] - stored.explorations)
        missing += stored.missing_searches(planned_seeds(manifest) or 0)
    with reporting_damage(store.location):
        configurations = by_number(rows)
    if kind == SCOPES:
        count = len(manifest["asked"]["scopes"])
        entries = len(manifest["asked"]["configurations"])
        for index in range(entries):
            drop_refuted([each for n, each in configurations.items() if n // count == index])
        missing = max(missing, count * entries - len(configurations))
    failures = [each for _, own in parts for each in own if each.number in configurations]
    audited: dict[int, int] = {}
    if kind == SCENARIOS and all(each.code is ExitCode.HOLDS for each in configurations.values()):
        with reporting_damage(store.location):
            for part in store.summarize(audited_steps, ("number", "seed", "outcome", "result")):
                audited |= part
    return SweepVerdict(
        gate,
        configurations,
        missing,
        kind=kind,
        asked=manifest["asked"],
        failures=failures,
        unreached=unreached_code(store, {row.get("protocol") or "" for row in rows}),
        audited=audited,
    )


def audited_steps(tables: Iterable[pa.Table]) -> dict[int, int]:
    """Return the steps that the audit has confirmed in each exploration that holds, by number.

    The count comes from the stored result, since earlier releases chose other checks to audit.
    """
    return {
        row["number"]: (json.loads(row["result"] or "{}").get("audit") or {}).get("steps", 0)
        for table in tables
        for row in table.filter(table["seed"].is_null()).to_pylist()
        if row["outcome"] == "holds"
    }


def judge_conclusion(store: Store, gate: Gate) -> SweepVerdict:
    text = stored_conclusion(store)
    if text is None:
        return SweepVerdict(gate, {}, has_ended_early=True)
    with reporting_damage(store.location):
        conclusion = json.loads(text)
        row = conclusion.get("row")
        if row is None:  # an older release has stored no exit code
            properties = conclusion["result"]["properties"].values()
            verdicts = {each["verdict"] for each in properties if each["required"]}
            row = {"outcome": "violated" if verdicts & {"violated", "never"} else "undecided"}
        configurations = by_number([row | {"number": 0}])
        return SweepVerdict(gate, configurations, failures=json_failures(conclusion["result"]))


def json_failures(result: Row) -> list[Failure]:
    """Return the required properties that fail in a JSON result, with configuration number 0."""
    return [
        Failure(0, name, each["length"])
        for name, each in result["properties"].items()
        if each["required"] and each["verdict"] in FAILING
    ]


def distinct_rows(tables: Iterable[pa.Table]) -> tuple[set[str], set[Failure]]:
    """Return the distinct rows as JSON texts, and the properties that failed.

    The texts are few, since the rows of one configuration's seeds hardly differ.
    """
    texts = set[str]()
    failures = set[Failure]()
    for table in tables:
        failures.update(shortest_failures(table))
        for row in table_rows(without_repeats(table.drop_columns("verdicts"))):
            if row["seed"] is not None:
                row |= {"seed": 0, "states": 0}  # so that searches in different tables match
            texts.add(json.dumps(row))
    return texts, failures


def without_repeats(table: pa.Table) -> pa.Table:
    """Drop the rows that repeat another's SEARCH_KEYS, since Python reads millions too slowly."""
    import pyarrow.compute as pc

    keys = {"is_search": table["seed"].is_valid()}
    for name in {*SEARCH_KEYS} & {*table.column_names}:  # an older release has fewer
        column = table[name]
        keys[name] = pc.binary_join(column, "\0") if pa.types.is_list(column.type) else column
    numbered = pa.table(keys | {"row": pa.array(range(len(table)), pa.int64())})
    firsts = numbered.group_by([*keys], use_threads=False).aggregate([("row", "min")])
    return table.take(firsts["row_min"])


def shortest_failures(table: pa.Table) -> list[Failure]:
    import pyarrow.compute as pc

    failed = table.select(["number", "verdicts"]).filter(pc.equal(table["outcome"], "violated"))
    lists = failed["verdicts"].combine_chunks()
    entries = pa.Table.from_struct_array(lists.flatten())
    entries = entries.append_column("number", failed["number"].take(lists.value_parent_indices()))
    entries = entries.filter(pc.is_in(entries["verdict"], pa.array(FAILING)))
    groups = entries.group_by(["number", "property"], use_threads=False)
    rows = groups.aggregate([("length", "min")]).to_pylist()
    return [Failure(row["number"], row["property"], row["length_min"]) for row in rows]


def by_number(rows: Iterable[JobRow]) -> dict[int, Configuration]:
    configurations: dict[int, Configuration] = defaultdict(Configuration)
    for row in rows:
        configurations[row["number"]].add(row)
    return dict(sorted(configurations.items()))


def drop_refuted(scopes: Sequence[Configuration]) -> None:
    """Drop the warnings that another network size (scope) disproves, as the `check` command does.

    For example, a small scope may warn that a move never happens. That warning is dropped if the
    move happens in a larger scope that passes.
    """
    closed = [each for each in scopes if each.code is ExitCode.HOLDS]

    def is_refuted(warning: CodedWarning) -> bool:
        if warning.code is Code.VACUOUS:
            return any(warning.subject in each.tested for each in closed)
        is_refutable = warning.code in (Code.UNUSED_MOVE, Code.UNUSED_FUNCTION, Code.NO_HOP)
        return is_refutable and any(warning not in e.notices for e in closed)

    for scope in scopes:
        scope.notices = [each for each in scope.notices if not is_refuted(each)]
