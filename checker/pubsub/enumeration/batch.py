"""Many scenarios, one after the other or on several processes: each is explored to
the end, and what is violated is grouped by its cause.
"""

from __future__ import annotations

import multiprocessing
import os
import signal
import threading
from collections import Counter, deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import Future, ProcessPoolExecutor
from dataclasses import dataclass, field
from itertools import islice
from multiprocessing.connection import wait
from typing import Any

from roamcheck.checker.check import check_system
from roamcheck.checker.interrupts import check_interrupt
from roamcheck.checker.loader import scenario_system
from roamcheck.checker.options import EngineOptions
from roamcheck.checker.pubsub.config import ScenarioConfig
from roamcheck.checker.pubsub.coverage.causes import Cause, CauseFinder
from roamcheck.checker.verdict import ExitCode, Violated
from roamcheck.model.scenario import Scenario
from roamcheck.spec.properties import PROPERTIES

CHUNK = 32  # scenarios that a process is given at once


@dataclass(frozen=True, slots=True)
class Task:
    """What is asked of each scenario; can be sent to other processes."""

    ask: Callable[[Scenario], ScenarioConfig]
    mutant: str | None = None
    max_states: int | None = None
    max_depth: int | None = None
    reduce: bool = True  # where there are many states
    fingerprint_bits: int = 64


@dataclass(frozen=True, slots=True)
class Finding:
    """What came of one scenario."""

    scenario: Scenario
    states: int
    # property, verdict, length of the counterexample
    verdicts: tuple[tuple[str, str, int | None], ...]
    causes: tuple[tuple[Cause, int], ...]  # of each violation, and its length
    warnings: tuple[str, ...]
    failed: str | None = None  # a step raised

    @property
    def counted(self) -> list[str]:
        """The verdicts that the exit code counts."""
        return [verdict for name, verdict, _ in self.verdicts if PROPERTIES[name].decisive]


def explore(scenario: Scenario, task: Task, finder: CauseFinder) -> Finding:
    """One scenario, to the end or as far as the task allows.

    Raises MutantError, KeyboardInterrupt.
    """
    question = task.ask(scenario)
    options = EngineOptions(
        task.max_states, task.max_depth, reduce=task.reduce, fingerprint_bits=task.fingerprint_bits
    )
    result = check_system(scenario_system(question, mutant=task.mutant), options=options)
    if result.stats.interrupted:
        raise KeyboardInterrupt
    verdicts, causes = [], []
    for name in question.properties:
        verdict, trace = result[name].verdict, result[name].trace
        verdicts.append((name, result[name].status, trace.length if trace else None))
        if isinstance(verdict, Violated) and trace:
            path = verdict.counterexample
            causes.append(
                (finder.cause(question, trace.model, name, path, task.mutant is None), path.length)
            )
    why = question.why_not_applicable()
    warnings = result.warnings if why is None else (why,)
    failed = "; ".join(result.disagreements) if result.failure is None else str(result.failure)
    return Finding(
        scenario, result.stats.states, tuple(verdicts), tuple(causes), warnings, failed or None
    )


@dataclass(slots=True)
class Example:
    """Counterexamples of one cause: how many scenarios have one, and the shortest."""

    count: int
    length: int
    scenario: Scenario


