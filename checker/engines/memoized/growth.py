"""Diagnose a search that does not end: which part of the state keeps taking new values."""

from __future__ import annotations

import logging
from collections import defaultdict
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
    links = LinkSlots.of(tables.model)
    queues = links.channels | links.returns | links.ended
    best = (-1, -1)  # recent values, and all values
    description = ""
    for slot, spec in enumerate(tables.model.layout.slots):
        is_queue = slot in queues or spec.name.startswith("(links of ")
        # `parts` maps each field's values to the id at which they first appeared. Only every
        # `stride`th value was sampled, so the count of recent ones is scaled up.
        parts, stride = values_by_part(tables, slot, is_queue)
        for name, values in parts.items():
            growth = stride * sum(value_id > recent for value_id in values.values()), len(values)
            if growth <= best:
                continue
            best = growth
            examples = ", ".join(abbreviate(str(value)) for value in islice(values, 3))
            at_least = "at least " if stride > 1 else ""
            description = f"{name} has had {at_least}{len(values):,} values, such as {examples}"
            if is_queue:
                description += "; Network(capacity=N) bounds queues"
            # A model without a tick is untimed: its timers may fire at any moment.
            if is_queue and model_tick(tables.model) is None:
                description += ", and latency=SECONDS keeps timers from outrunning messages"
    return description


def values_by_part(
    tables: MemoTables, slot: int, is_queue: bool
) -> tuple[dict[str, dict[Any, int]], int]:
    """Return the values that each part of a slot has had, and the stride of the sample.

    A part is a node's field or attribute, or else the whole slot. Each of its values maps to the id
    of the slot's value in which it first appeared.
    """
    name = tables.model.layout.slots[slot].name
    parts: dict[str, dict[Any, int]] = defaultdict(dict)
    snapshots: dict[int, Snapshot] = {}
    for value_id in tables.value_ids[slot].values():
        value = tables.values[value_id]
        # A class node is stored as a Snapshot, and a frozen node as a dataclass.
        if isinstance(node := getattr(value, "node", None), Snapshot):
            snapshots[value_id] = node
        elif is_dataclass(node):
            for field in filter(lambda field: field.compare, fields(node)):
                values = parts[f"field {field.name} of {name}"]
                values.setdefault(getattr(node, field.name), value_id)
        # Compare queues by their payloads alone. Their counters are finite.
        elif is_queue and isinstance(value, tuple):
            parts[name].setdefault(tuple(map(payload, value)), value_id)
        elif not isinstance(value, NetworkBudget):  # a budget is bounded
            parts[name][value] = value_id
    # Listing a snapshot's attributes is slow, so only a sample is examined.
    stride = len(snapshots) // MAX_SNAPSHOTS + 1
    for value_id, snapshot in islice(snapshots.items(), 0, None, stride):
        for path, text in observed_parts(snapshot):
            parts[f"{path} of {name}"].setdefault(text, value_id)
    return parts, stride


def observed_parts(node: Snapshot) -> Iterator[tuple[str, str]]:
    """Yield the value at each attribute path, then the keys of each container."""
    keys: dict[str, dict[str, None]] = {}  # by a container's path: its keys, as an ordered set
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
        if deadline is not None and progress.compiled is not None:  # compiling is not searching
            deadline = monotonic() + SECONDS_BEFORE_NOTE
        if deadline is not None and monotonic() > deadline:
            deadline = None
            LOG.warning("note: still searching: %s", diagnose())
        if observe is not None:
            observe(progress)

    return callback
