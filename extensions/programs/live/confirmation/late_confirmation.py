"""Confirm a failing run that a search saved but did not confirm, for the `replay` command.

To confirm a run is to repeat its steps on the model that `check` searches, which gives a trace.
"""

from __future__ import annotations

from dataclasses import replace

from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.results.replay import Execution, build_trace
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.hunts.sampling.sampler import RunLedger
from roamcheck.checker.stored.network_reader import NetworkRecording
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import HandlerError, ReplayMismatch
from roamcheck.programs.live.model import LiveModel

from .confirmer import Confirmer
from .stored_failures import decode_failure
from .unconfirmed import UnconfirmedFailures

CONFIRMED = "the search left this run unconfirmed; this replay has confirmed it"


def confirmed_trace(system: NetworkSystem, recording: NetworkRecording) -> Trace:
    """Return the trace of the recorded failure or suspicion. Raises ReplayMismatch, FileError."""
    builder = NetworkBuilder(system)
    unconfirmed = UnconfirmedFailures()
    engine = recording.header.engine

    def attempt(model: Model) -> Trace:
        ledger = RunLedger(model)
        live = LiveModel(builder, ledger)
        failure = decode_failure(recording)
        if not ledger.indices(failure.name):
            raise ReplayMismatch(f"the model has no property {failure.name!r}")
        failure.move_to(live.executor.model)
        try:
            obstacle = Confirmer(live, unconfirmed).confirm(failure)
        except HandlerError, Unrepeatable:
            raise ReplayMismatch("the nodes do not start as they did in the search") from None
        if found := ledger.counterexamples.get(failure.name):
            path = found.counterexample
            trace = build_trace(builder.system, model, path, failure.name, engine=engine)
            return replace(trace, warnings=(CONFIRMED,))
        if suspicion := ledger.suspicions.get(failure.name):
            run = Execution(suspicion.steps, suspicion.initial)
            trace = build_trace(builder.system, model, run, engine=engine)
            note = f"{failure.name} is only suspected; in the search, {suspicion.why}"
            return replace(trace, deviations=failure.deviations, warnings=(note,))
        reason = obstacle or f"its steps do not violate {failure.name}"
        raise ReplayMismatch(f"the run was never confirmed, and {reason}", recording.header.length)

    return builder.with_model(attempt)
