"""`--set` and `--reading` where several protocols, or the radio, share them."""

import json

import pytest

from roamcheck import strategies
from roamcheck.app.cli.commands.papers.radio_simulation import load_protocols
from roamcheck.checker.papers.proofs.prover import select_protocols
from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.sweeps.comparison.stages import Stages
from roamcheck.nodes.errors import UsageError

SOURCE = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg6_bmig

def protocol(flip: bool = False, tries: int = 1):
    def is_closer(*arguments):
        return alg6_bmig.is_closer(*arguments) != flip

    return variant("mft-pubsub", replace={alg6_bmig.is_closer: is_closer})
"""


@pytest.fixture
def file(tmp_path):
    (tmp_path / "flip.py").write_text(SOURCE)
    return str(tmp_path / "flip.py")


def test_the_radio_and_a_variant_each_get_their_own_parameters(file):
    protocols, of_radio = load_protocols([file, "aodv"], {"flip": "true", "lasts": "40"})
    assert "flip-True" in protocols[file].name
    assert (protocols["aodv"], of_radio) == ("aodv", {"lasts": "40"})


def test_a_parameter_of_both_the_radio_and_a_variant_is_refused(file):
    with pytest.raises(UsageError, match="both the radio and"):
        load_protocols([file], {"tries": "2"})


def test_each_proved_protocol_gets_the_options_that_it_has(file):
    reading = {"priority": "oldest", "acknowledged-links": "on"}
    mine, tree = select_protocols([file, "none"], None, {"flip": True}, "printed", reading)
    assert "flip-True" in mine[0].variant.name
    assert (mine[1], tree[1]) == (reading, {"priority": "oldest"})
    assert (mine[0].readings.acknowledged_links, tree[0].readings.priority) == ("on", "oldest")


def test_a_strategy_takes_a_required_parameter(tmp_path):
    file = tmp_path / "required.py"
    file.write_text(SOURCE.replace("bool = False", "bool"))
    strategies.scenarios(protocol=file, params={"flip": True})
    with pytest.raises(UsageError, match="flip"):
        strategies.scenarios(protocol=file)


def stages_of(file, out, reading):
    sizes = {"seeds": range(10), "brokers": "2", "scenarios": ["client-then-broker"]}
    return Stages(protocol=file, base=None, out=out, readings=None, reading=reading, **sizes)


def test_a_comparison_has_its_readings_in_every_stage_and_resumes_only_with_them(file, tmp_path):
    reading = {"mig-stop": "routing-table"}
    stages = stages_of(file, tmp_path, reading)
    for name in ("pairs", "hunt", "delivery"):
        assert stages.plans[name].asked["reading"] == reading
    checks = [job.payload.config for job in stages.plans["scenarios"].jobs]
    assert [each.readings.mig_stop for each in checks] == ["routing-table"] * 2
    stages.claim(resume=False)
    assert json.loads((tmp_path / "inputs.json").read_text())["readings"] == [
        "mig-stop=routing-table"
    ]
    stages.claim(resume=True)
    with pytest.raises(FileError, match="its readings"):
        stages_of(file, tmp_path, {}).claim(resume=True)
