"""The types of extension.pyx and the files that it includes."""

from collections.abc import Callable, Collection, Iterable, Iterator
from types import FrameType
from typing import Any

import numpy as np
from numpy.typing import NDArray

type _U16 = NDArray[np.uint16]
type _U32 = NDArray[np.uint32]
type _U64 = NDArray[np.uint64]
type _I32 = NDArray[np.int32]
type _I64 = NDArray[np.int64]
type _F64 = NDArray[np.float64]
type _Integers = NDArray[np.integer[Any]]  # of the width that the kernel declares
type _Bytes = NDArray[np.uint8] | NDArray[np.bool_]
type _Rows = NDArray[np.unsignedinteger[Any]]  # of 16 or 32 bits

SOURCE_DIGEST: int

# memoized.pxi

class KeyFunction:
    def __init__(self, project: object, channels: tuple[int, ...], values: list[Any]) -> None: ...
    def __call__(self, row: tuple[Any, ...]) -> tuple[Any, ...]: ...

class SuccessorLoop:
    def __init__(self, tables: object, never_enabled: object, by_channel: object) -> None: ...
    def successors(self, row: tuple[Any, ...]) -> dict[int, tuple[Any, ...]]: ...

class SearchLoop:
    def __init__(
        self, search: object, never_enabled: object, by_channel: object, pruned: int
    ) -> None: ...
    def fire_steps(self, i: int, end: int = 0) -> tuple[list[int], list[int], bool]: ...

# forms.pxi. Their attributes and methods are those of the Python classes that they speed up.
class FreezerCore: ...
class ThawerCore: ...

# images.pxi

def image_of(
    value: object, references: Any, copies_containers: bool, has_current_hashes: Any
) -> bytes | None: ...

# identity.pxi

def is_atomic(value: Any) -> bool: ...

class QuickEncoder:
    def __init__(
        self,
        *,
        encoders: dict[type, Any],
        shapes: dict[Any, Any],
        dict_records: set[type],
        set_encoder: object,
        encode_any: Callable[[Any], str],
        encode_any_node: Callable[[Any], str],
        encode_any_tuple: Callable[[tuple[Any, ...]], str],
        max_bytes: int,
        entry_bytes: int,
    ) -> None: ...
    def identity(self, value: Any, /) -> str: ...
    def node_identity(self, node: Any, /) -> str: ...
    def encode_tuple(self, items: tuple[Any, ...], /) -> str: ...
    def clear_cache(self) -> None: ...
    def is_copy(self, first: object, second: object) -> bool: ...

# guards.pxi
def stack_values(frame: FrameType, height: int, count: int) -> list[Any]: ...
def has_only_serials(encoding: str, serials: set[str]) -> bool: ...
def may_hold(
    modules: Iterable[object], addresses: Collection[int], placeholder_type: type
) -> list[bool]: ...
def untraced[T](function: Callable[..., T], *arguments: Any) -> T: ...
def touched_watches(watches: Iterable[Any], unset: object) -> list[Any]: ...

# interception.pxi

def intercept_function(function: object, listener: Callable[..., object]) -> bool: ...
def restore_functions() -> None: ...
def add_audit_listeners(listeners: dict[str, Callable[..., object]]) -> None: ...

# set_reads.pxi

def listen[T](listener: T | None) -> T | None: ...
def listener() -> Any: ...
def plain_iterator(members: Any) -> Iterator[Any]: ...
def intercept_set_reads(sort: object, dumps: object, kinds: list[type]) -> bool: ...

# kernels/tables.pxi

MISS: int
DISABLED: int
FAILED: int
PERMANENTLY_DISABLED: int
TAKES: int
CHANGES: int
APPENDS: int
CHECKS: int
IS_NODE_STEP: int
IS_FAIR: int
NEEDS_EFFECT: int
HOLDS_BITS: int
WHOLE_VALUE: int
QUIESCENCE: int

