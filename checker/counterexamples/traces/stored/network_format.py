"""Write a trace of a user's network as a file: a JSON header line, then one line per step.

The file holds no code, so replaying it needs the model. *Exact* digests depend on the Python
version, so a replay under another Python compares the coarser *portable* digests.

Each file uses the oldest version of the format `roamcheck-network-trace` that can express it:

* Version 2 adds parallel tcp connections (`lanes`), the `clocks` of asyncio programs, and the clock
  ticks of models with rounded durations.
* Version 3 is for nodes that hold the internals of a runtime such as asyncio. It hashes a summary
  of each such node, and has no exact digests.
* For traces with exact digests, `exact_format` chooses the version.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Iterable, Mapping
from dataclasses import is_dataclass
from enum import Enum
from functools import partial
from hashlib import sha256
from typing import TYPE_CHECKING, Any

from roamcheck import __version__
from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.counterexamples.wording.readable import readable_repr
from roamcheck.checker.support.hash_seed import RANDOM, sample_hash
from roamcheck.checker.support.storage import jsonlines
from roamcheck.model.compiler.layout import without_origin
from roamcheck.model.interface import Model, State
from roamcheck.model.support.formats import (
    NETWORK_TRACE,
    NETWORK_TRACE_1,
    NETWORK_TRACE_2,
    NETWORK_TRACE_3,
    NETWORK_TRACE_4,
    NETWORK_TRACE_5,
)
from roamcheck.model.support.text import digest_text
from roamcheck.nodes.learned import SHORT_WAITS
from roamcheck.nodes.masking import masked, masked_data, secret_values, split_at_names
from roamcheck.nodes.moments import CLOCK_SEEDS
from roamcheck.nodes.snapshot import Digested
from roamcheck.nodes.values.identity import SCALARS, canonical
from roamcheck.nodes.violation import Violation

if TYPE_CHECKING:
    from roamcheck.checker.verdicts.deviation import Deviation

SlotText = Callable[[Any], str]

PYTHON = f"{sys.version_info.major}.{sys.version_info.minor}"
VERSION_2_KEYS = frozenset({"lanes", "clocks", "horizon_ticks"})
USER_VALUES = {"set", "breach", "deviations"}  # the header's keys that may hold a secret


class KnownTexts:
    """Caches the text of each object, since the states of a trace share most of their parts.

    The key is the object's address, since equal values such as 1 and True have different texts.
    """

    def __init__(self, compute: SlotText) -> None:
        self.compute = compute
        self.texts: dict[int, str] = {}
        self.objects: list[Any] = []  # keeps them alive, so that no address is reused

    def __call__(self, value: Any) -> str:
        if id(value) not in self.texts:
            self.objects.append(value)
            self.texts[id(value)] = self.compute(value)
        return self.texts[id(value)]

    def of_each(self, queue: tuple[Any, ...]) -> list[str]:
        """Return the text of each item, looking up the cached ones in bulk for speed."""
        known = map(self.texts.get, map(id, queue))
        return [text or self(item) for text, item in zip(known, queue, strict=True)]


def short_hash(data: bytes) -> str:
    return sha256(data).hexdigest()[:16]


def state_digest(state: State, slot_text: SlotText | None = None) -> str:
    """Return the hash that identifies a state in trace files. It ignores a NamedTuple's class."""
    return short_hash(digest_text(without_origin(state), slot_text or stored_text).encode())


def stored_text(value: Any) -> str:
    return value.stored_digest() if isinstance(value, Digested) else digest_text(value, stored_text)


def cached_stored_text() -> SlotText:
    """Return a function like `stored_text` for one trace, which formats each message only once."""
    known = KnownTexts(stored_text)

    def slot_text(value: Any) -> str:
        return f"({', '.join(known.of_each(value))})" if type(value) is tuple else known(value)

    return slot_text


def has_private_names(state: State) -> bool:
    """Return whether the state holds private names of a runtime, such as asyncio's.

    Its exact digest would then change with that runtime's internals.
    """
    return stored_text(state) != digest_text(state)


def exact_digest(state: State) -> str:
    """Return a digest of the state's types and structure."""
    return short_hash(canonical(without_origin(state)))


def portable_digest(
    state: State, sorts_classes: bool = True, known: KnownTexts | None = None
) -> str:
    """Return a coarser digest of the state, which is the same in every version of Python."""
    # Ignore the order within a queue: in an unordered channel, it depends on the Python version.
    text = known or KnownTexts(partial(portable_text, sorts_classes=sorts_classes))
    slots = [
        sorted(text.of_each(value)) if type(value) is tuple else text(value)
        for value in without_origin(state)
    ]
    return short_hash(json.dumps(slots).encode())


