"""Coordinate a breadth-first search of a model's states from the Spark driver, one job per level.

Each state has an integer *label*: `parent label * number of steps + step index`. The label encodes
the path to the state, so no parent pointers are stored. Sorting a level by label gives the order of
a sequential search. So the counterexamples do not depend on the number of partitions. If labels
would overflow, each is replaced by its rank in the level: 0, 1, 2...

After each level, the executors report the new values that they have seen, such as states of nodes.
The driver gives each value an ID that all processes share.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import chain
from time import monotonic
from typing import Any
from uuid import uuid4

import numpy as np

from roamcheck.checker.cluster.failures import package_versions
from roamcheck.checker.engines.compiled.estimate import estimate_total_states
from roamcheck.checker.engines.compiled.storage.manifest import CheckpointError
from roamcheck.checker.engines.liveness.properties import finite_counterexample
from roamcheck.checker.engines.reference import StopSearch
from roamcheck.checker.support.interrupts import check_interrupt
from roamcheck.checker.verdicts.verdict import (
    Counterexample,
    Progress,
    StepFailed,
    is_outcome_decided,
)
from roamcheck.model.interface import Disabled, Model, PropertyKind, State, fire, state_after
from roamcheck.nodes.errors import ModelError

from .blocks import Block, encode_block
from .codec import CorruptDataError
from .expander import AFTER_EXPANSION, Expander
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
from .replica import NONDETERMINISM_HINT, ModelFactory, Replica
from .task_errors import raise_reported
from .tasks import LevelJob, Report, partition_of
from .values import SerializedValue, SharedValues
lazy from .jobs import SparkCluster

LABEL_LIMIT = 1 << 63  # exclusive

Location = tuple[int, int, int]  # a violation's depth, label, and order among its state's checks


class DistributedSearch:
    """The driver's view of the search: counters and file references, but no states.

    The search is a BFS with one Spark job per level. A state's *label* encodes the path to it:
    `parent label * number of steps + step index`. Within a level, labels give the discovery order.
    """

    def __init__(
        self,
        replica: Replica,
        model_factory: ModelFactory,
        cluster: SparkCluster,
        manifest: DistributedManifest,
        durable: bool,
        max_states: int | None = None,
        max_depth: int | None = None,
        first: bool = False,
    ) -> None:
        """Prepare an empty search.

        `replica` is the driver's copy of the model. Executors build their copies with
        `model_factory`. `manifest` stores the checkpoint. With `durable`, every file is synced to
        disk. With `first`, the search stops once a violation or a reached goal decides the outcome.
        """
        model = self.model = replica.model
        self.replica = replica
        self.recorder = replica.context.recorder
        self.model_factory = model_factory
        self.cluster = cluster
        self.manifest = manifest
        self.durable = durable
        self.max_states = max_states
        self.max_depth = max_depth
        self.first = first
        self.start_time = monotonic()
        self.search_id = uuid4().hex
        self.folder = manifest.folder
        # The driver's own tables, for encoding the initial states and for the liveness check.
        self.expander = Expander(replica)
        # A hash of the model, which executors and a resumed checkpoint must match.
        self.signature = replica.signature()
        self.bounded = False  # whether the state constraint has pruned a state
        # The slot values that have a cluster-wide ID. `value_files` stores them for executors.
        self.shared = SharedValues(len(model.layout.slots))
        self.partitions = cluster.partitions
        self.frontiers: list[list[FileRef | None]] = []  # by depth and partition
        self.visited: list[list[FileRef]] = [[] for _ in range(self.partitions)]  # fingerprints
        self.value_files: list[FileRef] = []
        self.change_files: list[FileRef] = []
        self.changes: dict[int, Change] = {}  # the effects of protocol steps, by change ID
        self.levels: list[int] = []  # number of states per depth
        self.ranked_depths: list[int] = []  # the depths at which labels were replaced by ranks
        self.label_bound = 0  # upper bound on the labels of the last level
        self.initial: list[int] = []  # label -> index into model.initial_states
        self.quiescent = self.sent_bytes = self.sent_states = 0  # totals; "sent" means shuffled
        self.fired = np.zeros(len(model.steps), np.int64)  # transitions, by step
        # Property index -> (depth, label, predicate index) of its first violation.
        self.violations: dict[int, Location] = {}
        # Depth and label of the successor that a failed step would have produced, and its error.
        self.failed: tuple[int, int, str] | None = None

    @property
    def states(self) -> int:
        return sum(self.levels)

    @property
    def depth(self) -> int:
        """The depth of the last non-empty BFS level."""
        depth = len(self.levels) - 1
        if self.levels and self.levels[-1] == 0:  # a complete search ends with an empty level
            depth -= 1
        return max(0, depth)

    # ---- levels ----------------------------------------------------------------------------------

    def explore(
        self,
        observe: Callable[[Progress], None] | None,
        between_levels: Callable[[], None] = lambda: None,
    ) -> None:
        """Expand levels until no new state is found.

        Raises StopSearch at a limit, StoreError, CheckpointError, CorruptDataError.
        """

        def report_progress() -> None:
            if observe is not None:
                observe(self.progress())

        # The stored checkpoint, or None for a new search.
        resumed = self.manifest.begin()
        self.cluster.require_shared(self.folder)
        if resumed is None:
            self.add_initial_states()
        else:
            self.resume(resumed)
        # `levels` holds the number of states per depth.
        while self.levels[-1]:
            self.save()
            if self.is_at_limit() or self.is_at_first_violation():
                raise StopSearch
            between_levels()
            self.cluster.watch(report_progress)  # repeated during a long level
            report_progress()
            check_interrupt()
            self.commit_level(self.cluster.run_level(self.next_job()))
        # Expanding the last level found no new state, but may have found a violation.
        self.save()
        if self.is_at_first_violation():
            raise StopSearch

    def is_at_limit(self) -> bool:
        too_many_states = self.max_states is not None and self.states > self.max_states
        return too_many_states or (self.max_depth is not None and len(self.levels) > self.max_depth)

    def is_at_first_violation(self) -> bool:
        return self.stopping_point() is not None

    def stopping_point(self) -> Location | None:
        """Return the location of the violation or reached goal that ends the search, or None.

        Only the option `first` ends a search in this way, as soon as the outcome is decided. A
        location is (depth, label, predicate index).
        """
        # Go through the violations in discovery order, until they decide the outcome.
        traced = set()
        for prop in sorted(self.violations, key=self.violations.__getitem__):
            traced.add(self.model.properties[prop].name)
            if self.first and is_outcome_decided(self.model, traced):
                return self.violations[prop]
        return None

    def add_initial_states(self) -> None:
        """Check the initial states and write them as level 0."""
        model = self.model
        # Drop duplicates and the states that the state constraint excludes.
        self.initial = admitted_indices(model)
        self.bounded = not all(map(model.satisfies_constraints, model.initial_states))
        states = [model.initial_states[index] for index in self.initial]
        self.violations.update(initial_violations(model, states))
        # Pack the states once to collect their values, which get cluster-wide IDs. Then pack them
        # again with those IDs.
        self.add_values(initial_block(self.expander, states, self.shared.counts).extra_values, 0)
        block = initial_block(self.expander, states, self.shared.counts)
        owners = partition_of(block.fingerprints, self.partitions)
        files: list[FileRef | None] = []
        for partition in range(self.partitions):
            owned = block.take(np.flatnonzero(owners == partition))
            if not len(owned):
                files.append(None)
                continue
            stem = f"00000-{partition:03}"
            files.append(write_frontier(self.folder, stem, owned, self.durable))
            visited = write_fingerprints(
                self.folder, stem, np.sort(owned.fingerprints), self.durable
            )
            self.visited[partition] = [visited]
        self.frontiers.append(files)
        self.levels = [len(states)]
        self.label_bound = len(states)
        # Count only the states with no pending work. Others may prove quiescent when they are
        # expanded.
        self.quiescent = sum(map(model.is_idle, states))

    def next_job(self) -> LevelJob:
        """Return the job for the next BFS level.

        If the next path labels would overflow, the job first renumbers the current ones 0, 1, 2...
        """
        steps = len(self.model.steps)
        depth = len(self.levels) - 1
        if self.label_bound * steps > LABEL_LIMIT:
            self.ranked_depths.append(depth)
            self.label_bound = self.levels[-1]
        # From here on, `label_bound` applies to the level that the job will produce.
        self.label_bound *= max(1, steps)
        return self.make_job(depth, rank_labels=depth in self.ranked_depths)

    def make_job(self, depth: int, rank_labels: bool = False) -> LevelJob:
        """Return the input for the Spark tasks that expand the level `depth`."""
        return LevelJob(
            search_id=self.search_id,
            model_factory=self.model_factory,
            signature=self.signature,
            versions=package_versions(),
            folder=self.folder,
            shuffle_keys=self.cluster.shuffle_keys,
            depth=depth,
            frontier=tuple(self.frontiers[depth]),
            visited=tuple(map(tuple, self.visited)),
            value_files=tuple(self.value_files),
            shared_counts=tuple(self.shared.counts),
            known_changes=np.array([*self.changes], np.uint64),
            violated=tuple(self.violations),
            rank_labels=rank_labels,
            durable=self.durable,
        )

    def commit_level(self, results: Sequence[tuple[Report, list[SerializedValue]]]) -> None:
        """Merge the partitions' reports on a level into the search.

        Each result is a partition's report and the values that have no cluster-wide ID yet. Raises
        any error that a task has reported, and StopSearch if a step of the model raised.
        """
        results = sorted(results, key=lambda result: int(result[0]["part"]))
        reports = [report for report, _ in results]
        raise_reported(reports)
        assert [report["part"] for report in reports] == [*range(self.partitions)], (
            "expected exactly one report per partition"
        )
        for report in reports:
            self.bounded |= report["bounded"]
            self.replica.observations.merge(report["observations"])
        failures = [report["failed"] for report in reports if report["failed"] is not None]
        depth = len(self.levels)
        violations = [
            (prop, (depth, label, predicate))
            for report in reports
            for prop, label, predicate in report["violations"]
        ]
        self.record_violations(violations, failures)
        if failures:
            # A step raised. Report the failure that a sequential search would reach first (least
            # label), unless that search would already have stopped at a violation.
            label, kind, text = min(failures)
            if not self.is_at_first_violation():
                self.failed = (depth, label, f"{kind}: {text}")
            raise StopSearch
        self.add_values(chain.from_iterable(extra for _, extra in results), depth)
        self.add_changes(chain.from_iterable(report["changes"] for report in reports), depth)
        self.frontiers.append([file_ref(report["frontier"]) for report in reports])
        self.visited = [[(name, size) for name, size in report["visited"]] for report in reports]
        self.fired += np.sum([report["fired"] for report in reports], axis=0)
        self.levels.append(sum(report["states"] for report in reports))
        self.quiescent += sum(report["quiescent"] for report in reports)
        self.sent_bytes += sum(report["bytes"] for report in reports)
        self.sent_states += sum(report["sent"] for report in reports)

    def record_violations(
        self,
        violations: Iterable[tuple[int, Location]],
        failures: Sequence[tuple[int, str, str]],
    ) -> None:
        """Add one level's violations to `self.violations`, keeping the earliest per property.

        Each of `violations` is (property index, (depth, label, predicate index)). Each of
        `failures` is a step that raised: (label of its would-be successor, exception class, text).
        Violations at or after the first failure are dropped, since a sequential search would stop
        there.
        """
        for prop, location in sorted(violations):
            _, label, _ = location
            if all(label < failed_label for failed_label, _, _ in failures):
                self.violations.setdefault(prop, location)

    def add_values(self, values: Iterable[SerializedValue], depth: int) -> None:
        """Give new values cluster-wide IDs, and write them to a file. Raises StoreError."""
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
        # "dense" lists the depths whose labels were replaced by ranks, and "bound" limits the last
        # level's labels. "octets" and "sent" count the bytes and states that were shuffled.
        self.manifest.write(
            {
                "partitions": self.partitions,
                "signature": self.signature,
                "bounded": self.bounded,
                "observations": self.replica.observations.collect(),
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
        # The number of partitions decides which files hold a state, so it cannot change.
        if checkpoint["partitions"] != self.partitions:
            count = checkpoint["partitions"]
            raise CheckpointError(
                f"{self.folder}: the checkpoint has {count} partitions, not {self.partitions};"
                f" pass --partitions {count}"
            )
        if checkpoint["signature"] != self.signature:
            raise CheckpointError(
                f"{self.folder}: the model was built differently when this checkpoint was saved:"
                f" {NONDETERMINISM_HINT}"
            )
        self.bounded = checkpoint["bounded"]
        self.replica.observations.merge(checkpoint["observations"])
        self.levels = checkpoint["levels"]
        self.quiescent = checkpoint["quiescent"]
        self.initial = checkpoint["initial"]
        self.ranked_depths = checkpoint["dense"]
        self.fired = np.array(checkpoint["fired"], np.int64)
        self.label_bound = int(checkpoint["bound"])
        self.sent_bytes = checkpoint["octets"]
        self.sent_states = checkpoint["sent"]
        self.violations = {
            prop: (depth, label, predicate)
            for prop, (depth, label, predicate) in checkpoint["found"]
        }
        self.frontiers = [[file_ref(data) for data in files] for files in checkpoint["frontiers"]]
        self.visited = [[(name, size) for name, size in files] for files in checkpoint["visited"]]
        self.value_files = [(name, size) for name, size in checkpoint["values"]]
        self.change_files = [(name, size) for name, size in checkpoint["changes"]]
        for name in self.live_files():
            if not (self.folder / name).exists():
                raise CorruptDataError(f"{self.folder / name}: file is missing")
        self.manifest.remove_unlisted(self.live_files())
        # Reading the files in their original order gives each value its original ID.
        for stored in self.value_files:
            values = read_values(self.folder, stored)
            self.shared.add(values)
            self.expander.value_ids.add_shared(values)
        for stored in self.change_files:
            self.changes.update(read_changes(self.folder, stored))

    # ---- results ---------------------------------------------------------------------------------

    def progress(self) -> Progress:
        return Progress(
            states=self.states,
            transitions=int(self.fired.sum()),
            frontier=self.levels[-1],
            depth=self.depth,
            seconds=monotonic() - self.start_time,
            values=sum(self.shared.counts),
            answers=self.expander.tables.entry_count,
            expected=estimate_total_states(self.levels),
        )

    def path(self, depth: int, label: int) -> tuple[int, tuple[int, ...]]:
        """Decode a label into the index of an initial state and the steps from there.

        Raises CorruptDataError, StoreError.
        """
        steps: list[int] = []
        while depth > 0:
            label, step = divmod(label, max(1, len(self.model.steps)))
            steps.append(step)
            depth -= 1
            if depth in self.ranked_depths:  # `label` is a rank: find the label of that rank
                labels = [
                    read_labels(self.folder, file)
                    for file in self.frontiers[depth]
                    if file is not None
                ]
                label = int(np.partition(np.concatenate(labels), label)[label])
        return self.initial[label], tuple(reversed(steps))

    def counterexamples(self) -> dict[str, Counterexample]:
        """Return a counterexample for each violated property, by replaying its path on the driver.

        With `first`, violations after the stopping point are omitted. The checkpoint keeps them for
        a resumed search.
        """
        result = {}
        last = self.stopping_point()
        for index, location in self.violations.items():
            if last is None or location <= last:
                prop = self.model.properties[index]
                depth, label, predicate = location
                initial, steps = self.path(depth, label)
                # This violation was filed under a successor of its state, only for sorting. Drop
                # the step to that successor.
                if predicate >= AFTER_EXPANSION:
                    steps = steps[:-1]
                path = initial, steps
                state = state_after(self.model, *path)
                result[prop.name] = finite_counterexample(path, state, prop.predicates)
        return result

    def failure(self) -> StepFailed:
        """Replay the step that failed on an executor, and return it with its exception."""
        assert self.failed is not None
        depth, label, text = self.failed
        initial, (*steps, step) = self.path(depth, label)
        # This default cause is reported only if the step succeeds on the driver.
        cause: Exception = ModelError(f"{self.model.steps[step]} fails only on executors: {text}")
        try:
            before = state_after(self.model, initial, steps)
            if not isinstance(after := fire(self.model, self.model.steps[step], before), Disabled):
                self.expander.tables.row(after)  # fails for a value that cannot be serialized
        except Exception as raised:
            cause = raised
        return StepFailed(self.model.steps[step], step, initial, tuple(steps), cause)


def file_ref(data: Sequence[Any] | None) -> FileRef | None:
    """Restore a file reference from JSON, which has turned it into a list."""
    return None if data is None else (data[0], data[1])


# ---- initial states ------------------------------------------------------------------------------


def admitted_indices(model: Model) -> list[int]:
    """Return the indices of the distinct initial states that satisfy the state constraint."""
    first: dict[State, int] = {}
    for index, state in enumerate(model.initial_states):
        first.setdefault(state, index)
    return [index for state, index in first.items() if model.satisfies_constraints(state)]


def initial_violations(model: Model, states: Sequence[State]) -> Iterator[tuple[int, Location]]:
    """Yield (property index, location) for each property that one of `states` violates.

    The location is (depth 0, position of the first violating state, property index). Locations are
    used to sort violations.
    """
    kinds = [kinds_checked_on_discovery(model, state) for state in states]
    for index, prop in enumerate(model.properties):
        for label, state in enumerate(states):
            results = (p.check(tuple(state[slot] for slot in p.reads)) for p in prop.predicates)
            if prop.kind in kinds[label] and any(result is not None for result in results):
                yield index, (0, label, index)
                break


def kinds_checked_on_discovery(model: Model, state: State) -> list[PropertyKind]:
    """Return the kinds of property that can be checked in `state` without its successors.

    QUIESCENT properties are included only if the model says that no work is pending. RUN properties
    also require that the environment has no moves or faults left.
    """
    kinds = [PropertyKind.EVERY_STATE, PropertyKind.REACHABILITY]
    if model.is_idle(state):
        kinds.append(PropertyKind.QUIESCENT)
        if model.spent(tuple(state[slot] for slot in model.budget)):
            kinds.append(PropertyKind.RUN)
    return kinds


def initial_block(expander: Expander, states: Sequence[State], shared_counts: list[int]) -> Block:
    """Pack the initial states into a block, each labelled with its position in `states`.

    `shared_counts` holds, per slot, how many values have a cluster-wide ID.
    """
    tables = expander.tables
    ids = [tables.row(state) for state in states]
    rows = np.array(ids, expander.search.row_type()).reshape(len(states), len(shared_counts))
    # A state's fingerprint is the XOR of the 64-bit keys of its values.
    fingerprints = np.bitwise_xor.reduce(tables.key.array[rows, 0], axis=1)
    labels = np.arange(len(rows), dtype=np.uint64)
    # Flags mark the quiescent states in a shuffle. The initial states are not shuffled.
    flags = np.empty(0, np.uint8)
    return encode_block(rows, fingerprints, labels, flags, shared_counts, expander.value_ids)
