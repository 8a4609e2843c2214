"""Write and read the file of a failing run that is not confirmed yet.

A trace identifies each outcome by the digest of a state, which only the guarded model, which is
slow, can compute. This file can be written as soon as a run fails. It has a trace's header and
steps, with empty digests. The header's "unconfirmed" entry lists the choices made at the start and
in each step, which suffice to repeat the run.
"""

from __future__ import annotations

from random import Random
from typing import Any

from roamcheck import __version__
from roamcheck.checker.core.networks.system import NetworkSystem, stored_inputs
from roamcheck.checker.core.system import System
from roamcheck.checker.counterexamples.traces.elapsed import tick_seconds
from roamcheck.checker.counterexamples.traces.stored.network_format import (
    deviation_record,
    encode_lines,
    lane_count,
)
from roamcheck.checker.stored.network_reader import NetworkRecording
from roamcheck.checker.support.storage.files import FileError
from roamcheck.model.classes.calls import Choices
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.model.interface import Model, Step, StepKind
from roamcheck.model.support.formats import NETWORK_TRACE
from roamcheck.programs.live.fault_free import PhaseLength
from roamcheck.programs.live.ordered_choices import FixedStart
from roamcheck.programs.live.replays import Origin, RandomStart, Turn

from .unconfirmed import Effort, UnconfirmedFailure

DAMAGED = "the unconfirmed run is damaged; restore its file, or search again"


def encode_failure(failure: UnconfirmedFailure, system: System, model: Model) -> str:
    """Return the text of a failure's file. `model` is the guarded model of `system`."""
    assert isinstance(system, NetworkSystem)
    header = {
        "format": NETWORK_TRACE,
        **stored_inputs(system, model),
        "lanes": lane_count(model),
        "property": failure.name,
        "breach": {"conjunct": "it was seen on live objects only", "values": {}},
        "length": len(failure.turns),
        "engine": "an unfinished search",
        "version": __version__,
        "initial": 0,
        "digest": "",
        "unconfirmed": {
            "start": encode_origin(failure.origin),
            "choices": [turn.choices for turn in failure.turns],
            "calm": failure.phase_length,
        },
    }
    if failure.deviations is not None:
        header["deviations"] = [*map(deviation_record, failure.deviations)]
    steps = [failure.steps[turn.step] for turn in failure.turns]
    lines = [{"do": step.action, **dict(step.arguments), "digest": ""} for step in steps]
    return encode_lines(header, lines)


def decode_failure(recording: NetworkRecording) -> UnconfirmedFailure:
    """Return the failure stored in a file. Raises FileError.

    Its steps are placeholders until `UnconfirmedFailure.move_to` binds them to a model.
    """
    stored = recording.inputs["unconfirmed"]
    steps = [Step(s.kind, s.arguments, StepKind.PROTOCOL, lambda _: None) for s in recording.steps]
    try:
        origin = decode_origin(stored["start"])
        sequences = [*map(decode_choices, stored["choices"])]
        phase_length = decode_phase_length(stored["calm"])
        ticks = {round(tick_seconds(step) * MICROSECONDS) for step in steps}
    except LookupError, TypeError, ValueError, OverflowError:
        raise FileError(DAMAGED) from None
    if len(sequences) != len(steps) or ticks - {0, recording.inputs.get("tick_microseconds")}:
        raise FileError(DAMAGED)
    return UnconfirmedFailure(
        recording.inputs["property"],
        origin=origin,
        turns=[Turn(index, choices) for index, choices in enumerate(sequences)],
        steps=steps,
        layout=None,
        sampled_length=len(steps),
        found_length=len(steps),
        effort=Effort(1, len(steps), len(steps)),
        phase_length=phase_length,
        deviations=recording.header.deviations,
    )


def encode_origin(origin: Origin) -> dict[str, Any]:
    return {"script": origin.choices} if isinstance(origin, FixedStart) else origin._asdict()


def decode_origin(stored: Any) -> Origin:
    if "script" in stored:
        return FixedStart(decode_choices(stored["script"]))
    version, numbers, next_gauss = stored["random_state"]
    generator = Random()
    generator.setstate((version, tuple(numbers), next_gauss))  # which validates it
    runtime_rate, user_rate = map(float, stored["rates"])
    if not (runtime_rate > 0 and user_rate > 0):
        raise ValueError
    return RandomStart(generator.getstate(), (runtime_rate, user_rate))


def decode_choices(stored: Any) -> Choices:
    return tuple(map(int, stored))


def decode_phase_length(stored: Any) -> PhaseLength | None:
    if stored is None:
        return None
    steps, seconds, awaited_seconds = stored
    return PhaseLength(int(steps), float(seconds), float(awaited_seconds))
