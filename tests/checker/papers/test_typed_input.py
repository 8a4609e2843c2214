"""Input as people type or paste it is read, or refused with a hint."""

import re
from pathlib import Path

import pytest

from roamcheck import Network, Node, UsageError, hunt, load
from roamcheck.checker.graphs.readers.reading import read_topology
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.checker.support.storage.files import FileError
from roamcheck.model.papers.scenario import ScenarioError, parse_scenario

CHOICES = """
format = "roamcheck-scenario/1"
name = "Mixed"
protocol = <mft-pubsub>
network = { leaders = ["B1"], links = [["B1", "b2"], ["B1", "b3"]] }
moves = [{ id = "M", do = <migrate>, broker = "b3", to = "b2", when = <quiescent> }]
assume = { world = <ideal>, radio = <silent>, lossy = [<PUB>] }
readings = { hop-test = <home> }
expect = { protocol = <mft-pubsub-r>, readings = <amended>, delivered = <violated> }
"""


def test_choices_may_have_any_letter_case(tmp_path):
    def read(spell):
        path = tmp_path / "a.toml"
        path.write_text(re.sub("<(.*?)>", lambda choice: f'"{spell(choice[1])}"', CHOICES))
        return load_scenario(str(path))

    assert read(str) == read(str.swapcase) == read(str.title)


@pytest.mark.parametrize("text", ["_a = 1", "\ufeffa_= 1", "\r\na =_1", "a = [1,_2]", "a = 1_"])
def test_a_no_break_space_is_named(text):
    with pytest.raises(ScenarioError, match=r"no-break space \(U\+00A0\)"):
        parse_scenario(text.replace("_", "\u00a0"), where="a.toml")


def test_a_name_on_a_map_may_have_a_joined_emoji():
    read_topology({"a": ["lab \U0001f469\u200d\U0001f4bb"]})
    for name in ("\u200d", "a\u200d", "é\u202e"):
        with pytest.raises(UsageError, match="printable name"):
            read_topology({"a": [name]})


def test_the_command_of_a_finding_keeps_an_emoji():
    class Peer(Node):
        pass

    def model(graph):
        def never(peer: Peer):
            return False

        return Network({name: Peer() for name in graph}, always=[never])

    [finding] = hunt(model, graph={"\U0001f4bb": []}, examples=1).findings
    assert 'graph={"\U0001f4bb":[]}' in finding.check_command()


def test_a_trace_is_sent_to_replay():
    with pytest.raises(FileError, match="roamcheck replay"):
        load(Path(__file__).parents[2] / "compat/samples/0.2.0/crossing.deaf.jsonl")


def test_a_hunt_of_a_fixed_network_refuses_a_size():
    with pytest.raises(UsageError, match="leave --nodes out"):
        hunt(lambda: None, nodes=2)
