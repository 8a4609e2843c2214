"""Hunt a model that has no other scheduler than the sampler, such as a scenario.

The sampler only refutes. This module adds what its runs have judged, so that the rule for every
hunt (`rule.py`) can decide whether they pass.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, fields, replace

from roamcheck.checker.core.results.result import PropertyResult, Result
from roamcheck.checker.families.findings import Cause, Failure, Finding
from roamcheck.checker.families.result import SeedResult
from roamcheck.checker.families.samples import Sample, Seen
from roamcheck.checker.support.storage.filenames import safe_stem
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.unreached import vacuity_warning
from roamcheck.checker.verdicts.verdict import Unknown, Verdict, Violated
from roamcheck.model.interface import Model, Property, PropertyKind, StepKind
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .sampling.evidence import Evidence
from .totals import AT_STEP_LIMIT, ENOUGH_SUPPORT


@dataclass(frozen=True, eq=False, kw_only=True, repr=False)
class SampledFinding(Finding):
    """A failure that the sampler has found. `seed` is that of all its runs."""

    def priority(self) -> tuple[int, ...]:
        return self.result.relevance(self.name)

    def origin(self) -> str:
        return sampler_origin(self)

    def outcome_for(self, name: str) -> PropertyResult:
        return self.result[name]

    def facts(self) -> list[str]:
        return super().facts()[1:]  # the cause only repeats the property


def sampler_origin(finding: Finding) -> str:
    """Return which of the sampler's runs has failed, and how far it was shrunk."""
    discovery = finding.discovery
    if discovery is None:  # found among the deviations of programs, or only suspected
        return f"the sampler, with seed {finding.seed}"
    run = f"run {discovery.example:,} of the sampler, with seed {finding.seed}"
    shrunk = finding.shrunk_sizes(finding.found_size, "node")
    return f"{run} ({plural(discovery.length, 'step')}){shrunk}"


@dataclass(frozen=True, repr=False, kw_only=True)
class SampledResult(SeedResult[SampledFinding]):
    """The result of a hunt whose runs the sampler has all made."""

    def culprit(self) -> str | None:
        return Result.culprit(self)


def as_hunt(result: Result, seed: int) -> SampledResult:
    """Return the sampler's `result` as that of a hunt, with doubts about what was not judged."""
    model = result.model
    evidence = result.stats.evidence
    assert model is not None
    assert isinstance(evidence, Evidence)
    findings = [*findings_of(result, seed)]
    runs = result.stats.examples
    properties = dict(result.properties)
    samples = {}
    unrefuted = [prop for prop in model.properties if result[prop.name].undecided]
    failing = {each.discovery.example for each in findings if each.discovery}
    verdict: Verdict
    for prop in unrefuted if runs and not result.disagreements else ():
        if evidence.judged[prop.name]:
            samples[prop.name] = Sample(Seen.NOT_VIOLATED, plural(runs, "run"))
            verdict = samples[prop.name].verdict(len(failing))
        else:
            verdict = Unknown(f"never judged in {plural(runs, 'run')}")
        properties[prop.name] = replace(result[prop.name], verdict=verdict)
    warnings = [*result.warnings]
    if runs and not any(each.outcome.required for each in findings):
        required = [prop for prop in unrefuted if result[prop.name].required]
        warnings += doubts(result, required, evidence)
        warnings += unused_moves(model, evidence) if runs >= ENOUGH_SUPPORT else ()
    result = replace(result, properties=properties, warnings=tuple(warnings))
    shared = {each.name: getattr(result, each.name) for each in fields(result)}
    return SampledResult(
        **shared,
        findings=tuple(sorted(findings, key=SampledFinding.priority)),
        failing_runs={each.name: 1 for each in findings},  # a violated property is judged no more
        cut_short_runs=len(failing),
        shrunk_runs=len(failing),
        unfinished_runs=evidence.cut_off_runs,
        judged_runs={prop.name: evidence.judged[prop.name] for prop in unrefuted},
        samples=samples,
    )


def findings_of(result: Result, seed: int) -> Iterator[SampledFinding]:
    for name, prop in result.properties.items():
        if isinstance(prop.verdict, Violated):
            yield SampledFinding(
                name=name,
                failures=(Failure(name, prop.verdict.counterexample.violation),),
                cause=Cause(safe_stem(name), name),
                result=replace(result, properties={name: prop}),
                seed=seed,
                discovery=prop.discovery,
            )


def doubts(result: Result, required: list[Property], evidence: Evidence) -> Iterator[CodedWarning]:
    """Yield a warning for each way in which the runs have left a required property untested."""
    system = result.system
    conditional = (p for p in required if p.vacuity_note and (p.premise or not p.predicates))
    vacuous = {p.name: p.vacuity_note for p in conditional if p.name not in evidence.tested}
    unasked = system.unasked({*vacuous})
    for prop in required:
        if not evidence.judged[prop.name]:
            text = f"{system.label(prop.name)} was never judged: it needs a run that comes to rest"
            yield CodedWarning(Code.NEVER_JUDGED, text, prop.name)
        elif prop.name in vacuous and prop.name not in unasked:
            yield vacuity_warning(prop.name, f"{vacuous[prop.name]}, in the sampled runs")
    at_rest = [system.label(p.name) for p in required if p.kind is not PropertyKind.EVERY_STATE]
    if evidence.cut_off_runs and at_rest:
        yield CodedWarning(
            Code.UNFINISHED_RUN,
            f"the protocol may never stop: {plural(evidence.cut_off_runs, 'run')} {AT_STEP_LIMIT},"
            f" which left {', '.join(at_rest)} unchecked there",
        )


def unused_moves(model: Model, evidence: Evidence) -> Iterator[CodedWarning]:
    """Yield a warning for each of a scenario's numbered moves that no run has made."""
    moves = [
        (index, move, step.action)
        for index, step in enumerate(model.steps)
        if step.kind is StepKind.ENVIRONMENT and (move := dict(step.arguments).get("move"))
    ]
    made = {move for index, move, _ in moves if index in evidence.steps}
    for move, action in dict.fromkeys(each[1:] for each in moves):
        if move not in made:
            yield CodedWarning(Code.UNUSED_MOVE, f"move {move} ({action}) fired in no run", move)
