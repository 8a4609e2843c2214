"""Reproduce a delivery failure of the radio simulation as a short counterexample."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from roamcheck.app import api
from roamcheck.checker.loading import loader
from roamcheck.checker.pubsub.config import make_config
from roamcheck.checker.storage.files import write_text
from roamcheck.model.scenario import to_toml
from roamcheck.simulator.radio.experiment import Experiment
from roamcheck.simulator.radio.history import DeliveryFailure, failure_scenario
from roamcheck.spec.readings import Readings

MOVE_WINDOWS = ((1, 0), (1, 1), (2, 1), (2, 2), (3, 2), (4, 4))  # moves before and after the event
MAX_STATES = 20_000
MAX_FAILURES = 20


class Diagnosis(NamedTuple):
    """A delivery failure, and the saved scenario and counterexample that reproduce it."""

    failure: DeliveryFailure
    steps: int
    scenario: Path
    trace: Path


def diagnose(
    run: Experiment, protocol: str, readings: Readings, folder: Path, stem: str
) -> Diagnosis | None:
    """Check the moves around each delivery failure, and save the first counterexample.

    Returns None if no failure can be reproduced without the radio's losses.
    """
    brokers = [name for name in run.names if name.startswith("b")]
    for failure in run.delivery_failures()[:MAX_FAILURES]:
        for before, after in MOVE_WINDOWS:
            scenario = failure_scenario(failure, brokers, run.history, before, after)
            if scenario is None:
                continue
            prop = "no-duplicate" if failure.is_duplicate else "delivered"
            config = make_config(
                scenario, protocol=protocol, reading=readings.as_dict(protocol), properties=(prop,)
            )
            result = api.check(loader.scenario_system(config), max_states=MAX_STATES, reduce=False)
            if (trace := result[prop].trace) is not None:
                toml = folder / f"{stem}.toml"
                path = folder / f"{stem}.jsonl"
                write_text(toml, to_toml(config.effective_scenario()))
                replace(trace, engine="simulator").save(path)
                return Diagnosis(failure, trace.length, toml, path)
    return None
