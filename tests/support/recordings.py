"""Replay a scenario's trace that is not in a file."""

from roamcheck.checker.core.results.recorded import replay_recording
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.papers.system import ScenarioSystem
from roamcheck.checker.papers.trace_format import ScenarioRecording


def replay_parsed(recording: ScenarioRecording) -> Trace:
    """Replay the recording in the system that its header describes."""
    return replay_recording(ScenarioSystem(recording.header.config()), recording)