class TableArrays:
    def __init__(
        self,
        *,
        key: _U64,
        busy: _Bytes,
        head: _I32,
        tail: _I32,
        pop_delta: _U64,
        may_violate: _Bytes,
        index_in_slot: _I32,
        disabled_steps: _U64,
        gate_slots: _U32,
        holds: _U64,
        lookup: _I64,
        shift: int | np.uint64,
        selector: _I32,
        selector_node: _I32,
        guard: _I32,
        guard_node: _I32,
        input_channel: _I32,
        needs_quiescence: _U16,
        is_protocol: _Bytes,
        flags: _Bytes,
        takes: _I32,
        start: _I32,
        read_range: _I32,
        read_slots: _U32,
        patches: _I32,
        delta: _U64,
        change: _U32,
        append: _U32,
        triggered_checks: _I32,
        checks: _I32,
        check_slots: _U32,
        members: _I32,
    ) -> None: ...

def store_entries(entries: _I64, lookup: _I64, shift: int | np.uint64) -> None: ...

class MissLog:
    def __init__(self, misses: _I64, seen: _I64) -> None: ...

# kernels/steps.pxi

CHANNEL_EMPTY: int
NO_FOOTPRINT: int
GUARD_FALSE: int
OTHER_REASON: int
NO_ENABLERS: int
REASON_COUNT: int
CACHED_KEYS_PER_STEP: int

class StepScratch:
    def __init__(self, reasons: _I64, sets: _U64, last_key: _I64, last_result: _I64) -> None: ...

# kernels/stubborn.pxi

class StubbornArrays:
    conflicts: _U64
    enablers: _U64
    variant_by_value: _I32
    def __init__(
        self,
        *,
        conflicts: _U64,
        enablers: _U64,
        drainers: _U64,
        serves: _I32,
        is_protocol: _Bytes,
        narrowing_slot: int,
        changers: _U64,
        variant_by_value: _I32,
    ) -> None: ...

# kernels/expand.pxi

def expand_rows(
    tables: TableArrays,
    stubborn: StubbornArrays | None,
    full: _Bytes,
    rows: _Rows,
    fingerprints: _U64,
    busy: _U16,
    only_step: _U16,
    todo: _U32,
    base: int,
    fingerprints_out: _U64,
    step_out: _U16,
    patch_out: _I32,
    start: _U32,
    size: _U16,
    enabled_flags: _Bytes,
    fired: _I64,
    log: MissLog,
    retry: _U32,
    scratch: StepScratch,
) -> tuple[int, int, int, int]: ...

# kernels/predicates.pxi

class SafetyPass:
    unfinished: int
    miss_count: int
    def __init__(
        self,
        *,
        limit: int,
        budget_check: int,
        quiescent_checks: _I32,
        unconditional: int,
        active: _Bytes,
        violations: _I64,
        log: MissLog,
        last_key: _I64,
        last_result: _I64,
        retry: _U32,
    ) -> None: ...

def check_states(
    tables: TableArrays,
    rows: _Rows,
    busy: _U16,
    may_violate: _Bytes,
    new: _U32,
    patch_in: _I32,
    todo: _U32,
    safety: SafetyPass,
) -> None: ...

# kernels/rows.pxi

def materialise(
    tables: TableArrays,
    rows: _Rows,
    busy: _U16,
    new: _U32,
    origin: _U32,
    lo: int,
    hi: int,
    fingerprints_in: _U64,
    step_in: _U16,
    patch_in: _I32,
    first: int,
    rows_out: _Rows,
    fingerprints_out: _U64,
    busy_out: _U16,
    parent_out: _U32,
    arrival_out: _U16,
    may_violate_out: _Bytes,
    safety: SafetyPass | None = None,
) -> int: ...

# kernels/visited.pxi

UNKNOWN_PATCH: int
SHARDS: int
SHARD_SHIFT: int
UNKNOWN_STATE: int

class ShardAddresses:
    def __init__(self, keys: _U64, high_keys: _U64, ids: _U64, capacity: _I64) -> None: ...