@dataclass(slots=True)
class Tally:
    """What came of all of them so far."""

    scenarios: int = 0
    violating: int = 0
    states: int = 0
    undecided: int = 0
    # a scenario, and what a step raised
    failed: list[tuple[str, str]] = field(default_factory=list)
    violated: Counter[str] = field(default_factory=Counter)  # by property, how many scenarios
    shortest: dict[str, int] = field(default_factory=dict)
    causes: dict[Cause, Example] = field(default_factory=dict)
    unfired: int = 0  # scenarios with a move that fires in no run

    def add(self, finding: Finding) -> None:
        """One more."""
        self.scenarios += 1
        self.states += finding.states
        self.violating += "violated" in finding.counted
        self.undecided += bool({"unknown", "holds-within"} & {*finding.counted})
        self.unfired += any("fired in no run" in warning for warning in finding.warnings)
        if finding.failed is not None:
            self.failed.append((finding.scenario.name, finding.failed))
        for cause, length in finding.causes:
            self.violated[cause.property] += 1
            self.shortest[cause.property] = min(length, self.shortest.get(cause.property, length))
            known = self.causes.get(cause)
            if known is None:
                self.causes[cause] = Example(1, length, finding.scenario)
            else:
                known.count += 1
                if length < known.length:
                    known.length, known.scenario = length, finding.scenario

    @property
    def exit_code(self) -> ExitCode:
        """Violated before undecided before holds."""
        return (
            ExitCode.VIOLATED
            if self.violating
            else ExitCode.UNDECIDED
            if self.undecided or self.failed
            else ExitCode.HOLDS
        )

    def ordered(self) -> list[tuple[Cause, Example]]:
        """The causes, those of the properties that the papers promise
        first, and of these the commonest.
        """
        return sorted(
            self.causes.items(),
            key=lambda item: (
                not PROPERTIES[item[0].property].decisive,
                -item[1].count,
                item[1].length,
                str(item[0]),
            ),
        )


# ---- on several processes ------------------------------------------------------------------------


def findings(scenarios: Iterable[Scenario], task: Task, processes: int = 1) -> Iterator[Finding]:
    """What came of each scenario, in order, whatever the number of processes."""
    if processes == 1:
        finder = CauseFinder()
        yield from (explore(scenario, task, finder) for scenario in scenarios)
        return
    waiting: deque[Future[list[Finding]]] = deque()
    source = iter(scenarios)
    with ProcessPoolExecutor(
        processes, multiprocessing.get_context("spawn"), initializer=_begin
    ) as pool:
        try:
            while chunk := list(islice(source, CHUNK)):
                waiting.append(pool.submit(_explore_all, chunk, task))
                while len(waiting) > 4 * processes or (waiting and waiting[0].done()):
                    yield from waiting.popleft().result()
            while waiting:
                yield from waiting.popleft().result()
        except BaseException:  # what is still waiting is not to be explored first
            pool.shutdown(cancel_futures=True)
            check_interrupt()  # the request to end may have ended the others
            raise


_finder = CauseFinder()


def _begin() -> None:
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the process that asks deals with it
    threading.Thread(target=_end_with_the_asker, daemon=True).start()


def _end_with_the_asker() -> None:
    """A process of the pool waits for more for ever when the one that asks was killed."""
    asker = multiprocessing.parent_process()
    assert asker is not None
    wait([asker.sentinel])
    os._exit(1)


def _explore_all(scenarios: Sequence[Scenario], task: Task) -> list[Finding]:
    return [explore(scenario, task, _finder) for scenario in scenarios]


# ---- told as data --------------------------------------------------------------------------------


def finding_record(finding: Finding) -> dict[str, Any]:
    """One scenario's line of `--json`."""
    properties = {
        name: {"verdict": verdict, "length": length} for name, verdict, length in finding.verdicts
    }
    return {
        "scenario": finding.scenario.name,
        "title": finding.scenario.title,
        "states": finding.states,
        "properties": properties,
    }


def tally_record(tally: Tally, complete: bool, seconds: float) -> dict[str, Any]:
    """The last line of `--json`."""
    return {
        "scenarios": tally.scenarios,
        "complete": complete,
        "violating": tally.violating,
        "undecided": tally.undecided,
        "states": tally.states,
        "seconds": round(seconds, 3),
        "violated": dict(sorted(tally.violated.items())),
        "shortest": dict(sorted(tally.shortest.items())),
        "causes": [
            {
                "protocol": cause.protocol,
                "property": cause.property,
                "conjunct": cause.conjunct,
                "lines": [str(some) for some in cause.lines],
                "scenarios": example.count,
                "length": example.length,
                "example": example.scenario.name,
            }
            for cause, example in tally.ordered()
        ],
    }
