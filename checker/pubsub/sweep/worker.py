"""One job: explored to its end or within its budget, or searched by the runs of one seed; and the
rows that say what came of it.

A row is the same wherever and however often its job is done, but for `seconds`.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache
from time import monotonic
from typing import Any

from roamcheck import __version__
from roamcheck.checker.check import check_system
from roamcheck.checker.loader import scenario_system
from roamcheck.checker.options import EngineOptions, SamplingOptions
from roamcheck.checker.pubsub.config import ScenarioConfig
from roamcheck.checker.pubsub.coverage.causes import CauseFinder
from roamcheck.checker.pubsub.coverage.line_coverage import LineCoverage
from roamcheck.checker.result import PropertyResult
from roamcheck.checker.sampling.search import search_system
from roamcheck.checker.verdict import HoldsWithin, NotApplicable, Unknown, Verdict, Violated
from roamcheck.spec.errors import (
    EngineSetupError,
)
from roamcheck.spec.properties import PROPERTIES
from roamcheck.spec.protocols import KNOWN_PROTOCOLS

from .jobs import Budget, Job, Radio, signature

Row = dict[str, Any]
OUTCOMES = ("error", "violated", "undecided", "holds", "not-applicable")  # the first that is so


@dataclass(frozen=True, slots=True)
class Done:
    """What came of a job: its row, and one for each violation."""

    job: Row
    violations: tuple[Row, ...] = ()


@dataclass(frozen=True, slots=True)
class Known:
    """What a process keeps between jobs to be quick; no row depends on it."""

    causes: CauseFinder
    lines: LineCoverage


@cache
def known() -> Known:
    """Of this process."""
    return Known(CauseFinder(), LineCoverage())


def do(job: Job, budget: Budget) -> Done:
    """Answer one question.  What fails in the model, or in roamcheck itself, is an error of the
    job; what the machine lacks is raised.

    Raises OSError, MemoryError, EngineSetupError, KeyboardInterrupt.
    """
    began = monotonic()
    try:
        done = run_job(job, budget)
    except (OSError, MemoryError, EngineSetupError):
        raise
    except Exception as error:  # a defect: it would come again wherever the job is tried
        done = Done(
            {
                **about(job, budget),
                "outcome": "error",
                "error": f"roamcheck failed: {type(error).__name__}: {error}",
            }
        )
    done.job["seconds"] = monotonic() - began
    return done


def run_job(job: Job, budget: Budget) -> Done:
    """Check the job's scenario within the budget or, if the job has a seed, search it."""
    config, row = job.question, about(job, budget)
    if config is None:
        return Done({**row, "outcome": "error", "error": job.error})
    lines = known().lines
    lines.clear()
    system = scenario_system(config, algorithms=lines.algorithms)
    if job.seed is None:
        result = check_system(system, options=EngineOptions(budget.max_states))
    else:
        options = SamplingOptions(
            budget.strategy,
            examples=budget.examples,
            max_steps=budget.longest,
            seed=job.seed,
            compare=0,
        )
        result = search_system(system, options)
    stats = result.stats
    if stats.interrupted:
        raise KeyboardInterrupt
    properties = {name: result[name] for name in config.properties}
    verdicts = [verdict_row(name, prop) for name, prop in properties.items()]
    if (why := system.why_not_applicable()) is not None:
        return Done(
            row
            | {
                "complete": True,
                "outcome": "not-applicable",
                "verdicts": verdicts,
                "warnings": [why],
            }
        )
    common = {key: value for key, value in row.items() if key != "reading_values"}
    violations = [common | violation_row(config, n, p) for n, p in properties.items() if p.failed]
    error = (
        f"the model failed: {result.failure}" if result.failure else "; ".join(result.disagreements)
    )
    if job.seed is None:
        row |= {
            key: stats.to_json()[key]
            for key in ("complete", "transitions", "quiescent", "reductions")
        }
    else:
        row |= {"runs": stats.examples, "steps": stats.transitions}
    row |= {
        "states": stats.states,
        "depth": stats.depth,
        "error": error or None,
        "outcome": "error" if error else outcome(result.verdicts),
        "verdicts": verdicts,
        "violations": len(violations),
        "warnings": list(result.warnings),
        "lines": list(lines.printed(KNOWN_PROTOCOLS[config.protocol])),
    }
    return Done(row, tuple(violations))


# ---- rows ----------------------------------------------------------------------------------------


def about(job: Job, budget: Budget) -> Row:
    """What the rows of a job begin with."""
    asked, engine = job.question, "tabled" if job.seed is None else budget.strategy
    row: Row = {
        "job": job.name(budget),
        "number": job.number,
        "place": job.place,
        "engine": engine,
        "seed": job.seed,
        "version": __version__,
    }
    if asked is None:
        return row
    assume, losses = asked.assume, asked.scenario.free.losses
    return {
        **row,
        "scenario": asked.scenario.name,
        "protocol": asked.protocol,
        "readings": job.readings,
        "world": assume.world_text(),
        "in_flight": assume.in_flight,
        "bounce": assume.bounce,
        "client_links": assume.client_links,
        "radio": str(Radio(assume.radio, losses if assume.radio != "reliable" else 0)),
        "reading_values": asked.reading_values(include_unused=True),
    }


def outcome(verdicts: Mapping[str, Verdict]) -> str:
    """What the verdicts on the properties that the papers promise come to."""
    counted = [verdict for name, verdict in verdicts.items() if PROPERTIES[name].decisive] or list(
        verdicts.values()
    )
    if any(isinstance(verdict, Violated) for verdict in counted):
        return "violated"
    if any(isinstance(verdict, HoldsWithin | Unknown) for verdict in counted):
        return "undecided"
    return (
        "not-applicable"
        if all(isinstance(verdict, NotApplicable) for verdict in counted)
        else "holds"
    )


def verdict_row(name: str, prop: PropertyResult) -> Row:
    record = {key: prop.to_json()[key] for key in ("verdict", "length", "shortest")}
    return {"property": name, **record, "why": None if prop.ok or prop.failed else prop.reason}


def violation_row(config: ScenarioConfig, name: str, prop: PropertyResult) -> Row:
    """Return the violation, the printed lines that cause it, and its trace."""
    assert isinstance(prop.verdict, Violated)
    assert prop.trace is not None
    found = prop.verdict.counterexample
    cause = known().causes.cause(config, prop.trace.model, name, found)
    return {
        "property": name,
        "promised": PROPERTIES[name].decisive,
        "length": found.length,
        "conjunct": found.violation.conjunct,
        "values": dict(found.violation.values),
        "cause": signature(
            cause.protocol, cause.property, cause.conjunct, [str(lines) for lines in cause.lines]
        ),
        "cause_lines": [str(lines) for lines in cause.lines],
        "trace": prop.trace.dumps(),
        "shortest": prop.shortest,
    }