def find_candidates(
    shards: ShardAddresses, fingerprints: _U64, lo: int, hi: int, target: _U32
) -> None: ...
def insert_candidates(
    shards: ShardAddresses,
    vacancies: _I64,
    fingerprints: _U64,
    start: _U32,
    size: _U16,
    row: int,
    rows: int,
    base: int,
    count: int,
    target: _U32,
    new: _U32,
    origin: _U32,
) -> tuple[int, int]: ...
def insert_concurrently(
    shards: ShardAddresses,
    selected: _Bytes,
    vacancies: _I64,
    fingerprints: _U64,
    start: _U32,
    size: _U16,
    first_rank: _I64,
    row: int,
    rows: int,
    base: int,
    target: _U32,
    position: _U32,
) -> int: ...
def refresh_positions(
    shards: ShardAddresses,
    rehashed: _Bytes,
    fingerprints: _U64,
    start: _U32,
    size: _U16,
    row: int,
    rows: int,
    base: int,
    target: _U32,
    position: _U32,
) -> None: ...
def resolve_duplicates(
    shards: ShardAddresses,
    selected: _Bytes,
    fingerprints: _U64,
    start: _U32,
    size: _U16,
    first_rank: _I64,
    lo: int,
    hi: int,
    base: int,
    target: _U32,
    position: _U32,
) -> int: ...
def assign_ids(
    shards: ShardAddresses,
    fingerprints: _U64,
    target: _U32,
    position: _U32,
    start: _U32,
    size: _U16,
    first_rank: _I64,
    lo: int,
    hi: int,
    base: int,
    count: int,
    final_ids: _U32,
    new: _U32,
    origin: _U32,
) -> None: ...
def rehash_shard(
    before: ShardAddresses, after: ShardAddresses, shard: int, width: int, filled: _Bytes
) -> None: ...
def write_edges(
    is_recorded: _Bytes,
    target: _U32,
    step: _U16,
    patch: _I32,
    start: _U32,
    size: _U16,
    lo: int,
    hi: int,
    base: int,
    final_ids: _U32,
    degree: _U16,
    target_out: _U32,
    patch_out: _U16,
) -> int: ...

# kernels/graph.pxi

def list_sources(source: _U32, alive: _Bytes, position: _I32, states: _I64) -> int: ...
def write_induced_edges(
    source: _U32, target: _U32, position: _I32, source_out: _I32, target_out: _I32
) -> int: ...
def find_components(
    offsets: _I64, next_edge: _I64, target: _I32, label: _I64, scratch: _I32
) -> None: ...
def trim_sinks(
    first: int,
    degree: _U16,
    edges: _U32,
    alive: _Bytes,
    has_extra_edges: _Bytes,
    has_self_loop: _Bytes,
    has_predecessor: _Bytes,
) -> None: ...
def trim_sources(
    first: int,
    degree: _U16,
    edges: _U32,
    alive: _Bytes,
    has_extra_edges: _Bytes,
    has_predecessor: _Bytes,
) -> None: ...
def write_block_edges(
    states: _I64, lo: int, offsets: _I64, edges: _U32, position: _I32, source: _I32, target: _I32
) -> int: ...
def write_selected_edges(
    first: int,
    degree: _U16,
    edges: _U32,
    patch: _U16,
    wanted: _Bytes,
    source: _U32,
    target: _U32,
) -> int: ...
def mark_fair_sccs(
    label: _I64,
    source: _I32,
    target: _I32,
    step: _U16,
    serves: _I64,
    rows: _Rows,
    busy: _Bytes,
    always_busy: _Bytes,
    served: _Bytes,
    first: _I64,
    fair: _Bytes,
) -> None: ...
def mark_parents(first: int, parents: _U32, wanted: _Bytes) -> None: ...
def compact_states(indices: _U32, rows: _Rows, fingerprints: _U64, busy: _U16) -> None: ...

# kernels/symmetry.pxi

def canonical_fingerprints(
    rows: _Rows,
    translation: _U32,
    weights: _U64,
    images: _U32,
    keys: _U64,
    swap_before: _I32,
    ranks: _U64,
    ids: _U32,
    out: _U64,
) -> None: ...

# kernels/normal.pxi

LOADED: int
NOT_LOADED: int
NOT_REWRITTEN: int
REWRITE_WANTED: int

class NormalArrays:
    def __init__(
        self,
        marks: _U64,
        load: _U32,
        is_marked: _Bytes,
        limit: int,
        needs: _U64,
        unless: _U64,
        rewritten: _I32,
        keys: _U64,
        total: _U64,
        marked: _U32,
    ) -> None: ...

