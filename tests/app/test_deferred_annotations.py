"""An annotation may use a name that is imported only for a type checker."""

import pytest

from support.commands import roamcheck

MODEL = """
from typing import TYPE_CHECKING
from roamcheck import Network, Node

if TYPE_CHECKING:
    from absent import Graph, Message, Verdict

class Greeter(Node):
    def __init__(self, peers: list[str]) -> None:
        self.peers, self.heard = peers, 0

    def start(self) -> None:
        self.broadcast(self.peers, "hello")

    def receive(self, sender: str, message: Message) -> None:
        self.heard += 1

def hears_nothing(node: Greeter) -> Verdict:
    return not node.heard

def greeters(graph: Graph = {"a": ["b"], "b": ["a"]}) -> Network:
    nodes = {name: Greeter(sorted(graph[name])) for name in graph}
    return Network(nodes, graph, always=[hears_nothing])
"""


@pytest.mark.parametrize(
    "command", ["check", "check --nodes 2", "hunt --nodes 2-3 --seeds 5", "simulate"]
)
def test_a_violation_is_found(command, tmp_path):
    (tmp_path / "greeters.py").write_text(MODEL)
    done = roamcheck(*command.split(), "greeters.py", cwd=tmp_path)
    assert done.returncode == 1, done.stderr
    assert "hears_nothing" in done.stdout
