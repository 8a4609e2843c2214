"""Turn the simulations of `roamcheck evaluate` into batch jobs, and collect their results.

A `Combination` gives the configuration, speed, protocol and seed of one simulated run.
"""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, fields

import pyarrow as pa

from roamcheck.checker.papers.variants.variant import Variant
from roamcheck.checker.sweeps.jobs import Job, signature
from roamcheck.checker.sweeps.plans.grid import Combination
from roamcheck.checker.sweeps.schema import BOOKKEEPING, Row
from roamcheck.checker.sweeps.stores.storage import Store
from roamcheck.model.support import formats
from roamcheck.nodes.errors import UsageError
from roamcheck.simulator.radio.experiment import Metrics

from .radio_simulation import ExperimentConfig, parse_config, run_record

RUNS = "runs.parquet"
# The estimated duration of a run. It is the same for all runs, so that the scheduler keeps their
# order and makes each a Spark task of its own.
RUN_SECONDS = 8.0
METRICS = ("rate", *(each.name for each in fields(Metrics)))
SCHEMA = pa.schema(
    [
        *BOOKKEEPING,
        ("configuration", pa.string()),
        ("speed", pa.float64()),
        ("protocol", pa.string()),
        *((name, pa.float64()) for name in METRICS),
        ("result", pa.string()),
    ]
)


@dataclass(frozen=True)
class Evaluation:
    """A callable that simulates one job, with the values of --set and --reading."""

    params: Mapping[str, str]
    reading: Mapping[str, str]
    # The protocols by name or file. Each variant is loaded once, so that an edit during the
    # evaluation has no effect, and Spark executors do not need the file.
    protocols: Mapping[str, str | Variant]
    radio_params: Mapping[str, str]  # the `params` that belong to no variant

    def config_at(self, combination: Combination) -> ExperimentConfig:
        """Return the configuration of one combination. Raises UsageError.

        The combination's protocol may be followed by a space and a set of readings (interpretations
        of ambiguous passages in the papers). AODV has no readings.
        """
        protocol, _, readings = combination["protocol"].partition(" ")
        overrides = {} if protocol == "aodv" else self.reading
        return parse_config(
            combination["configuration"],
            speed=combination["speed"],
            protocol=self.protocols[protocol],
            readings=readings,
            reading=overrides,
            overrides=self.radio_params,
        )

    def key_of(self, combination: Combination) -> str:
        """Return the key that identifies a run's job.

        The key includes a digest of the user's modified protocol, if any, so --resume notices an
        edit.
        """
        variant = self.config_at(combination).variant
        code = [] if variant is None else [variant.digest()]
        return signature(combination, self.params, self.reading, *code)

    def jobs(self, combinations: Sequence[Combination]) -> Iterator[Job]:
        """Yield a job for each distinct combination. Raises UsageError for an invalid one."""
        by_key = {self.key_of(combination): combination for combination in combinations}
        for number, (key, combination) in enumerate(by_key.items()):
            seed = int(combination["seed"])
            # Seeds are stored as signed 64-bit integers.
            if seed.bit_length() > 63:
                raise UsageError(f"a seed must be below 2**63, got {seed}")
            yield Job(key=key, number=number, payload=combination, seed=seed, cost=RUN_SECONDS)

    def __call__(self, job: Job) -> Row:
        """Simulate the run that `job` describes, and return its row for the result store.

        The row has a column per metric, and the complete record as JSON under "result".
        """
        combination = job.payload
        config = self.config_at(combination)
        record = run_record(config, int(combination["seed"]))
        return {
            "configuration": config.configuration,
            "speed": config.world.speed,
            "protocol": combination["protocol"],
            **{name: record.get(name) for name in METRICS},
            "result": json.dumps(
                {"set": combination, "also": [self.params, self.reading], **record}
            ),
        }


def collect_records(store: Store, jobs: Sequence[Job]) -> list[Row]:
    """Return the JSON records of the finished `jobs`, and rewrite grid.jsonl and runs.parquet.

    A failed run has the keys "set" and "error". The files also keep the runs of earlier commands.
    """
    stored = store.rows(["job", "number", "result", "error"])
    # By job key, in the order in which the jobs were planned. A failed row has no "result".
    rows = {row["job"]: row for row in sorted(stored, key=lambda row: (row["number"], row["job"]))}
    records = {key: json.loads(row["result"]) for key, row in rows.items() if row["result"]}
    if records:
        store.export_lines(records.values())
        table = pa.Table.from_pylist(
            [*map(flatten, records.values())], metadata={"format": formats.EVALUATION}
        )
        store.export_table(RUNS, table)
    return [
        records.get(job.key) or {"set": job.payload, "error": rows[job.key]["error"]}
        for job in jobs
        if job.key in rows
    ]


def flatten(record: Row) -> Row:
    """Return a record as a row of runs.parquet."""
    # "set" is the run's combination, which includes its seed and becomes separate columns. "also"
    # (the values of --set and --reading) and "world" (the radio parameters) are nested, as is
    # "unused_functions".
    omitted = ("set", "also", "world", "seed", "unused_functions")
    return {**record["set"], **{key: record[key] for key in record if key not in omitted}}
