"""What a folder of logs is: a run of the model, none, or the beginning of one.

Where it is none, other assumptions are tried: the first under which it is a run is one that this
network does not keep.
"""

from __future__ import annotations

import json
from collections.abc import Container, Iterator, Mapping
from dataclasses import dataclass, replace
from enum import Enum
from functools import cached_property, partial
from pathlib import Path
from time import monotonic
from typing import Any

from roamcheck.checker.runs.lookup import Graph
from roamcheck.checker.runs.told import told
from roamcheck.checker.system import System
from roamcheck.checker.traces.replay import build_trace
from roamcheck.checker.traces.trace import Trace
from roamcheck.checker.verdict import RESTLESS, Counterexample, ExitCode
from roamcheck.model.heard import terms_of
from roamcheck.model.interface import Disabled, Model, Scope, fire
from roamcheck.model.places import Places
from roamcheck.model.pubsub.world import World
from roamcheck.spec.breach import Breach

from .explaining import Explained, Explainer
from .reading import read_logs

MOST = 20_000  # steps of a run whose every state is judged; of a longer one the last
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
    violations: Mapping[str, tuple[int, Breach]]  # by property: after how many steps, and how
    alternative: str | None = None  # another assumption, under which the logs are an execution
    truncated: tuple[str, ...] = ()  # logs whose incomplete last line was skipped
    unlogged: tuple[str, ...] = ()  # nodes without a log, which may have done anything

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
        name = min(self.violations, key=lambda name: self.violations[name][0], default=None)
        length, violation = (len(steps), Breach("")) if name is None else self.violations[name]
        path = Counterexample(initial, steps[:length], None, violation)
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
                {"log": f"{node}.ndjson", "line": line.number, "why": why}
                for node, line, why in explanation.why
            ],
            "under": self.alternative,
            "without_log": list(self.unlogged),
            "owed": list(explanation.owed),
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
            yield f"  {node}.ndjson:{line.number}: {json.dumps(event, ensure_ascii=False)}"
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
        if len(explanation.steps) > MOST:
            yield f"properties were checked only in the last state: the run exceeds {MOST:,} steps"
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
    verdict = Verdict.RUN if explanation.whole else Verdict.NONE
    return ValidationResult(
        system,
        model,
        Verdict.UNFINISHED if explanation.owed or explanation.gave_up else verdict,
        explanation,
        judged(model, explanation),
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


def names_of(of: Places) -> dict[str, Container[str]]:
    """What a line may name, by its key."""
    nodes = dict.fromkeys(("by", "from"), of.nodes)
    if not isinstance(of, World):  # where a node may wait for anything
        return {**nodes}
    events = {event.name for event in of.scenario.events}
    return {**nodes, "to": of.nodes, "event": events, "filter": {*dict(of.scenario.filters)}}


def judged(model: Model, found: Explained) -> dict[str, tuple[int, Breach]]:
    """What is breached on the way, as far as the logs are a run; of a long one, at its end."""
    graph, state = Graph(model), model.initial_states[found.initial]
    if len(found.steps) > MOST:
        run = [graph.of(found.last)]
    else:
        run = [graph.of(state)]
        for number in found.steps:
            after = fire(model, model.steps[number], state)
            assert not isinstance(after, Disabled)
            state = after
            run.append(graph.of(state))
    wanted = {of.name for of in model.properties if of.scope is Scope.SOMETIMES}
    breaches = {of: shown for of, shown in told(graph, run).items() if of not in wanted}
    before = len(found.steps) + 1 - len(run)  # steps that nobody looked at
    return {of: (before + at, b) for of, (at, b) in breaches.items() if b != RESTLESS}