def normalise_rows(form: NormalArrays, rows: _Rows, todo: _U32) -> int: ...
def fingerprint_rows(form: NormalArrays, rows: _Rows, sums: _U64, out: _U64) -> None: ...
def fingerprint_successors(
    tables: TableArrays,
    form: NormalArrays,
    rows: _Rows,
    start: _U32,
    size: _U16,
    patch: _I32,
    fingerprints: _U64,
    successor: _U32,
    sums: _U64,
    todo: _U32,
) -> int: ...

# kernels/frontier.pxi

QUIESCENT: int

def pack_rows(rows: _Rows, codes: _I32, word: _I64, shift: _U64, out: _U64) -> None: ...
def unpack_rows(
    words: _U64, word: _I64, shift: _U64, mask: _U64, value: _I32, offsets: _I64, out: _Rows
) -> None: ...
def repack_rows(
    words: _U64,
    word: _I64,
    shift: _U64,
    mask: _U64,
    codes: _I32,
    offsets: _I64,
    word_out: _I64,
    shift_out: _U64,
    out: _U64,
) -> None: ...
def mark_used_values(rows: _Rows, mark: _Bytes) -> None: ...
def count_busy(rows: _Rows, busy: _Bytes, out: _U16) -> None: ...
def firing_hash(change: int | np.uint64, patch: int) -> int: ...
def drop_sent_candidates(
    row: int,
    rows: int,
    start: _U32,
    size: _U16,
    fingerprints: _U64,
    step: _U16,
    patch: _I32,
    is_protocol: _Bytes,
    sources: _U64,
    labels: _U64,
    steps: int,
    sent: _U64,
    sent_shift: int | np.uint64,
    known: _U64,
    known_shift: int | np.uint64,
    kept: _U32,
    origin: _U32,
    label_out: _U64,
    fresh: _U32,
    fresh_row: _U32,
    counts: _I64,
) -> int: ...
def insert_firings(firings: _U64, known: _U64, shift: int | np.uint64) -> None: ...
def select_least_labels(fingerprints: _U64, labels: _U64, order: _I64, chosen: _I64) -> int: ...
def mark_visited(fingerprints: _U64, run: _U64, is_visited: _Bytes) -> None: ...
def add_ranks(labels: _U64, others: _U64, ranks: _U64) -> None: ...
def mark_matching_rows(
    rows: _Rows, offsets: _I64, slot: _I64, codes: _I64, out: _Bytes
) -> None: ...
def select_edges_by_delta(
    fingerprints: _U64,
    start: _U32,
    size: _U16,
    step: _U16,
    is_protocol: _Bytes,
    sources: _U64,
    rows: int,
    changes: _U64,
    source: _U32,
    target: _U64,
) -> int: ...

# kernels/probability.pxi

def attract(
    first: _I64,
    entering: _I64,
    source: _Integers,
    needed: _I64,
    is_counted: _Bytes,
    stack: _I64,
    size: int,
) -> None: ...
def iterate_intervals(
    first: _Integers,
    delivered: _Integers,
    lost: _Integers,
    rate: _F64,
    first_state: _I64,
    is_entry: _Bytes,
    lower: _F64,
    upper: _F64,
    maximize: bool,
    tolerance: float,
    first_scc: int,
    end_scc: int,
    patience: int,
    is_guess: bool,
) -> int: ...

# kernels/zones.pxi

type _Edge = tuple[Location, bytes, int, int]

class Location:
    row: tuple[int, ...]
    tags: tuple[int, ...]
    is_urgent: bool
    edges: list[list[_Edge] | None]
    zones: list[Zone]
    def __init__(
        self, row: tuple[int, ...], tags: tuple[int, ...], guards: bytes, is_urgent: bool
    ) -> None: ...

class Zone:
    location: Location
    depth: int

class ZoneQueue:
    waiting: list[object]
    stored: int
    covered: int
    work: int
    depth: int
    def __init__(
        self, start: Location, find_edges: Callable[[Zone, int], list[_Edge]], uses_hulls: bool
    ) -> None: ...
    def next_depth(self) -> int: ...
    def expand_next(self) -> None: ...
    def successors(self, zone: Zone) -> list[tuple[_Edge, Zone]]: ...
    def path(self, zone: Zone, guard: int = 0) -> list[tuple[Location, _Edge]]: ...
