"""The radio sizes, counts and guards what a variant adds."""

import re
import shutil

import pytest

from roamcheck import ModelError
from roamcheck.app.cli.commands.papers.radio_simulation import parse_config, run_experiment
from roamcheck.simulator.radio.frames import Data, frame_size
from roamcheck.simulator.radio.parameters import RadioParameters
from support import boxes
from support.commands import roamcheck

WORLD = RadioParameters()
SHORT = {"lasts": "40", "publishes": "30"}
SHORT_OPTIONS = ("--set", "lasts=40", "--set", "publishes=30")


def run_of(protocol):
    config = parse_config(
        "C2", speed="2", protocol=protocol, readings="", reading={}, overrides=SHORT
    )
    return run_experiment(config, seed=0)


def size_of(message):
    return frame_size(Data(message, 1, 0.0), WORLD, (boxes.Box,)) - WORLD.overhead


def test_new_carrier_is_charged_the_payload_and_its_other_fields():
    assert size_of(boxes.Box("e1")) == WORLD.payload + 2 * WORLD.field


def test_message_without_slots_is_charged_every_field():
    assert size_of(boxes.Receipt("e1")) == (2 + 2) * WORLD.field  # two are the link layer's


def test_own_subscriber_receives_new_carriers_with_their_hops():
    run = run_of(boxes.protocol)
    signer = run.motes["s1"].node.own
    assert signer.t == len(signer.received) > 20
    assert run.deliveries["s1"].keys() == {*signer.received}
    assert min(hops for hops, _ in run.deliveries["s1"].values()) == 2  # over one broker


def test_event_that_the_client_discards_is_not_delivered():
    metrics = run_of(boxes.deaf).metrics()
    assert metrics.to_receive > 20
    assert metrics.received == 0


@pytest.mark.parametrize("name", ["gambling", "born_gambling"])
def test_impure_method_of_a_new_class_is_refused(name):
    with pytest.raises(ModelError, match=r"Gambling\.(joined_by|fresh)"):
        run_of(getattr(boxes, name))


def test_exception_in_a_handler_is_the_fault_of_the_variant():
    with pytest.raises(ModelError, match=r"s of seed 0: .*KeyError"):
        run_of(boxes.crashing)


def test_figures_of_the_papers_are_not_shown_as_measured():
    done = roamcheck("simulate", "C2", "--protocol", boxes.__file__, "--seeds", 1, *SHORT_OPTIONS)
    assert "\nmft-pubsub, published  " in done.stdout
    assert "not measured here" in done.stdout
    tables = done.stdout.partition("MEASURED")[0]
    assert max(map(len, tables.splitlines())) <= 80


def test_resumed_evaluation_repeats_the_runs_of_an_edited_variant(tmp_path):
    file = tmp_path / "mine.py"
    shutil.copy(boxes.__file__, file)
    command = ["evaluate", "C2", "--speeds", 2, "--seeds", 1, "--protocols", "mine.py"]
    command += ["--master", "none", "--out", "out", *SHORT_OPTIONS]
    assert "100.0%" in roamcheck(*command, cwd=tmp_path).stdout
    file.write_text(
        file.read_text().replace("protocol = design()", "protocol = design(handler=discard)")
    )
    assert "100.0%" not in roamcheck(*command, "--resume", cwd=tmp_path).stdout


HINTS = """
from dataclasses import dataclass

from roamcheck import variant
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.rules import Reaction

@dataclass(frozen=True)
class Hint:
    hops: int

@dataclass(frozen=True)
class Own(ArrowBroker):
    def is_up(self, y):
        return ArrowBroker.is_up(self, y)

def on_hint(i, z, m, rules):  # nobody sends a Hint
    return Reaction(i)

protocol = variant("mft-pubsub-r", {})
"""
UNUSED = "handlers={Hint: on_hint}"
SIMULATE = "simulate", "C2", "--protocol=mine.py", *SHORT_OPTIONS
EVALUATE = "evaluate", "C2", "--speeds=2", "--protocols=mine.py", "--master=none", "--out=o"


@pytest.mark.parametrize(
    ("command", "keywords", "never_ran"),
    [
        (SIMULATE, "broker=Own", []),
        ((*EVALUATE, *SHORT_OPTIONS), f"broker=Own, {UNUSED}", ["on_hint"]),
        (SIMULATE, UNUSED, ["on_hint"]),
        (("simulate", "child-above-parent", "--protocol=mine.py"), UNUSED, ["on_hint"]),
    ],
)
def test_code_that_never_ran_is_named(tmp_path, command, keywords, never_ran):
    (tmp_path / "mine.py").write_text(HINTS.format(keywords))
    done = roamcheck(*command, "--seeds=1", cwd=tmp_path)
    assert done.returncode == 0, done.stderr
    assert re.findall(r"((?:\S+, )*\S+) never ran", " ".join(done.stderr.split())) == never_ran
