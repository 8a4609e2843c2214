"""The recipes for radios work as they are printed."""

import re
from pathlib import Path

import pytest

from roamcheck import check, hunt

PAGE = Path(__file__).parents[2] / "docs/nodes.md"
NETWORKS = """
from roamcheck import Crash, Network, Partition


class Trusting(Radio):
    def neighbours(self):
        return [*self.heard]


class Peer(Node):
    def __init__(self):
        self.got = False

    def receive(self, sender, message):
        self.got = True
        if message == "join":
            self.send(sender, "welcome")


def somebody_got_it(net):
    return any(node.got for name, node in net.nodes.items() if name != "a")


def one_way(graph, trusts=False):
    nodes = {name: Trusting() if trusts else Radio() for name in graph}
    return Network(nodes, graph, latency=0.1, moves=[Partition("n00", "n01", one_way=True)],
                   eventually_always=[reaches_its_neighbours], converges_within=30)


def back_off():
    return Network({"a": Caller(), "gateway": Peer()}, latency=1, losses=2,
                   eventually_always=[somebody_got_it])


def acknowledgements():
    return Network({"a": Child(), "near": Peer(), "far": Peer()}, return_lost="all",
                   moves=[Crash("near")], when_quiescent=[somebody_got_it])
"""


@pytest.fixture
def recipes(tmp_path):
    section = PAGE.read_text(encoding="utf-8").split("\n### Radios")[1].split("\n### ")[0]
    blocks = re.findall(r"```python\n(.*?)```", section, re.DOTALL)
    path = tmp_path / "recipes.py"
    path.write_text("\n\n".join([*blocks, NETWORKS]), encoding="utf-8")
    return path


@pytest.mark.parametrize("name", ["back_off", "acknowledgements"])
def test_a_recipe_holds(recipes, name):
    result = check(f"{recipes}:{name}")
    assert {result[prop].status for prop in result} == {"holds"}
    assert not result.warnings


@pytest.mark.parametrize(("trusts", "status"), [(True, "violated"), (False, "holds-within")])
def test_a_link_must_work_both_ways(recipes, trusts, status):
    result = hunt(f"{recipes}:one_way", params={"trusts": trusts}, nodes=2, examples=5, first=True)
    assert result["reaches_its_neighbours"].status == status
