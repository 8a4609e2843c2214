"""The audit agrees with the search on the examples, the benchmark models and random networks."""

from dataclasses import replace
from pathlib import Path

import pytest

import roamcheck
from roamcheck.checker.core.diagnosis.diagnostician import Diagnostician
from support import random_networks, sparse_networks, symmetric_networks
from support.oracle import generator
from support.tables import sample

ROOT = Path(__file__).parents[4]
MODELS = sorted(
    str(path.relative_to(ROOT))
    for pattern in ("examples/*.*", "examples/classes/*.py", "benchmarks/models/*.py")
    for path in ROOT.glob(pattern)
    # `ranked` is the source of the prover's mutants.
    if not path.name.startswith(("test_", "__", "ranked")) and path.suffix not in (".ipynb", ".sh")
)
# To tell why a search has stopped takes long sample runs of these, which the audit does not need.
SLOW_TO_DIAGNOSE = ("http2", "upload", "websocket_close")
GENERATORS = {
    "plain": random_networks.random_network,
    "symmetric": symmetric_networks.random_network,
    "sparse": sparse_networks.sparse_network,
    "faults": generator.random_network,
    "class nodes": lambda seed: generator.with_class_nodes(generator.random_network(seed)),
}


@pytest.fixture(autouse=True)
def audits_every_result(monkeypatch):
    """Audit violated and unfinished searches too, so that a large model needs no long search."""
    monkeypatch.setattr(
        "roamcheck.checker.core.check.has_claim", lambda result: result.failure is None
    )


def holds(net):
    return len(net.nodes) > 0


@pytest.mark.parametrize("file", sample(MODELS, rows=1))
def test_the_audit_agrees_on_a_bundled_model(file, monkeypatch):
    if Path(file).stem in SLOW_TO_DIAGNOSE:
        monkeypatch.setattr(Diagnostician, "explained", lambda _, result: result)
    audit = roamcheck.check(ROOT / file, max_states=200, audit=300).audit
    assert audit.disagreement is None, "\n".join(audit.lines())
    assert audit.steps > 200


@pytest.mark.parametrize("kind", sample(GENERATORS, rows=4, seed=2))
@pytest.mark.parametrize("seed", range(4))
def test_the_audit_agrees_on_a_random_network(kind, seed):
    network = GENERATORS[kind](seed)
    network = replace(network, always=[*network.always, holds])
    audit = roamcheck.check(network, max_states=1_000, audit=100).audit
    assert audit.disagreement is None, "\n".join(audit.lines())
    assert audit.steps > 0


class Late(roamcheck.Node):
    def start(self):
        self.set_timer("finish", 1)

    def timeout(self, name):
        self.done = True


def test_eventually_always_may_raise_in_a_state_that_every_execution_leaves():
    def finishes(a):
        return a.done

    result = roamcheck.check(roamcheck.Network({"a": Late()}, eventually_always=[finishes]))
    assert not result.disagreements
    assert result.exit_code == 0
