"""Each engine and reduction agrees with a walk over the edges of the plain model."""

from contextlib import nullcontext
from dataclasses import replace
from random import Random

import pytest

from roamcheck import check
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.distributed_search import engine as spark
from roamcheck.checker.engines import auto
from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.engines.memoized.partial_order import attempt
from roamcheck.checker.engines.memoized.partial_order.reduced_search import search_to_fixed_point
from roamcheck.checker.verdicts.verdict import path_of
from roamcheck.model.interface import Disabled, fire
from roamcheck.nodes.errors import RebuildModel
from roamcheck.nodes.snapshot import is_snapshot
from support import random_networks, sparse_networks, symmetric_networks
from support.local_cluster import PicklingCluster

MAX_STATES = 400
TOO_LARGE = "too large"
FAMILIES = {
    "liveness": random_networks.random_network,
    "symmetric": symmetric_networks.random_network,
    "sparse": sparse_networks.sparse_network,
}


def phase(node):
    node = getattr(node, "inner", node)
    return node.phase if hasattr(node, "phase") else len(node.name)  # the latter is a monitor


def random_property(seed):
    rng = Random(f"step {seed}")
    forbidden = rng.randrange(3), rng.randrange(3)

    def avoids(before, after):
        return (phase(before), phase(after)) != forbidden

    return avoids


def brute_force(network, prop):
    """Return the fewest steps that end with a violation; None if there are none, or TOO_LARGE."""

    def violates(before, after):
        if is_snapshot(before):
            before, after = before.restore(), after.restore()
            return vars(before) != vars(after) and not prop(before, after)
        return before != after and not prop(before, after)

    def walk(model, layout):
        queue = [*filter(model.satisfies_constraints, model.initial_states)]
        depths = dict.fromkeys(queue, 0)
        lengths = []
        for state in queue:
            for step in model.steps:
                target = fire(model, step, state)
                if isinstance(target, Disabled) or not model.satisfies_constraints(target):
                    continue
                pairs = ((state[n].node, target[n].node) for n in range(len(layout.nodes)))
                if any(old is not new and violates(old, new) for old, new in pairs):
                    lengths.append(depths[state] + 1)
                if target not in depths:
                    depths[target] = depths[state] + 1
                    queue.append(target)
            if len(queue) > MAX_STATES:
                return TOO_LARGE
        return min(lengths, default=None)

    return NetworkSystem(network).builder().with_layout(walk)


def cases(family, seeds):
    """Yield each small network, that network with a step property, and its shortest violation."""
    for seed in seeds:
        plain = FAMILIES[family](seed)
        prop = random_property(seed)
        if (expected := brute_force(plain, prop)) != TOO_LARGE:
            yield plain, replace(plain, every_step=[prop]), expected


def require_agreement(plain, network, expected, **options):
    result = check(network, **options).lenient
    without = check(plain, **options | {"engine": "tabled"}).lenient
    trace = result["avoids"].trace
    assert (trace and trace.length) == expected
    assert not result.disagreements
    assert result.audit is None or result.audit.disagreement is None
    for name, verdict in without.verdicts.items():
        assert type(result.verdicts[name]) is type(verdict), name
    if expected is None:
        assert result.stats.states == without.stats.states


@pytest.mark.parametrize(
    ("first", "family"),
    [
        pytest.param(8, "liveness", marks=pytest.mark.slow),
        pytest.param(8, "symmetric", marks=pytest.mark.slow),
        (0, "sparse"),
    ],
)
def test_local_engines(family, first, monkeypatch):
    found = [*cases(family, range(first, first + 8))]
    assert found
    for case in found:
        require_agreement(*case, engine="reference", reduce=False)
        for threshold in (10**9, 0):  # the memoized engine, then the compiled one
            monkeypatch.setattr(auto, "COMPILE_THRESHOLD", threshold)
            require_agreement(*case, reduce=family == "symmetric")


@pytest.mark.parametrize("family", [pytest.param("liveness", marks=pytest.mark.slow), "symmetric"])
def test_distributed_engine(family, monkeypatch):
    monkeypatch.setattr(spark, "open_cluster", lambda _: nullcontext(PicklingCluster(2)))
    monkeypatch.setattr(
        "roamcheck.checker.distributed_search.plugin.probe_branching", lambda *_: None
    )
    found = [case for case in cases(family, range(8)) if case[2] is not None]
    assert found
    for case in found[:3]:
        require_agreement(*case, engine="spark", reduce=False)


def test_partial_order_reduction():
    def is_violated(model):
        full = MemoizedSearch(model, None, None, False)
        result = search_to_fixed_point(full, attempt.stubborn_sets(full), 100 * MAX_STATES, None)
        if result.failed is not None and isinstance(result.failed.cause, RebuildModel):
            raise result.failed.cause
        assert result.complete
        return path_of(result.verdicts["avoids"]) is not None

    outcomes = set()
    for _, network, expected in cases("sparse", range(24, 48)):
        network = replace(network, always=(), sometimes=())
        assert NetworkSystem(network).with_model(is_violated) == (expected is not None)
        outcomes.add(expected is None)
    assert outcomes == {True, False}
