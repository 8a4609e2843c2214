"""Replay a scenario's trace that is not in a file."""

from roamcheck.checker.loading.loader import scenario_system
from roamcheck.checker.pubsub.trace_format import ScenarioRecording
from roamcheck.checker.traces.replay import replay_recording
from roamcheck.checker.traces.trace import Trace


def replay_parsed(recording: ScenarioRecording) -> Trace:
    """Replay the recording in the system that its header describes."""
    return replay_recording(scenario_system(recording.header.config()), recording)
