"""Plans the jobs of a sweep (scenarios × protocols × readings × assumptions) and their chunks."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from hashlib import sha256
from itertools import product
from typing import Any

from roamcheck import __version__
from roamcheck.checker.pubsub.config import ScenarioConfig, make_config
from roamcheck.checker.pubsub.trace_format import header_assumptions
from roamcheck.model.scenario import ASSUMPTIONS, Assumptions, Scenario, as_data, from_data
from roamcheck.spec.errors import (
    UsageError,
)
from roamcheck.spec.properties import PROPERTIES
from roamcheck.spec.readings import PRINTED, Readings

FILE_READINGS = "file"  # label for the readings that the scenario file selects


@dataclass(frozen=True, slots=True)
class Source:
    """A scenario and its origin, or the error that prevented loading it."""

    origin: str  # a file, a bundled name, "enumerated", "generated"
    scenario: Scenario | None
    error: str | None = None


@dataclass(frozen=True, slots=True)
class Radio:
    """A message-loss model and the maximum number of losses."""

    kind: str  # a value of the assumption `radio`
    losses: int

    def __str__(self) -> str:
        return self.kind if self.kind == "reliable" else f"{self.kind}:{self.losses}"


def parse_radio(text: str) -> Radio:
    """Parse "reliable", "detected:N" or "silent:N". Raises UsageError."""
    kind, colon, number = text.partition(":")
    is_valid = number.isdecimal() and 0 < int(number) <= 1000 if colon else kind == "reliable"
    if kind not in ASSUMPTIONS["radio"] or not is_valid or (kind == "reliable" and colon):
        raise UsageError(
            f"--radio {text!r}: expected reliable, detected:N or silent:N, where N (1 to 1000) is"
            " the maximum number of lost messages"
        )
    return Radio(kind, int(number) if colon else 0)


@dataclass(frozen=True, slots=True)
class Axes:
    """The values to combine for each scenario. None keeps the scenario file's setting."""

    protocols: tuple[str | None, ...] = (None,)
    readings: tuple[str | None, ...] = (None,)  # named sets
    reading: tuple[tuple[str, str], ...] = ()  # single values, in every job
    worlds: tuple[str | None, ...] = (None,)
    in_flight: tuple[str | None, ...] = (None,)
    bounce: tuple[str | None, ...] = (None,)
    client_links: tuple[str | None, ...] = (None,)
    radios: tuple[Radio | None, ...] = (None,)
    properties: tuple[str, ...] = ()  # empty: all properties


@dataclass(frozen=True, slots=True)
class JobLimits:
    """The state limit of an exploration, and the settings of the random searches after it."""

    max_states: int = 100_000
    strategy: str = "swarm"
    seeds: tuple[int, ...] = (0,)
    examples: int = 200  # runs per seed
    max_steps: int = 200  # per run


@dataclass(frozen=True)
class Job:
    """One configuration to check: exhaustively without a seed, by random search with one."""

    number: int  # zero-based index of the configuration in the sweep
    origin: str
    config: ScenarioConfig | None  # None if the scenario is invalid; see `error`
    readings: str = FILE_READINGS  # name of the set of readings
    seed: int | None = None
    error: str | None = None

    @cached_property
    def config_json(self) -> str:
        """The configuration as canonical JSON."""
        return json.dumps(
            config_to_json(self.config) if self.config is not None else [self.origin, self.error],
            ensure_ascii=False,
            sort_keys=True,
        )

    def name(self, limits: JobLimits) -> str:
        """Return the job's ID: a hash of its configuration, its limits and the version."""
        settings = (
            (__version__, limits.max_states)
            if self.seed is None
            else (__version__, limits.strategy, limits.examples, limits.max_steps, self.seed)
        )
        return signature(self.config_json, *settings)

    def with_seed(self, seed: int) -> Job:
        """Return the random-search job for this configuration and `seed`."""
        return replace(self, seed=seed)


def signature(*parts: object) -> str:
    """Return the first 16 hexadecimal digits of the SHA-256 of `parts` as JSON."""
    return sha256(json.dumps(parts, ensure_ascii=False).encode()).hexdigest()[:16]


# ---- job generation ------------------------------------------------------------------------------


def make_jobs(sources: Iterable[Source], axes: Axes) -> Iterator[Job]:
    """Yield one numbered job per distinct configuration.

    A scenario that sets its own losses ignores `axes.radios`.
    """
    seen: set[str] = set()
    for source in sources:
        for job in scenario_jobs(source, axes):
            key = signature(job.config_json)
            if key not in seen:
                yield replace(job, number=len(seen))
                seen.add(key)


