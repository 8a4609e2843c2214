"""Decides whether a sweep passes, from its stored results and the doubts that a `Gate` accepts."""

from __future__ import annotations

import json
from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property

import pyarrow as pa

from roamcheck.checker.support.storage.damage import reporting_damage
from roamcheck.checker.support.text import plural
from roamcheck.checker.sweeps.plans.configurations import (
    Configuration,
    Failure,
    by_number,
    stored_configurations,
)
from roamcheck.checker.sweeps.plans.sweep import NETWORK, PROBABILITY, SCENARIOS, SweepPlan
from roamcheck.checker.sweeps.report.opening import sweep_manifest
from roamcheck.checker.sweeps.runners.answers import stored_conclusion
from roamcheck.checker.sweeps.schema import (
    FAILING,
    Row,
)
from roamcheck.checker.sweeps.stores.seed_record import planned_seeds
from roamcheck.checker.sweeps.stores.store import DEVIATIONS, HUNT, SCOPES, Store
from roamcheck.checker.verdicts.exit_code import ExitCode, worst
from roamcheck.checker.verdicts.gate import Gate, warnings_json
from roamcheck.checker.verdicts.unreached import Unreached
from roamcheck.nodes.warning_codes import CodedWarning
from roamcheck.spec.protocols import PROTOCOLS
lazy from roamcheck.checker.sweeps.plans.hunts.verdict import HuntsVerdict, judge_hunts

from .unreached import unreached_code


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
    def code_apart_from_doubts(self) -> ExitCode:
        codes = {each.code for each in self.configurations.values()}
        if self.unfinished or self.unchecked:
            codes.add(ExitCode.UNDECIDED)
        return worst(codes)

    @cached_property
    def unchecked(self) -> list[str]:
        """The protocols to which no scenario or property applies. They leave a sweep undecided.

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
        return self.gate.exit_code(self.code_apart_from_doubts, self.doubts)

    @property
    def passes_strict(self) -> bool:
        """Whether the sweep passes with only the doubts accepted that `accept` names."""
        return replace(self, gate=self.gate.strictly()).exit_code is ExitCode.HOLDS

    def accepting_all(self) -> SweepVerdict:
        return replace(self, gate=self.gate.accepting_all())

    def outcome_of(self, configuration: Configuration) -> str:
        """Return the configuration's outcome, or "doubted" if it holds but for a doubt."""
        is_doubted = configuration.outcome == "holds" and self.gate.objections(configuration.doubts)
        return "doubted" if is_doubted else configuration.outcome

    @cached_property
    def accepted_by_files(self) -> tuple[str, ...]:
        """The labels of the warnings that scenarios accept themselves, wherever they are given."""
        labels = {label for each in self.configurations.values() for label in each.accepted}
        return tuple(sorted(labels - {each.label for each in self.doubts}))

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
        """Why the sweep does not pass."""
        nouns = {ExitCode.VIOLATED: "a violation", ExitCode.HOLDS: "a doubt"}
        counts = Counter(
            nouns.get(each.code, "a failed job" if each.has_error else "an undecided search")
            for each in self.configurations.values()
            if self.gate.exit_code(each.code, each.doubts) is not ExitCode.HOLDS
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

    def to_json(self) -> Row:
        return {
            "exit_code": int(self.exit_code),
            "passes_strict": self.passes_strict,
            "reasons": self.reasons,
            **warnings_json(self.notices),
            **replace(self.gate, of_model=self.accepted_by_files).to_json(self.notices),
        }

    @cached_property
    def unused_accepts(self) -> list[str]:
        return self.gate.unused(self.notices)

    def configuration_json(self, number: int) -> Row:
        """Return the entries of a configuration's JSON result that depend on the whole sweep."""
        return {"unused_accepts": self.unused_accepts} if self.gate.accept else {}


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
        return judge_hunts(store, gate)
    if kind == DEVIATIONS:
        return replace(judge_conclusion(store, gate), kind=kind, asked=manifest["asked"])
    stored = store.stored()
    with reporting_damage(store.location):
        configurations, failures = stored_configurations(store)
    if plan is not None and kind in (NETWORK, PROBABILITY):
        numbers = {stored.firsts[job.key].number for job in plan.jobs if job.key in stored.firsts}
        configurations = {n: each for n, each in configurations.items() if n in numbers}
        missing = len(plan.jobs) - len(numbers)
    else:
        missing = max(0, manifest["questions"] - stored.explorations)
        missing += stored.missing_searches(planned_seeds(manifest) or 0)
    if kind == SCOPES:
        planned = len(manifest["asked"]["scopes"]) * len(manifest["asked"]["configurations"])
        missing = max(missing, planned - len(configurations))
    protocols = {row.get("protocol") or "" for each in configurations.values() for row in each.rows}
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
        failures=[each for each in failures if each.number in configurations],
        unreached=unreached_code(store, protocols),
        audited=audited,
    )


def audited_steps(tables: Iterable[pa.Table]) -> dict[int, int]:
    """Return the steps that the audit has confirmed in each exploration, by number."""
    return {
        row["number"]: (json.loads(row["result"] or "{}").get("audit") or {}).get("steps", 0)
        for table in tables
        for row in table.filter(table["seed"].is_null()).to_pylist()
        if row["outcome"] != "not-applicable"
    }


def judge_conclusion(store: Store, gate: Gate) -> SweepVerdict:
    text = stored_conclusion(store)
    if text is None:
        return SweepVerdict(gate, {}, has_ended_early=True)
    with reporting_damage(store.location):
        conclusion = json.loads(text)
        configurations = by_number([conclusion["row"] | {"number": 0}])
        return SweepVerdict(gate, configurations, failures=json_failures(conclusion["result"]))


def json_failures(result: Row) -> list[Failure]:
    """Return the required properties that fail in a JSON result, with configuration number 0."""
    return [
        Failure(0, name, each["length"])
        for name, each in result["properties"].items()
        if each["required"] and each["verdict"] in FAILING
    ]
