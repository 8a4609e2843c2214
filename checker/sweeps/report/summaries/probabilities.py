"""Reads the rows of a sweep of probabilities: one for each configuration and loss rate."""

from __future__ import annotations

from collections.abc import Collection

from roamcheck.checker.sweeps.schema import JobRow
from roamcheck.checker.sweeps.stores.store import Store

# The columns that name a configuration, with their headings.
SETTINGS = {
    "network": "network",
    "scenario": "scenario",
    "place": "file",
    "label": "parameters",
    "protocol": "protocol",
    "readings": "readings",
    "world": "world",
    "in_flight": "in-flight",
    "bounce": "bounce",
    "client_links": "client-links",
    "radio": "radio",
    "loss": "loss",
}
RESULTS = ("outcome", "complete", "states", "probabilities", "fault_model", "warnings", "error")


def configurations(store: Store, keys: Collection[str] | None = None) -> list[JobRow]:
    """Return the rows of the jobs with these `keys` (default: all), in the order of the plan."""
    gate_columns = "passes_strict", "warning_codes", "warning_subjects"
    rows = store.rows(["job", "number", *SETTINGS, "keyed_loss", *RESULTS, *gate_columns])
    chosen = (row for row in rows if keys is None or row["job"] in keys)
    return sorted(chosen, key=lambda row: row["number"])