def scenario_jobs(source: Source, axes: Axes) -> Iterator[Job]:
    """Yield the unnumbered jobs of one scenario. Raises UsageError."""
    scenario = source.scenario
    if scenario is None:
        yield Job(0, source.origin, None, error=source.error)
        return
    radios = (None,) if has_own_losses(scenario) else axes.radios
    for protocol, readings, world, in_flight, bounce, client_links, radio in product(
        axes.protocols,
        axes.readings,
        axes.worlds,
        axes.in_flight,
        axes.bounce,
        axes.client_links,
        radios,
    ):
        overrides = {
            "in-flight": in_flight,
            "bounce": bounce,
            "client-links": client_links,
            "radio": None if radio is None else radio.kind,
        }
        config = make_config(
            scenario,
            protocol=protocol,
            readings=readings,
            reading=dict(axes.reading),
            assumptions={name: value for name, value in overrides.items() if value is not None},
            world=world,
            losses=None if radio is None else radio.losses,
            properties=axes.properties,
        )
        yield Job(0, source.origin, config, readings or FILE_READINGS)


def has_own_losses(scenario: Scenario) -> bool:
    """Return whether the scenario file configures message loss."""
    return scenario.assume.radio != "reliable" or scenario.free.losses > 0


# ---- serialization -------------------------------------------------------------------------------


def config_to_json(config: ScenarioConfig) -> dict[str, Any]:
    """Return everything that a verdict depends on, as JSON data."""
    return {
        "scenario": as_data(config.scenario),
        "protocol": config.protocol,
        "readings": config.reading_values(include_unused=True),
        "assumptions": header_assumptions(config.assume),
        "properties": list(config.properties),
    }


def config_from_json(data: Mapping[str, Any]) -> ScenarioConfig:
    """Invert `config_to_json`."""
    values = {
        name.replace("-", "_"): data["assumptions"][name]
        for name in ASSUMPTIONS
        if name in data["assumptions"]
    }
    readings: Readings = PRINTED.with_values(data["readings"])
    properties = tuple(name for name in PROPERTIES if name in data["properties"])
    scenario = from_data(data["scenario"], "the plan of the sweep")
    assume = Assumptions(
        **values, lossy=tuple(data["assumptions"]["lossy"]), world=data["assumptions"]["world"]
    )
    return ScenarioConfig(scenario, data["protocol"], readings, assume, properties)


# ---- chunking ------------------------------------------------------------------------------------

SECONDS_PER_JOB = 0.01
SECONDS_PER_STATE = 3e-5
MIN_CHUNK_SECONDS, MAX_CHUNK_SECONDS = 0.3, 4.0
REMAINING_WORK_DIVISOR = 24  # a chunk targets the remaining work divided by this
MAX_CHUNK_JOBS = 256


def estimate_seconds(job: Job, limits: JobLimits) -> float:
    """Estimate a job's duration. Often off by a factor of five, which suffices for ordering."""
    config = job.config
    if config is None or config.why_not_applicable() is not None:
        return SECONDS_PER_JOB / 10
    scenario, free = config.scenario, config.scenario.free
    if job.seed is not None:
        return SECONDS_PER_JOB + limits.examples * limits.max_steps * 1e-5
    moves = (
        free.publish
        + 2 * (free.client_moves + free.broker_moves)
        + free.link_failures
        + free.merges
        + free.crashes
        + free.volatile_crashes
    )
    subscriptions = (
        0
        if scenario.settled
        else sum(len(subscriber.filters) for subscriber in scenario.subscribers)
    )
    lossy = 0.5 * free.losses if config.assume.radio != "reliable" else 0.0
    states: float = 10.0 ** min(
        9.0,
        0.1
        + 0.4 * len(scenario.moves)
        + 0.55 * moves
        + 0.15 * len(scenario.brokers)
        + 0.4 * subscriptions
        + lossy,
    )
    return SECONDS_PER_JOB + SECONDS_PER_STATE * min(states, limits.max_states)


def make_chunks(jobs: Iterable[Job], limits: JobLimits) -> list[tuple[Job, ...]]:
    """Group jobs into deterministic chunks, longest job first.

    Chunks shrink with the remaining work (guided self-scheduling), so workers finish together.
    """
    costs = [(estimate_seconds(job, limits), job) for job in jobs]
    ordered = sorted(costs, key=lambda item: (-item[0], item[1].number, item[1].seed or 0))
    remaining, result, chunk, chunk_seconds = (
        sum(seconds for seconds, _ in ordered),
        list[tuple[Job, ...]](),
        list[Job](),
        0.0,
    )
    for seconds, job in ordered:
        chunk.append(job)
        chunk_seconds += seconds
        if (
            chunk_seconds
            >= min(MAX_CHUNK_SECONDS, max(MIN_CHUNK_SECONDS, remaining / REMAINING_WORK_DIVISOR))
            or len(chunk) == MAX_CHUNK_JOBS
        ):
            result.append(tuple(chunk))
            remaining, chunk, chunk_seconds = remaining - chunk_seconds, [], 0.0
    return [*result, tuple(chunk)] if chunk else result
