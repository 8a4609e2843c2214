"""Runs one sweep job and converts its result to table rows.

The rows are deterministic except for `seconds`.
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

from .jobs import Job, JobLimits, Radio, signature

Row = dict[str, Any]
OUTCOMES = ("error", "violated", "undecided", "holds", "not-applicable")  # by priority


@dataclass(frozen=True, slots=True)
class JobResult:
    """A job's row in the `jobs` table and its rows in the `violations` table."""

    job: Row
    violations: tuple[Row, ...] = ()


@dataclass(frozen=True, slots=True)
class WorkerCaches:
    """Caches that a process keeps between jobs. They never affect results."""

    causes: CauseFinder
    lines: LineCoverage


@cache
def worker_caches() -> WorkerCaches:
    return WorkerCaches(CauseFinder(), LineCoverage())


def execute_job(job: Job, limits: JobLimits) -> JobResult:
    """Run and time a job. A bug in the model or in roamcheck becomes an error row.

    Problems with the machine propagate: OSError, MemoryError, EngineSetupError, KeyboardInterrupt.
    """
    start_time = monotonic()
    try:
        result = run_job(job, limits)
    except (OSError, MemoryError, EngineSetupError):
        raise
    except Exception as error:  # deterministic, so a retry would not help
        result = JobResult(
            {
                **identity_columns(job, limits),
                "outcome": "error",
                "error": f"roamcheck failed: {type(error).__name__}: {error}",
            }
        )
    result.job["seconds"] = monotonic() - start_time
    return result


def run_job(job: Job, limits: JobLimits) -> JobResult:
    """Check the job's scenario up to the state limit or, given a seed, search it randomly."""
    config, row = job.config, identity_columns(job, limits)
    if config is None:
        return JobResult({**row, "outcome": "error", "error": job.error})
    lines = worker_caches().lines
    lines.clear()
    system = scenario_system(config, algorithms=lines.algorithms)
    if job.seed is None:
        result = check_system(system, options=EngineOptions(limits.max_states))
    else:
        options = SamplingOptions(
            limits.strategy,
            examples=limits.examples,
            max_steps=limits.max_steps,
            seed=job.seed,
            compare=0,
        )
        result = search_system(system, options)
    stats = result.stats
    if stats.interrupted:
        raise KeyboardInterrupt
    properties = {name: result[name] for name in config.properties}
    verdicts = [verdict_row(name, prop) for name, prop in properties.items()]
    if (reason := system.why_not_applicable()) is not None:
        return JobResult(
            row
            | {
                "complete": True,
                "outcome": "not-applicable",
                "verdicts": verdicts,
                "warnings": [reason],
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
        "outcome": "error" if error else overall_outcome(result.verdicts),
        "verdicts": verdicts,
        "violations": len(violations),
        "warnings": list(result.warnings),
        "lines": list(lines.printed(KNOWN_PROTOCOLS[config.protocol])),
    }
    return JobResult(row, tuple(violations))


# ---- rows ----------------------------------------------------------------------------------------


def identity_columns(job: Job, limits: JobLimits) -> Row:
    """Return the columns that identify a job and its configuration."""
    config, engine = job.config, "tabled" if job.seed is None else limits.strategy
    row: Row = {
        "job": job.name(limits),
        "number": job.number,
        "place": job.origin,
        "engine": engine,
        "seed": job.seed,
        "version": __version__,
    }
    if config is None:
        return row
    assume, losses = config.assume, config.scenario.free.losses
    return {
        **row,
        "scenario": config.scenario.name,
        "protocol": config.protocol,
        "readings": job.readings,
        "world": assume.world_text(),
        "in_flight": assume.in_flight,
        "bounce": assume.bounce,
        "client_links": assume.client_links,
        "radio": str(Radio(assume.radio, losses if assume.radio != "reliable" else 0)),
        "reading_values": config.reading_values(include_unused=True),
    }


def overall_outcome(verdicts: Mapping[str, Verdict]) -> str:
    """Combine the verdicts of the required properties, or of all if none is required."""
    counted = [verdict for name, verdict in verdicts.items() if PROPERTIES[name].required] or list(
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
    """Return the violation, the pseudocode lines that cause it, and its trace."""
    assert isinstance(prop.verdict, Violated)
    assert prop.trace is not None
    counterexample = prop.verdict.counterexample
    cause = worker_caches().causes.cause(config, prop.trace.model, name, counterexample)
    return {
        "property": name,
        "promised": PROPERTIES[name].required,
        "length": counterexample.length,
        "conjunct": counterexample.violation.conjunct,
        "values": dict(counterexample.violation.values),
        "cause": signature(
            cause.protocol, cause.property, cause.conjunct, [str(lines) for lines in cause.lines]
        ),
        "cause_lines": [str(lines) for lines in cause.lines],
        "trace": prop.trace.dumps(),
        "shortest": prop.shortest,
    }
