"""What a folder of logs is: a run of the model, none, or the beginning of one.

Where it is none, other assumptions are tried: the first under which it is a run is one that this
network does not keep.
"""

from __future__ import annotations

import json
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import Enum
from functools import cached_property, partial
from pathlib import Path
from time import monotonic
from typing import Any

from roamcheck.checker.failures import NO_EXCEPTION
from roamcheck.checker.filenames import log_file_name
from roamcheck.checker.sampling.lazy_graph import Graph
from roamcheck.checker.sampling.monitor import Finding, Monitor
from roamcheck.checker.system import System
from roamcheck.checker.traces.replay import Execution, build_trace
from roamcheck.checker.traces.trace import Trace
from roamcheck.checker.verdict import ExitCode
from roamcheck.model.compiler.layout import Places
from roamcheck.model.interface import Disabled, Model, PropertyKind, fire
from roamcheck.model.pubsub.world import World
from roamcheck.model.runtime.log import terms_of
from roamcheck.spec.violation import Violation

from .reader import read_logs
from .search import Explained, Explainer

MAX_CACHED_STATES = 20_000
MAX_LINES_SHOWN = 3
FEW = 2_000  # what is tried under another assumption
PATIENCE, SLOWEST = 10, 200_000  # seconds, and bytes a second besides, before it gives up


class Verdict(Enum):
    """What logs are."""

    RUN = "a run of the model"
    NONE = "not a run of the model"
    UNFINISHED = "unfinished"


@dataclass(frozen=True, repr=False)
class ValidationResult:
    """Whether logs are an execution of a model, and which properties that execution violates."""

    system: System
    model: Model
    verdict: Verdict
    explanation: Explained  # the longest execution that matches the logs
    findings: Mapping[str, Finding]  # by violated property
    alternative: str | None = None  # another assumption, under which the logs are an execution
    truncated: tuple[str, ...] = ()  # logs whose incomplete last line was skipped
    unlogged: tuple[str, ...] = ()  # nodes without a log, which may have done anything
    exception: str | None = None  # that a handler raised, with its traceback

    @property
    def violations(self) -> dict[str, tuple[int, Violation]]:
        """For each violated property, after how many steps and how."""
        violations = {name: (f.length, f.violation) for name, f in self.findings.items()}
        if self.exception is not None:
            summary = self.exception.partition("\n")[0]
            violations[NO_EXCEPTION] = len(self.explanation.steps), Violation(summary)
        return violations

    @property
    def exit_code(self) -> ExitCode:
        """The exit code of `roamcheck validate`."""
        if self.verdict is Verdict.NONE or any(map(self.system.is_required, self.violations)):
            return ExitCode.VIOLATED
        return ExitCode.UNDECIDED if self.verdict is Verdict.UNFINISHED else ExitCode.HOLDS

    @property
    def ok(self) -> bool:
        """Whether the logs are a complete execution that violates no required property."""
        return self.exit_code is ExitCode.HOLDS

    def __bool__(self) -> bool:
        return self.ok

    @cached_property
    def trace(self) -> Trace:
        """The execution up to its first violation, or all of it."""
        steps, initial = self.explanation.steps, self.explanation.initial
        name = min(self.findings, key=lambda name: self.findings[name].length, default=None)
        path = (
            Execution(steps, initial) if name is None else self.findings[name].path(initial, steps)
        )
        with self.system.imports():
            return build_trace(self.system, self.model, path, name, engine="log")

    def to_json(self) -> dict[str, Any]:
        """Return the object that `validate --json` prints."""
        explanation = self.explanation
        return {
            "verdict": self.verdict.value,
            "lines": explanation.lines,
            "steps": len(explanation.steps),
            "unexplained": [
                {"log": log_file_name(node), "line": line.number, "why": why}
                for node, line, why in explanation.why
            ],
            "under": self.alternative,
            "without_log": list(self.unlogged),
            "owed": list(explanation.owed),
            "exception": self.exception,
            "breaches": {
                name: {"step": step, "what": str(violation)}
                for name, (step, violation) in self.violations.items()
            },
        }

    def lines(self) -> Iterator[str]:
        """Yield the verdict, the log lines that do not match, and the violations."""
        explanation = self.explanation
        extent = f"{explanation.lines:,} lines, {len(explanation.steps):,} steps"
        yield f"{self.verdict.value}: {extent}{'' if explanation.whole else ' up to there'}"
        for node, line, why in explanation.why[:MAX_LINES_SHOWN]:
            event = {k: v for k, v in line.data.items() if k not in ("sends", "changes", "state")}
            place = f"{log_file_name(node)}:{line.number}"
            yield f"  {place}: {json.dumps(event, ensure_ascii=False)}"
            yield f"    {why}"
        if explanation.gave_up:
            yield "  the search for a matching execution ran out of time"
        if self.verdict is Verdict.NONE:
            answer = f"yes, with {self.alternative}" if self.alternative else "no"
            yield f"is it a run under another assumption? {answer}"
        for pending in explanation.owed[:MAX_LINES_SHOWN]:
            yield f"  {pending} has yet to come, and is in no log"
        for name, (step, violation) in self.violations.items():
            yield f"{name} is violated after step {step}: {violation}"
        if self.exception is not None:
            yield from self.exception.split("\n")[1:]
        elif not self.violations:
            yield "no property is violated on the way"

    def __repr__(self) -> str:
        return "\n".join(self.lines())


