"""Diagnose a search that does not end: which part of the state keeps taking new values."""

from __future__ import annotations

import logging
from collections.abc import Callable, Iterator
from dataclasses import fields, is_dataclass
from itertools import islice, pairwise
from time import monotonic
from typing import Any

from roamcheck.checker.traces.links import LinkSlots
from roamcheck.checker.traces.paths import prefixes
from roamcheck.checker.verdicts.verdict import Progress
from roamcheck.model.compiler.budget import NetworkBudget
from roamcheck.model.compiler.channels import payload
from roamcheck.model.compiler.faults.time import model_tick
from roamcheck.nodes.values.snapshot import Snapshot

from .memo_tables import MemoTables

LOG = logging.getLogger("roamcheck")
SECONDS_BEFORE_NOTE = 10
MAX_VALUE_WIDTH = 60
MAX_SNAPSHOTS = 100  # sampled per class node, because listing its paths is slow


def fastest_growing(tables: MemoTables) -> str:
    """Name the variable or node field that gained most values lately, and so may be unbounded."""
    recent = len(tables.values) // 2  # values are numbered in the order of discovery
    best, description = (-1, -1), ""
    links = LinkSlots.of(tables.model)
    for slot, spec in enumerate(tables.model.layout.slots):
        interned = tables.value_ids[slot]
        is_queue = slot in links.channels | links.returns | links.ended or spec.name.startswith(
            "(links of "
        )
        parts: dict[str, dict[Any, int]] = {}
        snapshots: dict[int, Snapshot] = {}
        for value_id in interned.values():
            value = tables.values[value_id]
            if isinstance(node := getattr(value, "node", None), Snapshot):
                snapshots[value_id] = node
            elif is_dataclass(node):
                for field in filter(lambda field: field.compare, fields(node)):
                    values = parts.setdefault(f"field {field.name} of {spec.name}", {})
                    values.setdefault(getattr(node, field.name), value_id)
            elif is_queue and isinstance(value, tuple):  # counters are finite
                parts.setdefault(spec.name, {}).setdefault(tuple(map(payload, value)), value_id)
            elif not isinstance(value, NetworkBudget):
                parts.setdefault(spec.name, {})[value] = value_id
        stride = len(snapshots) // MAX_SNAPSHOTS + 1
        for value_id, snapshot in islice(snapshots.items(), 0, None, stride):
            for path, text in observed_parts(snapshot):
                parts.setdefault(f"{path} of {spec.name}", {}).setdefault(text, value_id)
        for name, values in parts.items():
            growth = stride * sum(value_id > recent for value_id in values.values()), len(values)
            if growth > best:
                examples = ", ".join(abbreviate(str(value)) for value in islice(values, 3))
                best, description = (
                    growth,
                    f"{name} has had {'at least ' * (stride > 1)}{len(values):,} values,"
                    f" such as {examples}",
                )
                if is_queue:
                    description += "; Network(capacity=N) bounds queues"
                if is_queue and model_tick(tables.model) is None:
                    description += ", and latency=SECONDS keeps timers from outrunning messages"
    return description


def observed_parts(node: Snapshot) -> Iterator[tuple[str, str]]:
    """Yield the value at each attribute path, then the keys of each container."""
    keys: dict[str, dict[str, None]] = {}
    for path, text in node.paths().items():
        yield f"attribute {path}", text
        for parent, child in pairwise(prefixes(path)):
            keys.setdefault(parent, {})[child.removeprefix(parent)] = None
    for path, children in keys.items():
        yield f"attribute {path}", f"entries {' '.join(children)}"


def abbreviate(text: str) -> str:
    return text if len(text) < MAX_VALUE_WIDTH else f"{text[: MAX_VALUE_WIDTH - 3]}..."


def with_growth_note(
    observe: Callable[[Progress], None] | None, diagnose: Callable[[], str]
) -> Callable[[Progress], None]:
    """Return a progress callback that also logs the diagnosis once, if the search takes long."""
    deadline: float | None = monotonic() + SECONDS_BEFORE_NOTE

    def callback(progress: Progress) -> None:
        nonlocal deadline
        if deadline is not None and progress.compiled is not None:
            deadline = monotonic() + SECONDS_BEFORE_NOTE
        if deadline is not None and monotonic() > deadline:
            deadline = None
            LOG.warning("note: still searching: %s", diagnose())
        if observe is not None:
            observe(progress)

    return callback
