"""An event that was lost on a radio, as a short run of the checker."""

from __future__ import annotations

from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

from roamcheck.app import api
from roamcheck.checker import loader
from roamcheck.checker.files import write_text
from roamcheck.checker.pubsub.config import make_config
from roamcheck.model.scenario import to_toml
from roamcheck.simulator.experiment import Experiment
from roamcheck.simulator.history import DeliveryFailure, failure_scenario
from roamcheck.spec.readings import Readings

AROUND = ((1, 0), (1, 1), (2, 1), (2, 2), (3, 2), (4, 4))  # moves before and after the event
STATES = 20_000
TRIED = 20  # events


class Short(NamedTuple):
    """The same fault in few steps."""

    lost: DeliveryFailure
    steps: int
    scenario: Path
    trace: Path


def shorten(
    run: Experiment, protocol: str, readings: Readings, folder: Path, stem: str
) -> Short | None:
    """The first event that went astray and does so in the checker as well, if only the moves around
    it are played.  None if the radio alone is to blame.
    """
    brokers = [name for name in run.names if name.startswith("b")]
    for lost in run.delivery_failures()[:TRIED]:
        for before, after in AROUND:
            scenario = failure_scenario(lost, brokers, run.history, before, after)
            if scenario is None:
                continue
            of = "no-duplicate" if lost.is_duplicate else "delivered"
            asked = make_config(
                scenario, protocol=protocol, reading=readings.as_dict(protocol), properties=(of,)
            )
            result = api.check(loader.scenario_system(asked), max_states=STATES, reduce=False)
            if (trace := result[of].trace) is not None:
                toml, path = folder / f"{stem}.toml", folder / f"{stem}.jsonl"
                write_text(toml, to_toml(asked.as_asked()))
                replace(trace, engine="simulator").save(path)
                return Short(lost, trace.length, toml, path)
    return None
