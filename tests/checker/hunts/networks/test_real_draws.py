"""A hunt mixes real random values with the telling ones that a search tries."""

import pytest

import roamcheck
from roamcheck.checker.hunts.sampling.search import search_system
from roamcheck.checker.loader import load
from roamcheck.checker.support.options import SamplingOptions
from roamcheck.checker.verdicts.exit_code import ExitCode

# The list hides the number from `decisions.py`, so only a real draw falls into the band.
IN_BAND = "0.1 < [random.random()][0] < 0.4"
AT_END = "[random.randrange(60_000)] == [59_999]"
KINDS = {
    "node": "class A(Base, Node):\n    def receive(self, sender, message):\n",
    "program": "class A(Base, Program):\n"
    "    async def main(self):\n        await asyncio.sleep(1)\n",
}
MODEL = """
import asyncio, random
from roamcheck import Inject, Network, Node, Program

class Base:
    bad = False

{head}        self.bad = {is_bad}

def model({parameter}):
    nodes = {{name: A() for name in {names}}}
    moves = [Inject(min(nodes), "go")] * (not issubclass(A, Program))
    return Network(nodes, moves=moves, always=[all_fine])

def all_fine(net):
    return not any(node.bad for node in net.nodes.values())
"""


def written(folder, kind, is_bad, takes_graph=False):
    parameter, names = ("graph", "graph") if takes_graph else ("", "'a'")
    source = MODEL.format(head=KINDS[kind], is_bad=is_bad, parameter=parameter, names=names)
    (path := folder / "m.py").write_text(source, encoding="utf-8")
    return path


def replayed(trace, path):
    """Return the text of a trace, after it has been stored and replayed."""
    (stored := path.with_suffix(".jsonl")).write_text(trace.dumps(), encoding="utf-8")
    assert roamcheck.replay(stored, str(path)).length == trace.length
    return trace.dumps()


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("is_bad", [IN_BAND, AT_END])
def test_a_failure_of_either_kind_of_draw_is_shrunk_and_replayed(tmp_path, kind, is_bad):
    path = written(tmp_path, kind, is_bad, takes_graph=True)
    result = roamcheck.hunt(path, nodes=range(2, 4), examples=40, first=True, workers=1)
    assert result.exit_code is ExitCode.VIOLATED
    trace = result["all_fine"].trace
    assert len(result.findings[0].graph) <= 2
    assert ("draw seed" in replayed(trace, path)) == (is_bad == IN_BAND)


@pytest.mark.parametrize("kind", KINDS)
def test_the_sampler_goes_on_with_real_draws(tmp_path, kind):
    path = written(tmp_path, kind, IN_BAND)
    result = search_system(load(str(path)), SamplingOptions("swarm", examples=100))
    assert "draw seed" in replayed(result["all_fine"].trace, path)


@pytest.mark.parametrize("takes_graph", [False, True])
def test_a_hunt_has_no_doubt_about_untried_values(tmp_path, takes_graph):
    path = written(tmp_path, "node", "sum(random.randint(1, 6) for _ in 'abc') > 18", takes_graph)
    result = roamcheck.hunt(path, examples=12, workers=1, **({"nodes": 2} if takes_graph else {}))
    assert (result.exit_code, result.warnings) == (ExitCode.HOLDS, ())


@pytest.mark.parametrize("kind", KINDS)
def test_a_run_that_draws_nothing_stores_no_draw_seed(tmp_path, kind):
    path = written(tmp_path, kind, "random.Random(7).random() < 1", takes_graph=True)
    result = roamcheck.hunt(path, nodes=2, seed=3, examples=1)  # this seed would have real draws
    assert "draw seed" not in replayed(result["all_fine"].trace, path)
