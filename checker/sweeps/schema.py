"""The columns of a sweep's tables, and the rule that picks one row for each job."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

import pyarrow as pa

Row = dict[str, Any]

# Every table of jobs has these columns, which `jobs.run_job` fills in.
BOOKKEEPING = pa.schema(
    [
        ("job", pa.string()),
        ("number", pa.int64()),
        ("seed", pa.int64()),
        ("attempt", pa.int32()),
        ("error", pa.string()),
        ("seconds", pa.float64()),
    ]
)
# If a job has several rows, the first in this SQL order counts. `StoredJobs` uses it too.
PRECEDENCE_SQL = "error IS NOT NULL, attempt DESC, seconds"

_TEXTS = pa.list_(pa.string())
_TEXT_MAP = pa.map_(pa.string(), pa.string())
_VERDICT = [
    ("property", pa.string()),
    ("verdict", pa.string()),
    ("length", pa.int32()),
    ("shortest", pa.bool_()),
    ("why", pa.string()),
]
_VIOLATION = [
    ("property", pa.string()),
    ("promised", pa.bool_()),
    ("length", pa.int32()),
    ("shortest", pa.bool_()),
    ("conjunct", pa.string()),
    ("values", _TEXT_MAP),
    ("cause", pa.string()),
    ("cause_lines", _TEXTS),
    ("trace", pa.string()),
]
_PROBABILITY = [
    ("property", pa.string()),
    ("min", pa.float64()),
    ("max", pa.float64()),
    ("min_bounds", pa.list_(pa.float64())),
    ("max_bounds", pa.list_(pa.float64())),
]
_HUNT = [
    ("mutant", pa.string()),
    ("brokers", pa.int32()),
    ("subscribers", pa.int32()),
    ("moves", pa.int32()),
    ("failed_property", pa.string()),
    ("failed_conjunct", pa.string()),
    ("suspected", pa.bool_()),
    # Only a finding has these. Its `seed` is null, so that each seed has one row.
    ("shrunk_seed", pa.int64()),
    ("scenario_text", pa.string()),
    ("cause_key", pa.string()),
    ("cause_text", pa.string()),
    ("cause_readings", _TEXTS),
]
IDENTITY = pa.schema(
    [
        ("job", pa.string()),
        ("number", pa.int64()),
        ("place", pa.string()),
        ("network", pa.string()),
        ("params", _TEXT_MAP),
        ("label", pa.string()),
        ("scenario", pa.string()),
        ("protocol", pa.string()),
        ("readings", pa.string()),
        ("world", pa.string()),
        ("in_flight", pa.string()),
        ("bounce", pa.string()),
        ("client_links", pa.string()),
        ("radio", pa.string()),
        ("engine", pa.string()),
        ("seed", pa.int64()),
        ("version", pa.string()),
    ]
)
JOBS = pa.schema(
    [
        *IDENTITY,
        ("reading_values", _TEXT_MAP),
        ("fault_model", _TEXTS),
        ("digest", pa.string()),
        ("outcome", pa.string()),
        ("exit_code", pa.int32()),
        ("complete", pa.bool_()),
        ("bounded", pa.bool_()),
        ("states", pa.int64()),
        ("transitions", pa.int64()),
        ("depth", pa.int32()),
        ("quiescent", pa.int64()),
        ("reductions", _TEXTS),
        ("runs", pa.int64()),
        ("steps", pa.int64()),
        ("verdicts", pa.list_(pa.struct(_VERDICT))),
        ("violations", pa.int32()),
        ("traces", pa.list_(pa.struct(_VIOLATION))),
        ("warnings", _TEXTS),
        ("lines", _TEXTS),
        ("result", pa.string()),
        ("error", pa.string()),
        ("attempt", pa.int32()),
        ("seconds", pa.float64()),
        ("loss", pa.string()),
        ("probabilities", pa.list_(pa.struct(_PROBABILITY))),
        ("passes_strict", pa.bool_()),
        *_HUNT,
    ]
)
VIOLATIONS = pa.schema([*IDENTITY, *_VIOLATION])


def fails_only_strict(row: Mapping[str, Any]) -> bool:
    """Return whether a job holds, but not in strict mode. Older rows do not record that."""
    return row["outcome"] == "holds" and row.get("passes_strict") is False


def violation_table(jobs: pa.Table) -> pa.Table:
    """Return the rows of the table `violations` that derive from rows of `jobs`."""
    import pyarrow.compute as pc

    owners = jobs.select(IDENTITY.names).take(pc.list_parent_indices(jobs["traces"]))
    fields = pc.list_flatten(jobs["traces"]).flatten()
    return pa.table([*owners.columns, *fields], names=VIOLATIONS.names).cast(VIOLATIONS)
