"""The driver side of the distributed BFS: one Spark job per level.

A state's *label* is `parent label * number of steps + step index`. Labels order a level exactly as
the reference explorer discovers it, for any number of partitions, so both report the same
counterexamples. A label also encodes the path to its state, so no parent pointers are stored.
Before labels would overflow, they are replaced by their ranks within the level.

Executors return newly seen values and slot changes with each level, and the driver assigns the
shared value IDs.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain
from time import monotonic
from typing import TYPE_CHECKING, Any
from uuid import uuid4

import numpy as np

from roamcheck.checker.engines.compiled.estimate import estimate_total_states
from roamcheck.checker.engines.compiled.kernels.arrays import StateVectors
from roamcheck.checker.engines.compiled.manifest import CheckpointError
from roamcheck.checker.engines.compiled.store import StoreError
from roamcheck.checker.engines.reference import StopSearch
from roamcheck.checker.interrupts import check_interrupt
from roamcheck.checker.spark.failures import package_versions
from roamcheck.checker.verdict import Counterexample, Progress, StepFailed
from roamcheck.model.interface import Model, PropertyKind, State, fire, state_after

from .blocks import encode_block
from .expander import Expander, ModelFactory
from .files import (
    Change,
    DistributedManifest,
    FileRef,
    read_changes,
    read_labels,
    read_values,
    write_changes,
    write_fingerprints,
    write_frontier,
    write_values,
)
from .tasks import LevelJob, Report, partition_of
from .values import CorruptDataError, SerializedValue, SharedValues

if TYPE_CHECKING:
    from .jobs import Cluster

LABEL_LIMIT = 1 << 63  # exclusive


class DistributedSearch:
    """The driver's view of the search: counters and file references, but no states."""

    def __init__(
        self,
        model: Model,
        model_factory: ModelFactory,
        cluster: Cluster,
        manifest: DistributedManifest,
        durable: bool,
        max_states: int | None = None,
        max_depth: int | None = None,
        first: bool = False,
    ) -> None:
        self.model, self.model_factory, self.cluster, self.manifest, self.durable = (
            model,
            model_factory,
            cluster,
            manifest,
            durable,
        )
        self.max_states, self.max_depth, self.first = max_states, max_depth, first
        self.start_time, self.search_id, self.folder = monotonic(), uuid4().hex, manifest.folder
        self.expander = Expander(model)
        self.shared = SharedValues(len(model.layout.slots))
        self.partitions = cluster.partitions
        self.frontiers: list[list[FileRef | None]] = []  # by depth and partition
        self.visited: list[list[FileRef]] = [[] for _ in range(self.partitions)]
        self.value_files: list[FileRef] = []
        self.change_files: list[FileRef] = []
        self.changes: dict[int, Change] = {}  # made by protocol steps, by change ID
        self.levels: list[int] = []  # number of states per depth
        self.ranked_depths: list[int] = []  # the depths at which labels were replaced by ranks
        self.label_bound = 0  # upper bound on the labels of the last level
        self.initial: list[int] = []  # label -> index into model.initial_states
        self.quiescent = self.sent_bytes = self.sent_states = 0
        self.fired = np.zeros(len(model.steps), np.int64)
        # Property index -> (depth, label, predicate index) of its first violation.
        self.violations: dict[int, tuple[int, int, int]] = {}
        # Depth and label of the successor that a failed step would have produced, and its error.
        self.failed: tuple[int, int, str] | None = None

    @property
    def states(self) -> int:
        return sum(self.levels)

    @property
    def depth(self) -> int:
        """The depth of the last non-empty BFS level."""
        return max(0, len(self.levels) - (2 if self.levels and not self.levels[-1] else 1))

    # ---- levels ----------------------------------------------------------------------------------

    def explore(self, observe: Callable[[Progress], None] | None) -> None:
        """Expand levels until no new state is found.

        Raises StopSearch at a limit, StoreError, CheckpointError.
        """

        def report_progress() -> None:
            if observe is not None:
                observe(self.progress())

        try:
            resumed = self.manifest.begin()
            self.resume(resumed) if resumed is not None else self.add_initial_states()
            while self.levels[-1]:
                self.stop_at_limit()
                self.save()
                self.cluster.watch(report_progress)  # repeated during a long level
                report_progress()
                check_interrupt()
                self.commit_level(self.cluster.run_level(self.next_job()))
            self.save()
        except CorruptDataError as error:
            raise CheckpointError(f"{error}; start again in another folder") from None

    def stop_at_limit(self) -> None:
        """Save a checkpoint and raise StopSearch if a limit is reached. Called between levels."""
        too_many_states = self.max_states is not None and self.states > self.max_states
        if (
            too_many_states
            or (self.max_depth is not None and len(self.levels) > self.max_depth)
            or (self.first and self.required_violations())
        ):
            self.save()
            raise StopSearch

    def required_violations(self) -> list[tuple[int, int, int]]:
        """Return the locations of the violations that affect the exit code."""
        return [
            location
            for prop, location in self.violations.items()
            if self.model.properties[prop].required
        ]

    def add_initial_states(self) -> None:
        """Check the initial states and write them as level 0."""
        rows, tables, violations = (
            [],
            self.expander.tables,
            list[tuple[int, tuple[int, int, int]]](),
        )
        for i, initial in enumerate(self.model.initial_states):
            row = tables.row(initial)
            if row not in rows:
                rows.append(row)
                self.initial.append(i)
                violations += self.initial_violations(len(rows) - 1, initial)
        self.record_violations(violations, ())
        table: StateVectors = np.array(
            rows, np.uint16 if len(tables.values) < 1 << 16 else np.uint32
        )
        fingerprints, labels = (
            np.bitwise_xor.reduce(tables.key.array[table, 0], axis=1),
            np.arange(len(rows), dtype=np.uint64),
        )
        self.add_values(
            encode_block(
                table,
                fingerprints,
                labels,
                np.empty(0, np.uint8),
                self.shared.counts,
                self.expander.value_ids,
            ).extra_values,
            0,
        )
        block, owners = (
            encode_block(
                table,
                fingerprints,
                labels,
                np.empty(0, np.uint8),
                self.shared.counts,
                self.expander.value_ids,
            ),
            partition_of(fingerprints, self.partitions),
        )
        files: list[FileRef | None] = []
        for partition in range(self.partitions):
            owned = block.take(np.flatnonzero(owners == partition))
            stem = f"00000-{partition:03}"
            files.append(
                write_frontier(self.folder, stem, owned, self.durable) if len(owned) else None
            )
            self.visited[partition] = (
                [write_fingerprints(self.folder, stem, np.sort(owned.fingerprints), self.durable)]
                if len(owned)
                else []
            )
        self.frontiers.append(files)
        self.levels, self.label_bound = [len(rows)], len(rows)
        self.quiescent = sum(
            self.model.quiescent(self.model.initial_states[i]) for i in self.initial
        )

    def initial_violations(
        self, label: int, state: State
    ) -> Iterator[tuple[int, tuple[int, int, int]]]:
        """Yield the index and location of each property that an initial state violates."""
        kinds = [PropertyKind.EVERY_STATE]
        if self.model.quiescent(state):
            spent = self.model.spent(tuple(state[slot] for slot in self.model.budget))
            kinds += (
                [PropertyKind.QUIESCENT, PropertyKind.RUN] if spent else [PropertyKind.QUIESCENT]
            )
        for predicate in chain.from_iterable(
            self.expander.tables.checks_by_kind[kind] for kind in kinds
        ):
            prop, function, slots = self.expander.tables.predicates[predicate]
            if function(tuple(state[slot] for slot in slots)) is not None:
                yield prop, (0, label, predicate)

    def next_job(self) -> LevelJob:
        """Return the job for the next BFS level.

        If the labels (integers that encode paths) would overflow, it replaces them by their ranks.
        """
        steps, depth = len(self.model.steps), len(self.levels) - 1
        if self.label_bound * steps > LABEL_LIMIT:
            self.ranked_depths.append(depth)
            self.label_bound = self.levels[-1]
        self.label_bound *= max(1, steps)
        return self.make_job(depth, bool(self.ranked_depths) and self.ranked_depths[-1] == depth)

    def make_job(self, depth: int, rank_labels: bool = False) -> LevelJob:
        """Return a snapshot of the search for the tasks that expand `depth`."""
        return LevelJob(
            self.search_id,
            self.model_factory,
            package_versions(),
            self.folder,
            self.cluster.shuffle_keys,
            depth,
            tuple(self.frontiers[depth]),
            tuple(map(tuple, self.visited)),
            tuple(self.value_files),
            tuple(self.shared.counts),
            np.array([*self.changes], np.uint64),
            tuple(self.violations),
            rank_labels,
            self.durable,
        )

    def commit_level(self, results: Sequence[tuple[Report, list[SerializedValue]]]) -> None:
        """Merge the partitions' reports on a level into the search.

        Raises CorruptDataError, StoreError, and StopSearch if a step failed.
        """
        results = sorted(results, key=lambda result: int(result[0]["part"]))
        reports = [report for report, _ in results]
        for report in reports:
            if "damaged" in report:
                raise CorruptDataError(report["damaged"])
            if "stopped" in report:
                raise StoreError(report["stopped"])
        assert [report["part"] for report in reports] == [*range(self.partitions)], (
            "expected exactly one report per partition"
        )
        failures = [report["failed"] for report in reports if report["failed"] is not None]
        self.record_violations(
            [
                (prop, (len(self.levels), label, predicate))
                for report in reports
                for prop, label, predicate in report["violations"]
            ],
            failures,
        )
        if failures:
            label, kind, text = min(failures)
            self.failed = (len(self.levels), label, f"{kind}: {text}")
            raise StopSearch
        depth = len(self.levels)
        self.add_values(chain.from_iterable(extra for _, extra in results), depth)
        self.add_changes(chain.from_iterable(report["changes"] for report in reports), depth)
        self.frontiers.append(
            [
                None
                if report["frontier"] is None
                else (report["frontier"][0], report["frontier"][1])
                for report in reports
            ]
        )
        self.visited = [[(name, size) for name, size in report["visited"]] for report in reports]
        self.fired += np.sum([report["fired"] for report in reports], axis=0)
        self.levels.append(sum(report["states"] for report in reports))
        self.quiescent += sum(report["quiescent"] for report in reports)
        self.sent_bytes, self.sent_states = (
            self.sent_bytes + sum(r["bytes"] for r in reports),
            self.sent_states + sum(r["sent"] for r in reports),
        )

    def record_violations(
        self,
        violations: Iterable[tuple[int, tuple[int, int, int]]],
        failures: Sequence[Sequence[Any]],
    ) -> None:
        """Keep the earliest violation of each property.

        Violations after a failed step are dropped. With `first`, so are those after the earliest
        violation of a required property.
        """
        earliest: dict[int, tuple[int, int, int]] = {}
        for prop, location in violations:
            if (
                prop not in self.violations
                and location < earliest.get(prop, (len(self.levels) + 1, 0, 0))
                and all(location[1] < failed[0] for failed in failures)
            ):
                earliest[prop] = location
        required = (
            [
                location
                for prop, location in earliest.items()
                if self.model.properties[prop].required
            ]
            if self.first
            else []
        )
        self.violations.update(
            {
                prop: location
                for prop, location in earliest.items()
                if not required or location <= min(required)
            }
        )

    def add_values(self, values: Iterable[SerializedValue], depth: int) -> None:
        """Give new values of state variables cluster-wide IDs and store them. Raises StoreError."""
        new = self.shared.add(values)
        if new:
            self.expander.value_ids.add_shared(new)
            self.value_files.append(write_values(self.folder, f"{depth:05}", new, self.durable))

    def add_changes(self, changes: Iterable[tuple[int, Change]], depth: int) -> None:
        """Store newly seen step effects, which cycle detection needs later. Raises StoreError."""
        new = {
            change: [(slot, before, after) for slot, before, after in slots]
            for change, slots in sorted(changes)
            if change not in self.changes
        }
        if new:
            self.changes.update(new)
            self.change_files.append(write_changes(self.folder, f"{depth:05}", new, self.durable))

    # ---- checkpoints -----------------------------------------------------------------------------

    def save(self) -> None:
        """Write a checkpoint and delete the files that it does not need. Raises StoreError."""
        self.manifest.write(
            {
                "partitions": self.partitions,
                "levels": self.levels,
                "quiescent": self.quiescent,
                "fired": self.fired.tolist(),
                "initial": self.initial,
                "found": sorted(self.violations.items()),
                "dense": self.ranked_depths,
                "bound": str(self.label_bound),
                "octets": self.sent_bytes,
                "sent": self.sent_states,
                "frontiers": self.frontiers,
                "visited": self.visited,
                "values": self.value_files,
                "changes": self.change_files,
            },
            self.durable,
        )
        self.manifest.remove_unlisted(self.live_files())

    def live_files(self) -> set[str]:
        """Return the names of the files that the search still refers to."""
        files = [
            *chain.from_iterable(self.frontiers),
            *chain.from_iterable(self.visited),
            *self.value_files,
            *self.change_files,
        ]
        return {file[0] for file in files if file is not None}

    def resume(self, checkpoint: dict[str, Any]) -> None:
        """Restore the search. Raises CheckpointError, CorruptDataError, StoreError."""
        if checkpoint["partitions"] != self.partitions:
            count = checkpoint["partitions"]
            raise CheckpointError(
                f"{self.folder}: the checkpoint has {count} partitions, not {self.partitions};"
                f" pass --partitions {count}"
            )

        def file_ref(data: Sequence[Any] | None) -> FileRef | None:
            return None if data is None else (data[0], data[1])

        self.levels, self.quiescent, self.initial, self.ranked_depths = (
            checkpoint["levels"],
            checkpoint["quiescent"],
            checkpoint["initial"],
            checkpoint["dense"],
        )
        self.fired, self.label_bound, self.sent_bytes, self.sent_states = (
            np.array(checkpoint["fired"], np.int64),
            int(checkpoint["bound"]),
            checkpoint["octets"],
            checkpoint["sent"],
        )
        self.violations = {
            prop: (depth, label, predicate)
            for prop, (depth, label, predicate) in checkpoint["found"]
        }
        self.frontiers = [[file_ref(data) for data in files] for files in checkpoint["frontiers"]]
        self.visited = [[(name, size) for name, size in files] for files in checkpoint["visited"]]
        self.value_files, self.change_files = (
            [(name, size) for name, size in checkpoint["values"]],
            [(name, size) for name, size in checkpoint["changes"]],
        )
        for name in self.live_files():
            if not (self.folder / name).exists():
                raise CorruptDataError(f"{self.folder / name}: file is missing")
        self.manifest.remove_unlisted(self.live_files())
        for stored in self.value_files:
            values = read_values(self.folder, stored)
            self.shared.add(values)
            self.expander.value_ids.add_shared(values)
        for stored in self.change_files:
            self.changes.update(read_changes(self.folder, stored))

    # ---- results ---------------------------------------------------------------------------------

    def progress(self) -> Progress:
        counts = self.states, int(self.fired.sum()), self.levels[-1], self.depth
        return Progress(
            *counts,
            monotonic() - self.start_time,
            sum(self.shared.counts),
            self.expander.tables.entry_count,
            estimate_total_states(self.levels),
        )

    def path(self, depth: int, label: int) -> tuple[int, tuple[int, ...]]:
        """Decode a label into the index of an initial state and the steps from there.

        Raises CorruptDataError, StoreError.
        """
        steps: list[int] = []
        while depth > 0:
            label, step = divmod(label, len(self.model.steps))
            steps.append(step)
            depth -= 1
            if depth in self.ranked_depths:
                labels = [
                    read_labels(self.folder, file)
                    for file in self.frontiers[depth]
                    if file is not None
                ]
                label = int(np.partition(np.concatenate(labels), label)[label])
        return self.initial[label], tuple(reversed(steps))

    def counterexample(self, prop: int) -> Counterexample:
        """Rebuild a property's counterexample with the reference semantics."""
        depth, label, predicate = self.violations[prop]
        initial, steps = self.path(depth, label)
        _, function, slots = self.expander.tables.predicates[predicate]
        state = state_after(self.model, initial, steps)
        violation = function(tuple(state[slot] for slot in slots))
        assert violation is not None, "a memoized violation did not reproduce"
        return Counterexample(initial, steps, None, violation)

    def failure(self) -> StepFailed:
        """Fire the failed step again with the reference semantics to recover its exception."""
        assert self.failed is not None
        depth, label, text = self.failed
        initial, (*steps, step) = self.path(depth, label)
        # Fall back on the executor's message: a value without a content key fails only there.
        cause: Exception = RuntimeError(text)
        try:
            fire(self.model, self.model.steps[step], state_after(self.model, initial, tuple(steps)))
        except Exception as raised:
            cause = raised
        return StepFailed(self.model.steps[step], step, initial, tuple(steps), cause)
