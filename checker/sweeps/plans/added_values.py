"""Lets `--resume` add values to a sweep's axes, such as `--set n=1,2,3` after `--set n=1,3`.

Rows, reports and file names refer to a configuration by its position in the plan. So the stored
rows get the numbers and labels that a fresh sweep would give them. A row is kept only if the new
plan has its key, which covers all that the row depends on.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from functools import partial
from typing import Any, NamedTuple

import pyarrow as pa
lazy import pyarrow.compute as pc

from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.sweeps.jobs import Job
from roamcheck.checker.sweeps.stores.local_store import LocalStore
from roamcheck.checker.sweeps.stores.store import (
    DELIVERY,
    HUNT,
    PLANNED,
    SCOPES,
    Store,
    is_same_release,
    stored_inputs,
)

from .provenance import require_own_rows

COLUMNS = "number", "label", "seed", "shrunk_seed", "pair"  # those that `renumbered` reads
SEED_INPUTS = "seed", "seeds", "checksum of the seeds"  # the inputs that no job's key covers
# Further protocols may change these inputs, and with them the keys of the earlier protocols.
POOLED_INPUTS = "labels", "configurations", "burst_limits", "long_bursts", "gives_up"


class Place(NamedTuple):
    """What a configuration's rows have in the new plan."""

    number: int
    label: str | None  # None if the label does not depend on the other configurations
    paired_seeds: range  # see `HuntWorker`; their rows must have the column `pair`


def add_values(
    store: Store,
    kind: str,
    inputs: Mapping[str, Any],
    jobs: Iterable[Job],
    settings: object,
    paired: Mapping[int, range],
) -> None:
    """Adapt a stored sweep to a plan that only adds configurations. Raises FileError.

    Any other sweep is left as it is, for `Store.prepare` to accept or refuse. `settings` is as in
    `PlannedJobs`, and `paired` has the `paired_seeds` of each configuration.
    """
    manifest = store.manifest()
    if not manifest or not is_same_release(manifest) or manifest["kind"] != kind:
        return
    asked = stored_inputs(inputs)
    numbers = {job.key: job.number for job in jobs}
    if not is_extended(manifest, asked, numbers, settings):
        return
    require_own_rows(store, manifest)
    if kind in (HUNT, DELIVERY):
        keys = dict(enumerate(manifest[PLANNED]["keys"]))
    else:
        keys = {span.number: span.job for span in store.spans() if not span.is_search}
    labels = asked.get("labels", [None])  # each has an equal share of the jobs, in order
    places = {
        old: Place(new, labels[new * len(labels) // len(numbers)], paired.get(new, range(0)))
        for old, key in keys.items()
        if (new := numbers.get(key)) is not None
    }
    planned = manifest[PLANNED] | {"keys": [*numbers]}
    changes = {"asked": asked, "questions": len(numbers), PLANNED: planned}
    if isinstance(store, LocalStore):
        store.rewrite(partial(renumbered, places), changes)
    # Rows at a URI cannot be replaced. Only these kinds of sweep depend on their numbers.
    elif kind not in (HUNT, DELIVERY, SCOPES) or all(
        store.scan(partial(are_in_place, places), COLUMNS)
    ):
        store.amend(changes)
    else:
        raise FileError(
            f"{store.location}: rows at a URI cannot be renumbered for these values; resume a"
            " local copy, or name another folder"
        )


def is_extended(
    manifest: Mapping[str, Any], asked: Mapping[str, Any], keys: Iterable[str], settings: object
) -> bool:
    """Return whether a plan with these inputs has all configurations of `manifest`, and more."""
    old, planned = manifest["asked"], manifest.get(PLANNED) or {}
    changed = {name for name in old if old[name] != asked.get(name)}
    if planned.get("settings") != settings or changed.intersection(SEED_INPUTS):
        return False
    has_more_labels = {*old.get("labels", ())} < {*asked.get("labels", ())}
    return {*planned["keys"]} < {*keys} or (has_more_labels and changed <= {*POOLED_INPUTS})


def renumbered(places: Mapping[int, Place], table: pa.Table) -> pa.Table:
    """Return the rows that stay valid, in their new `places`, which are by old number."""
    parts = [table[:0]]
    for number in filter(places.__contains__, table["number"].unique().to_pylist()):
        place = places[number]
        rows = table.filter(pc.field("number") == number)
        if place.number != number:  # shrink again, since a finding's name begins with the number
            rows = rows.filter(pc.field("shrunk_seed").is_null())
        if place.paired_seeds:
            is_paired = pc.field("seed").isin(place.paired_seeds)
            rows = rows.filter(~is_paired | pc.field("pair").is_valid())
        for name, value in ("number", place.number), ("label", place.label):
            if value is not None:
                field = rows.field(name)
                column = pa.repeat(pa.scalar(value, field.type), len(rows))
                rows = rows.set_column(rows.schema.get_field_index(name), field, column)
        parts.append(rows)
    return pa.concat_tables(parts)


def are_in_place(places: Mapping[int, Place], tables: Iterable[pa.Table]) -> bool:
    return all(renumbered(places, t).sort_by("number") == t.sort_by("number") for t in tables)
