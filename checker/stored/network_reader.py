"""Parse a network's trace file, as this or an earlier release wrote it, for replay.

`network_format.py` describes the format. The replay must compute the digests as the release that
wrote the file did. Two versions changed more than keys: from version 2 on, a state may have several
lanes, and from version 3 on, a node with a runtime's internals is hashed by its summary.
Version 7 may have a draw seed among its `clocks`, without which its steps would draw other values.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from pathlib import Path
from types import NoneType
from typing import Any

from roamcheck.checker.counterexamples.traces.stored.recording import (
    RecordedHeader,
    RecordedStep,
    Recording,
)
from roamcheck.checker.counterexamples.traces.trace import TraceStep
from roamcheck.checker.support.hash_seed import hash_seed, is_seed, sample_hash
from roamcheck.checker.support.storage import jsonlines
from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.verdicts.verdict import NOT_QUIESCENT
from roamcheck.model.compiler.layout import without_origin
from roamcheck.model.interface import Model, State
from roamcheck.model.support.format_versions import all_versions, parse_release, version_of
from roamcheck.model.support.formats import NETWORK_TRACE
from roamcheck.model.support.text import digest_text
from roamcheck.nodes.violation import Violation
lazy from roamcheck.checker.counterexamples.traces.stored.network_format import (
    PYTHON,
    SlotText,
    cached_stored_text,
    exact_digest,
    has_private_names,
    portable_digest,
    short_hash,
    state_digest,
)
lazy from roamcheck.checker.support.storage.manifests import reject_newer
lazy from roamcheck.checker.verdicts.deviation import Deviation, DeviationKind, Postponed

from .wording import current_violation
lazy from .digests import (
    former_digests,
    has_unhashed_fields,
    lacks_released_digest,
    unsorted_portable_digest,
)
lazy from .network_corrections import former_states, had_label, slots_beyond
lazy from .network_settings import predates_summaries

# The most parallel connections that a file may declare between two nodes. Each enlarges every
# state, so a damaged file could otherwise exhaust the memory.
MAX_LANES = 1_024
MAX_TICKS = 1_000_000  # clock ticks before one step; more than any search takes
MAX_DELAY = 1e18  # seconds; it only keeps out what cannot be printed
MOVING_CLOCKS = (
    "the trace predates a correction that changes clock readings (they now differ, as real ones"
    " do), so only its steps are compared"
)
PRIVATE_FIELDS = (
    "the trace has an earlier release's digests of a socket or the like, so only its steps are"
    " compared while a program's attribute holds one; record it again"
)
VERSION_2_KEYS = ("lanes", "clocks", "horizon_ticks")
PLACEHOLDER = re.compile(r"<[^<>]*>")  # how a violation shows an object of a runtime
TEXT_LISTS = (
    "secrets",
    "exact_digests",
    "portable_digests",
    "keeps_dict_order",
    "excluded_failures",
    "typed",
)
# The header's keys and their types. Those that may be null may also be absent.
HEADER_TYPES: dict[str, tuple[type, ...]] = {
    **dict.fromkeys(("network", "property", "digest"), (str,)),
    **dict.fromkeys(("set", "breach"), (dict,)),
    **dict.fromkeys(("length", "initial"), (int,)),
    **dict.fromkeys(("loop", "seed", "lanes"), (int, NoneType)),
    **dict.fromkeys(("tick_microseconds", "horizon_ticks"), (int, NoneType)),
    **dict.fromkeys(("world", "file", "engine", "model_digest", "python"), (str, NoneType)),
    **dict.fromkeys(TEXT_LISTS, (list, NoneType)),
    "losses": (int, str, NoneType),
    "clocks": (dict, NoneType),
    "tried": (dict, NoneType),
    "deviations": (list, NoneType),
    "unconfirmed": (dict, NoneType),
}
DEVIATION_TYPES: dict[str, tuple[type, ...]] = {
    "step": (int,),
    "seconds": (int, float),
    "postponed": (dict, NoneType),
}
POSTPONED_TYPES: dict[str, tuple[type, ...]] = {
    "action": (str,),
    "arguments": (dict,),
    "timer": (str, NoneType),
    "step": (int, NoneType),
}


@dataclass(frozen=True)
class NetworkRecording(Recording):
    inputs: Mapping[str, Any]  # the whole header, which says how to load the network
    omitted: frozenset[int] = frozenset()  # the positions in a state that the recorded states lack
    is_edited: bool = False  # whether the model has changed since
    is_summarized: bool = False  # whether nodes hold runtime internals, and are hashed by summary
    is_lenient: bool = False  # whether to accept states whose old digests cannot be reproduced
    has_other_secrets: bool = False  # whether to accept any state, since a secret may differ
    text_cache: dict[Any, str] = field(default_factory=dict, compare=False, repr=False)

    @property
    def subject(self) -> str:
        return str(self.inputs["network"])

    @property
    def has_fixed_start(self) -> bool:
        return False  # digests number the states, and a release may try more orders of sets

    @property
    def is_followed_portably(self) -> bool:
        may_differ = self.is_summarized or self.inputs.get("python") != PYTHON
        return self.has_other_secrets or (may_differ and bool(self.inputs.get("portable_digests")))

    @property
    def has_summaries(self) -> bool:
        """Whether the file hashes summaries of its nodes, and therefore has no exact digests."""
        return not predates_summaries(self.inputs) and not self.inputs.get("exact_digests")

    @property
    def secrets(self) -> Sequence[str]:
        return self.inputs.get("secrets") or ()

    @property
    def is_unconfirmed(self) -> bool:
        """Whether the file holds an unconfirmed run, which stores choices in place of digests."""
        return self.inputs.get("unconfirmed") is not None

    def for_model(self, model: Model) -> NetworkRecording:
        # A replay can need room for more tcp connections than the search that wrote the file.
        omitted = slots_beyond(model, self.inputs.get("lanes") or 1)
        is_summarized = any(map(has_private_names, model.initial_states[:1]))
        return replace(self, omitted=omitted, is_summarized=is_summarized)

    @cached_property
    def slot_text(self) -> SlotText:
        return cached_stored_text()

    def digest(self, state: State) -> str:
        return state_digest(state, self.slot_text)

    def has_state(self, number: int, state: State) -> bool:
        """Return whether `state` matches the digest after `number` steps, in any release's form.

        A newer file also has `exact_digests`, which distinguish types; both digests must then
        match. An older file may have hashed a text that was cached by equality.
        """
        if self.has_other_secrets:
            return True
        state = tuple(value for slot, value in enumerate(state) if slot not in self.omitted)
        if self.is_lenient and (self.predates_moving_clocks() or lacks_released_digest(state)):
            return True
        is_detailed = self.has_summaries and self.inputs.get("python") == PYTHON
        if is_detailed and self.is_edited and not super().has_state(number, state):
            return False
        portable = self.inputs.get("portable_digests")
        # Only the portable digests omit the `UNHASHED` fields. Releases up to 0.15 lacked some.
        is_old = parse_release(self.inputs.get("version")) <= (0, 15)
        if portable and (self.is_followed_portably or (is_old and has_unhashed_fields(state))):
            digests = (digest(state) for digest in (portable_digest, unsorted_portable_digest))
            return number < len(portable) and portable[number] in digests
        exact = self.inputs.get("exact_digests") or ()
        if number < len(exact) and "python" not in self.inputs:  # written by release 0.2
            return former_digests(state) == (exact[number], self.stored_digest(number))
        if number < len(exact):
            return exact[number] == exact_digest(state) and super().has_state(number, state)
        as_stored = short_hash(self.text_by_equality(without_origin(state)).encode())
        return as_stored == self.stored_digest(number) or super().has_state(number, state)

    def has_violation(self, violation: Violation | None) -> bool:
        """Return whether the replay's `violation` is acceptable in place of the recorded one.

        Normally any violation is accepted. But if the model was edited and some digests were
        skipped, both violations must report the same values. Traces of release 0.3 with `clocks`
        are exempt.
        """
        if not (self.is_lenient and self.is_edited) or self.predates_moving_clocks():
            return True
        both = violation and current_violation(violation), self.header.violation
        return len({PLACEHOLDER.sub("", str(each and dict(each.values))) for each in both}) == 1

    def predates_moving_clocks(self) -> bool:
        version = str(self.inputs.get("version"))
        return bool(self.inputs.get("clocks")) and version.startswith("0.3.")

    def hash_seed_caveat(self) -> str | None:
        """Return a warning if the file may have been written under another hash seed.

        That matters only for asyncio programs, whose libraries read sets in the order of hashes.
        """
        if not self.is_summarized or self.inputs.get("sample_hash") == sample_hash():
            return None
        seed = self.inputs.get("hash_seed")
        if not is_seed(seed):
            return (
                "the trace was recorded under a random hash seed, so sets of strings may have had"
                " another order (try several values of PYTHONHASHSEED, or record it again with one)"
            )
        if seed == hash_seed():
            return None
        return (
            "the trace was recorded under another hash seed, so sets of strings may have had"
            f" another order (start Python with PYTHONHASHSEED={seed})"
        )

    def general_correction(self) -> tuple[Recording, str] | None:
        if self.secrets and not self.is_edited:  # after an edit, the secret may not be the cause
            names = " or ".join(f"${name}" for name in self.secrets)
            reason = f"{names} had another value, so only the steps and the property are compared"
            return replace(self, has_other_secrets=True), reason
        if not self.is_summarized or self.has_summaries:
            return None
        reason = MOVING_CLOCKS if self.predates_moving_clocks() else PRIVATE_FIELDS
        return replace(self, is_lenient=True), reason

    def correction(self, step: TraceStep) -> str | None:
        """Describe the later bug fix, if any, that makes an old trace differ at this step."""
        former = former_states(step)
        return next((reason for old, reason in former if self.has_state(step.number, old)), None)

    def steps_with_legacy_label(self, model: Model, recorded: RecordedStep) -> list[int]:
        return [index for index, step in enumerate(model.steps) if had_label(step, recorded)]

    def text_by_equality(self, value: Any) -> str:
        """Return the text that earlier releases hashed for a value, so that their traces replay.

        They cached it by equality, so `(False,)` seen after `(0,)` got the text of `(0,)`.
        """
        # The flag keeps a plain int or str apart from equal values of other types, such as True.
        key = type(value) in (int, str), value
        try:
            if key not in self.text_cache:
                self.text_cache[key] = digest_text(value, self.text_by_equality)
        except TypeError:  # not hashable
            return digest_text(value)
        return self.text_cache[key]


def loads(text: str, where: str) -> NetworkRecording:
    """Parse the text of the file `where`. Raises FileError."""
    lines = ((f"{where}:{n}", line) for n, line in jsonlines.content_lines(text))
    location, first = next(lines, (where, ""))
    data = parse_object(location, first)
    reject_newer(Path(where), data.get("format"), data.get("version"))
    header = parse_header(location, data)
    steps = tuple(parse_step(*line, number) for number, line in enumerate(lines, 1))
    if len(steps) != header.length:
        problem = "is truncated" if len(steps) < header.length else "has extra lines"
        raise FileError(
            f"{where}: the trace {problem}: expected {header.length} steps, found {len(steps)};"
            " restore the file, or record the run again"
        )
    return NetworkRecording(header, steps, data)


def parse_object(location: str, line: str) -> dict[str, Any]:
    if (data := jsonlines.parse_object(line)) is None:
        raise FileError(f"{location}: expected one whole JSON object on this line")
    return jsonlines.without_comments(data)


def parse_header(location: str, data: Mapping[str, Any]) -> RecordedHeader:
    """Validate the header line's `data`; `location` names the line in errors. Raises FileError.

    "breach" is the violation, "set" the model's parameters, and "loop" the number of steps before
    the cycle.
    """

    def require(key: str, is_valid: bool) -> None:
        if not is_valid:
            actual = json.dumps(data.get(key))[:60]
            raise FileError(f"{location}: {key} = {actual} is not valid in the format {marker}")

    versions = all_versions(NETWORK_TRACE)
    marker = data["format"] if data.get("format") in versions else NETWORK_TRACE
    require("format", data.get("format") == marker)
    for key, types in HEADER_TYPES.items():
        require(key, type(data.get(key)) in types)
    conjunct, values = data["breach"].get("conjunct"), data["breach"].get("values")
    require("breach", isinstance(conjunct, str) and isinstance(values, dict))
    require("breach", all(isinstance(value, str) for value in values.values()))
    require("set", all(isinstance(value, str) for value in data["set"].values()))
    for key in TEXT_LISTS:
        require(key, all(isinstance(item, str) for item in data.get(key) or ()))
    require("clocks", all(type(limit) is int for limit in (data.get("clocks") or {}).values()))
    require("lanes", data.get("lanes") is None or 1 <= data["lanes"] <= MAX_LANES)
    for key in ("tick_microseconds", "horizon_ticks"):
        require(key, data.get(key) is None or data[key] > 0)
    if data.get("horizon_ticks") is not None:
        require("tick_microseconds", data.get("tick_microseconds") is not None)
    elif version_of(marker) == 2:  # a version 2 file must have some version 2 key
        require("horizon_ticks", any(data.get(key) is not None for key in VERSION_2_KEYS))
    require("initial", data["initial"] >= 0)
    require("loop", data.get("loop") is None or 0 <= data["loop"] < data["length"])
    deviations = data.get("deviations")
    require("deviations", all(map(is_deviation, deviations or ())))
    violation = current_violation(Violation(conjunct, tuple(values.items())))
    # Release 0.1 stored a simulation that was cut off as a violation; it is a plain execution.
    has_violation = bool(data["property"]) and violation != NOT_QUIESCENT
    return RecordedHeader(
        property=data["property"] if has_violation else None,
        violation=violation if has_violation else None,
        loop=data.get("loop"),
        length=data["length"],
        engine=data.get("engine") or "an earlier release",
        seed=data.get("seed"),
        initial=data["initial"],
        digest=data["digest"],
        deviations=None if deviations is None else tuple(map(parse_deviation, deviations)),
    )


def has_types(data: Any, types: Mapping[str, tuple[type, ...]]) -> bool:
    return isinstance(data, dict) and all(type(data.get(key)) in types[key] for key in types)


def is_deviation(data: Any) -> bool:
    if not has_types(data, DEVIATION_TYPES) or data.get("kind") not in [*DeviationKind]:
        return False
    if data["step"] < 0 or not 0 <= data["seconds"] < MAX_DELAY:
        return False
    return data.get("postponed") is None or has_types(data["postponed"], POSTPONED_TYPES)


def parse_deviation(data: Mapping[str, Any]) -> Deviation:
    postponed = None
    if held := data.get("postponed"):
        arguments = tuple((key, str(value)) for key, value in held["arguments"].items())
        postponed = Postponed(held["action"], arguments, held.get("timer"), held.get("step"))
    return Deviation(DeviationKind(data["kind"]), data["step"], data["seconds"], postponed)


def parse_step(location: str, line: str, number: int) -> RecordedStep:
    data = parse_object(location, line)
    ticks = data.pop("ticks", 0)
    if type(ticks) is not int or not 0 <= ticks <= MAX_TICKS:
        raise FileError(f'{location}: "ticks" must be a whole number from 0 to {MAX_TICKS:,}')
    if not {"do", "digest"} <= data.keys() or not all(isinstance(v, str) for v in data.values()):
        raise FileError(f'{location}: expected a step with "do", "digest" and only string values')
    action, digest = data.pop("do"), data.pop("digest")
    return RecordedStep(
        number=number,
        kind=action,
        arguments=tuple(data.items()),
        message=None,
        digest=digest,
        ticks=ticks,
    )
