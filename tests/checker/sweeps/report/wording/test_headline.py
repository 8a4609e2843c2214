"""A setting that passes must not hide one that fails."""

from support.commands import roamcheck

MODEL = """
from roamcheck import Network, Node


class Sleeper(Node):
    def __init__(self, nap):
        self.nap, self.is_awake = nap, False

    def start(self):
        self.set_timer("wake", self.nap)

    def timeout(self, name):
        self.is_awake = True


def awake(net):
    return all(node.is_awake for node in net.nodes.values())


def naps(graph={"a": ["b"], "b": ["a"]}, nap=1):
    nodes = {name: Sleeper(nap) for name in graph}
    return Network(nodes, graph, latency=1, eventually_always=[awake], converges_within=6)
"""


def test_a_missed_deadline_heads_the_page_without_a_warning(tmp_path):
    (tmp_path / "naps.py").write_text(MODEL)
    options = ("--nodes=2", "--set=nap=1,10", "--seeds=1", "--master=none", "--out=out")
    swept = roamcheck("sweep", "naps.py", *options, cwd=tmp_path)
    assert swept.returncode == 1, swept.stderr
    roamcheck("report", "out", "--master=none", "--html=page.html", cwd=tmp_path)
    page = (tmp_path / "page.html").read_text()
    assert "<h1>Failed: naps(nap=10) fails 1 of 1 random run; naps(nap=1) fails none of 1," in page
    assert "a timer of" not in page