def portable_text(value: Any, sorts_classes: bool) -> str:
    if type(value) in SCALARS:
        return ascii(value)  # what `repr` escapes depends on the version of Unicode
    if isinstance(value, Digested):
        return value.portable_digest() if sorts_classes else value.unsorted_portable_digest()
    if isinstance(value, Enum):
        return ascii(value._name_)
    if isinstance(value, tuple | frozenset) or is_dataclass(type(value)):
        return digest_text(value, partial(portable_text, sorts_classes=sorts_classes))
    from roamcheck.nodes.objects.portable import portable_value_digest  # most models need none

    return portable_value_digest(value)


def exact_format(trace: Trace, inputs: Mapping[str, Any]) -> str:
    """Return the oldest format version that can express a trace with exact digests."""
    if trace.system.learned.clock_readers:
        return NETWORK_TRACE if trace.system.learned.clock_seed > CLOCK_SEEDS else NETWORK_TRACE_5
    has_fine_waits = trace.system.learned.runtime_settings.get(SHORT_WAITS, 0) > 1
    has_deadline = any(prop.deadline is not None for prop in trace.model.properties)
    if has_fine_waits or has_deadline or trace.has_rising_numbers or "unbounded_moves" in inputs:
        return NETWORK_TRACE_4
    return NETWORK_TRACE_1 if VERSION_2_KEYS.isdisjoint(inputs) else NETWORK_TRACE_2


def dumps(trace: Trace, inputs: Mapping[str, Any]) -> str:
    """Return the file's text. `inputs` are the header fields that identify the network.

    "breach" is the violation, and "loop" the number of steps before the cycle. "initial" and
    "digest" are the index and hash of the initial state. Each later line is a step, with the hash
    of the state after it. "lanes" is the room in each state for live tcp connections between two
    nodes, if that is more than one.
    """
    violation = trace.violation or Violation("")
    if (lanes := lane_count(trace.model)) != 1:
        inputs = {**inputs, "lanes": lanes}
    is_exact = not has_private_names(trace.vectors[0])
    if not is_exact and inputs.get("hash_seed") == RANDOM:
        inputs = {**inputs, "sample_hash": sample_hash()}
    stored = cached_stored_text()
    portable = KnownTexts(partial(portable_text, sorts_classes=True))
    header = {
        "format": exact_format(trace, inputs) if is_exact else NETWORK_TRACE_3,
        **inputs,
        "property": trace.property or "",
        "breach": {"conjunct": violation.conjunct, "values": dict(violation.values)},
        "loop": trace.loop_start,
        "length": trace.length,
        "engine": trace.engine,
        "seed": trace.seed,
        "version": __version__,
        "initial": trace.initial_index,
        "digest": state_digest(trace.vectors[0]),
        "exact_digests": [*map(exact_digest, trace.vectors)] if is_exact else [],
        "python": PYTHON,
        "portable_digests": [portable_digest(state, known=portable) for state in trace.vectors],
    }
    if trace.deviations is not None:
        header["deviations"] = [*map(deviation_record, trace.deviations)]
    steps = [
        {
            "do": step.action,
            **step.arguments,
            **({"ticks": len(step.ticks)} if step.ticks else {}),
            "digest": state_digest(step.after, stored),
        }
        for step in trace.steps
    ]
    # A library may read a variable that the model's own files never name.
    values = [*trace.vectors[-1], *(step.message for step in trace.steps)]
    return encode_lines(header, steps, map(readable_repr, values))


def encode_lines(
    header: dict[str, Any], steps: list[dict[str, Any]], shown: Iterable[str] = ()
) -> str:
    """Return the file's text with its secrets masked, and their names under "secrets".

    Secrets in the texts `shown` are named too. A replay cannot expect the same digests if one of
    them has another value.
    """
    if values := secret_values():
        header = header | {key: masked_data(header[key]) for key in header.keys() & USER_VALUES}
        steps = masked_data(steps, kept=("do", "digest"))
        text = json.dumps([header, steps, *map(masked, shown)])
        if names := {*header.get("secrets", ()), *split_at_names(text, values)[1::2]}:
            header["secrets"] = sorted(names)
    return "".join(jsonlines.encode_line(line) + "\n" for line in [header, *steps])


def deviation_record(deviation: Deviation) -> dict[str, Any]:
    record = deviation._asdict()
    if (postponed := deviation.postponed) is not None:
        record["postponed"] = postponed._asdict() | {"arguments": dict(postponed.arguments)}
    return record


def lane_count(model: Model) -> int:
    """Return for how many live connections between two nodes the model's states have room."""
    slots = LinkSlots.of(model)
    return max(len(slots.lanes), 2 if slots.ends else 1)