def validate_logs(system: System, folder: Path) -> ValidationResult:
    """Validate the logs in `folder` against the system. Raises FileError."""
    result = system.with_layout(partial(validate_model, system, folder, monotonic()))
    for difference, variant in system.alternatives() if result.verdict is Verdict.NONE else ():
        if variant.with_layout(partial(match_logs, folder, FEW, monotonic()))[1].whole:
            return replace(result, alternative=difference)
    return result


def validate_model(
    system: System, folder: Path, start_time: float, model: Model, layout: Places
) -> ValidationResult:
    explainer, explanation = match_logs(folder, None, start_time, model, layout)
    wrong = explainer.wrong
    if wrong is not None and explanation.why:
        source = system.presenter.source_lines(model.steps[wrong.step], wrong.state)
        (node, line, why), *rest = explanation.why
        explanation = replace(
            explanation, why=((node, line, f"{why}  [{source}]" if source else why), *rest)
        )
    findings = judge(model, layout, explanation)
    exception = explainer.exception
    if exception is not None:
        summary = exception.partition("\n")[0]
        if (step := explainer.raising_step(explanation.last)) is not None:
            steps = (*explanation.steps, step)  # the execution ends here
            explanation = replace(
                explanation, steps=steps, whole=True, gave_up=False, owed=(), why=()
            )
            findings[NO_EXCEPTION] = Finding(len(steps), Violation(summary))
    verdict = Verdict.RUN if explanation.whole else Verdict.NONE
    return ValidationResult(
        system,
        model,
        Verdict.UNFINISHED if explanation.owed or explanation.gave_up else verdict,
        explanation,
        findings,
        exception=exception,
        truncated=tuple(log.path.name for log in explainer.logs.values() if log.cut_short),
        unlogged=tuple(n for n in layout.nodes if n not in (*layout.witnesses, *explainer.logs)),
    )


def match_logs(
    folder: Path, tries: int | None, start_time: float, model: Model, layout: Places
) -> tuple[Explainer, Explained]:
    """Search for the longest execution of `model` that matches the logs."""
    logs = read_logs(folder, names_of(layout))
    explainer = Explainer(model, layout, terms_of(layout), logs)
    size = sum(len(log.text) for log in logs.values())
    explainer.tries = tries or explainer.tries
    explainer.until = deadline = start_time + PATIENCE + size / SLOWEST
    if monotonic() > deadline:
        return explainer, Explained(0, (), 0, False, True, model.initial_states[0])
    return explainer, explainer.explain()


def names_of(of: Places) -> dict[str, Collection[str]]:
    """What a line may name, by its key."""
    nodes = dict.fromkeys(("by", "from"), of.nodes)
    if not isinstance(of, World):  # where a node may wait for anything
        return {**nodes}
    events = {event.name for event in of.scenario.events}
    return {**nodes, "to": of.nodes, "event": events, "filter": {*dict(of.scenario.filters)}}


def judge(model: Model, layout: Places, explanation: Explained) -> dict[str, Finding]:
    """Check the properties in every state of the execution that matches the logs."""
    if not model.properties:
        return {}
    monitor, state = Monitor(Graph(model)), model.initial_states[explanation.initial]
    is_network = not isinstance(layout, World)  # where a node's step disproves quiescence
    for index in explanation.steps:
        step = model.steps[index]
        monitor.observe(monitor.graph.of(state), is_busy=is_network and step.kind.is_node_step)
        after = fire(model, step, state)
        assert not isinstance(after, Disabled)
        state = after
        if len(monitor.graph.nodes) > MAX_CACHED_STATES:
            monitor.clear_cache()
    last = monitor.graph.of(state)
    monitor.observe(last)
    monitor.finish(last)
    return {
        prop.name: monitor.findings[prop.name]
        for prop in model.properties
        if prop.name in monitor.findings and prop.kind is not PropertyKind.REACHABILITY
    }
