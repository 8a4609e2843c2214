"""The file format `roamcheck-network-trace/1`: a header line, then one line per step.

The file names its network but holds no code, so replaying it needs the model.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from types import NoneType
from typing import Any

from roamcheck import __version__
from roamcheck.checker.files import FileError
from roamcheck.checker.manifests import reject_newer
from roamcheck.checker.verdict import RESTLESS
from roamcheck.model.formats import NETWORK_TRACE
from roamcheck.model.interface import State
from roamcheck.model.unordered import as_text
from roamcheck.spec.breach import Breach

from .recording import RecordedHeader, RecordedStep, Recording
from .trace import Trace

# The header's keys and their types. Those that may be null may also be absent.
HEADER_TYPES: dict[str, tuple[type, ...]] = {
    **dict.fromkeys(("network", "property", "digest"), (str,)),
    **dict.fromkeys(("set", "breach"), (dict,)),
    **dict.fromkeys(("length", "initial"), (int,)),
    **dict.fromkeys(("loop", "seed"), (int, NoneType)),
    **dict.fromkeys(("world", "file", "engine", "model_digest"), (str, NoneType)),
    "losses": (int, str, NoneType),
}


@dataclass(frozen=True)
class NetworkRecording(Recording):
    inputs: Mapping[str, Any]  # the whole header, which says how to load the network

    def digest(self, state: State) -> str:
        return state_digest(state)


def state_digest(state: State) -> str:
    """Return a digest that is the same for equal states in every process."""
    return sha256(as_text(state).encode()).hexdigest()[:16]


def dumps(trace: Trace, inputs: Mapping[str, Any]) -> str:
    """Return the file's text. `inputs` are the header fields that identify the network."""
    violation = trace.violation or Breach("")
    header = {
        "format": NETWORK_TRACE,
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
    }
    steps = [{"do": s.action, **s.arguments, "digest": state_digest(s.after)} for s in trace.steps]
    return "".join(json.dumps(line, ensure_ascii=False) + "\n" for line in [header, *steps])


def loads(text: str, where: str) -> NetworkRecording:
    """Parse the text of the file `where`. Raises FileError."""
    lines = enumerate(text.removeprefix("\ufeff").split("\n"), 1)
    (place, first), *rest = [(f"{where}:{n}", line) for n, line in lines if line.strip()]
    data = parse_object(place, first)
    reject_newer(Path(where), data.get("format"), data.get("version"))
    header = parse_header(place, data)
    steps = tuple(parse_step(*line, number) for number, line in enumerate(rest, 1))
    if len(steps) != header.length:
        problem = "is truncated" if len(steps) < header.length else "has extra lines"
        raise FileError(
            f"{where}: the trace {problem}: expected {header.length} steps, found {len(steps)};"
            " restore the file, or record the run again"
        )
    return NetworkRecording(header, steps, data)


def parse_object(place: str, line: str) -> dict[str, Any]:
    try:
        data = json.loads(line)
    except (ValueError, RecursionError):
        data = None
    if not isinstance(data, dict):
        raise FileError(f"{place}: expected one whole JSON object on this line")
    return {key: value for key, value in data.items() if not key.startswith("x-")}


def parse_header(place: str, data: Mapping[str, Any]) -> RecordedHeader:
    def require(key: str, is_valid: bool) -> None:
        if not is_valid:
            found = json.dumps(data.get(key))[:60]
            raise FileError(f"{place}: {key} = {found} is not valid in the format {NETWORK_TRACE}")

    require("format", data.get("format") == NETWORK_TRACE)
    for key, types in HEADER_TYPES.items():
        require(key, type(data.get(key)) in types)
    conjunct, values = data["breach"].get("conjunct"), data["breach"].get("values")
    require("breach", isinstance(conjunct, str) and isinstance(values, dict))
    require("set", all(isinstance(value, str) for value in data["set"].values()))
    require("initial", data["initial"] >= 0)
    require("loop", data.get("loop") is None or 0 <= data["loop"] < data["length"])
    violation = Breach(conjunct, tuple(values.items()))
    # Release 0.1 stored a simulation that was cut off as a violation; it is a plain execution.
    has_violation = bool(data["property"]) and violation != RESTLESS
    return RecordedHeader(
        property=data["property"] if has_violation else None,
        breach=violation if has_violation else None,
        loop=data.get("loop"),
        length=data["length"],
        engine=data.get("engine") or "an earlier release",
        seed=data.get("seed"),
        initial=data["initial"],
        digest=data["digest"],
    )


def parse_step(place: str, line: str, number: int) -> RecordedStep:
    data = parse_object(place, line)
    if not {"do", "digest"} <= data.keys() or not all(isinstance(v, str) for v in data.values()):
        raise FileError(f'{place}: expected a step with "do", "digest" and only string values')
    action, digest = data.pop("do"), data.pop("digest")
    return RecordedStep(number, action, tuple(data.items()), None, digest)
