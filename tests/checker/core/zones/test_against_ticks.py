"""Zones reach the states of the reference explorer on exact ticks, and give its verdicts."""

import subprocess
import sys
from contextlib import nullcontext
from dataclasses import replace
from importlib.machinery import EXTENSION_SUFFIXES
from importlib.util import module_from_spec, spec_from_file_location
from pathlib import Path
from sysconfig import get_path

import pytest

from roamcheck import check, load, native
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.results.replay import build_trace
from roamcheck.checker.core.zones import check as timed
from roamcheck.checker.core.zones import joining, paths, places, search
from roamcheck.checker.core.zones.cycles import ZoneCycles
from roamcheck.checker.counterexamples.traces.countdowns import without_countdowns
from roamcheck.checker.engines.reference import PER_STATE_KINDS, ReferenceSearch
from roamcheck.checker.verdicts.verdict import LIVENESS_KINDS
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.interface import unmarked
from roamcheck.nodes.values.identity import identity
from support.tables import sample
from support.timed_networks import random_timed_network

SEEDS_IN_CI = 80
MAX_TICKS = 500  # states; a larger network is skipped


def places_of(model, states):
    plain = (without_countdowns(model, tuple(map(unmarked, state))) for state in states)
    return {tuple(map(identity, state.values())) for state in plain}


def by_ticks(system):
    """Return the reference explorer's states without countdowns, and the properties with a path."""

    def explore(model):
        ticks = ReferenceSearch(model, MAX_TICKS, None, first=False)
        found = ticks.explore(None)
        if found.failed:
            raise found.failed.cause
        return found.complete and (places_of(model, ticks.states), {*found.paths})

    return system.builder().with_model(explore)


def by_zones(system, uses_hulls, counts_to_deadlines):
    """Return the places that zones reach, and the properties that they do not prove."""
    builder = NetworkBuilder(system.with_learned(joining.FOR_ZONES))

    def explore(model):
        zones = search.ZoneSearch(model, uses_hulls, counts_to_deadlines)
        while zones.queue.waiting:
            zones.queue.expand_next()
        for prop in model.properties if not uses_hulls else ():
            if finding := zones.findings.get(prop.name):
                path = paths.counterexample(zones, finding, prop.kind not in PER_STATE_KINDS)
                build_trace(builder.system, model, path, prop.name, engine="")  # finds real times
        cycles = ZoneCycles(zones)
        lasting = [prop for prop in model.properties if prop.kind in LIVENESS_KINDS]
        doubted = {p.name for p in lasting if cycles.refutation(p)}
        doubted |= {p.name for p in lasting if p.traps and cycles.may_be_trapped(p)}
        states = (zones.places.state(zone.place.row) for zone in zones.zones())
        return places_of(model, states), {*zones.findings}, doubted

    try:
        return builder.with_model(explore)
    except Exception as error:
        if not isinstance(error.__cause__, places.NeedsDeadlines):
            raise
        return by_zones(system, uses_hulls, True)


def compare(seed):
    """Compare zones with ticks on one network. Return False if it is too large."""
    system = load(random_timed_network(seed))
    if not (ticks := by_ticks(system)):
        return False
    states, traced = ticks
    for counts_to_deadlines in (False, True):
        reached, found, doubted = by_zones(system, False, counts_to_deadlines)
        assert reached == states, f"seed {seed}"
        assert found <= traced <= found | doubted, f"seed {seed}"
        reached, found, doubted = by_zones(system, True, counts_to_deadlines)
        assert reached >= states, f"seed {seed}"
        assert traced <= found | doubted, f"seed {seed}"
    return True


@pytest.mark.parametrize(
    "first",
    [
        0,
        20,
        40,
        60,
        *(pytest.param(n, marks=pytest.mark.slow) for n in range(SEEDS_IN_CI, 400, 20)),
    ],
)
def test_zones_reach_the_states_of_ticks_and_miss_no_violation(first):
    assert sum(map(compare, range(first, first + 20))) >= 3


def summary(result):
    doubts = {each.label for each in result.warnings if each.is_doubt}
    return {name: result[name].status for name in result}, doubts


@pytest.mark.parametrize("first", sample(range(0, 120, 10), rows=1))
def test_a_check_with_zones_has_the_verdicts_and_doubts_of_ticks(first, monkeypatch):
    monkeypatch.setattr(timed, "TRIAL_STATES", 1)
    monkeypatch.setattr(timed, "FEW_TICKS", 0)
    by_zones_alone = 0
    for seed in range(first, first + 10):
        network = random_timed_network(seed)
        network = replace(network, eventually_always=network.eventually_always[-2:])
        ticks = check(network, reduce=False, max_states=3_000, strict=False)
        if ticks.stats.complete:
            zones = check(network, strict=False)
            assert summary(zones) == summary(ticks), f"seed {seed}"
            by_zones_alone += zones.stats.reductions == ("zones",)
    assert by_zones_alone >= 2


FAULTS = {
    "none": ("from heapq", "from heapq"),
    "time never passes": ("    if not target.is_urgent:  #", "    if False:  #"),
    "a new timer takes its least time": (
        "origin[i].high - origin[j].low",
        "origin[i].low - origin[j].low",
    ),
    "a guard excludes its bound": ("guard.bound < 0", "guard.bound <= 0"),
    "a guard constrains nothing": ("guard.variable, 0, guard.bound)", "0, 0, 0)"),
    "a hull is not searched again": (
        "if not zone.is_queued:\n                self.en",
        "if False:\n                self.en",
    ),
    "any two zones unite": ("if has_convex_union(z, entries(other.matrix), n):", "if True:"),
    "inclusion ignores the differences": (
        "    for k in range(n * n):\n        if inner",
        "    for k in range(n):\n        if inner",
    ),
}


@pytest.mark.slow
@pytest.mark.parametrize("fault", FAULTS)
def test_the_comparison_catches_a_fault_in_the_kernel(fault, tmp_path, monkeypatch):
    source = (Path(native.__file__).resolve().parent / "kernels" / "zones.pxi").read_text()
    old, new = FAULTS[fault]
    assert source.count(old) == 1
    header = "cimport cython\nfrom libc.stdint cimport int64_t as i64\n"
    (tmp_path / "faulty.pyx").write_text(header + source.replace(old, new))
    library = tmp_path / f"faulty{EXTENSION_SUFFIXES[0]}"
    subprocess.run([sys.executable, "-m", "cython", "faulty.pyx"], cwd=tmp_path, check=True)
    compiler = ["cc", "-shared", "-fPIC", f"-I{get_path('include')}", "faulty.c", "-o", library]
    subprocess.run(compiler, cwd=tmp_path, check=True)
    spec = spec_from_file_location("faulty", library)
    spec.loader.exec_module(faulty := module_from_spec(spec))
    monkeypatch.setattr(places, "Place", faulty.Place)
    monkeypatch.setattr(search, "ZoneQueue", faulty.ZoneQueue)
    with nullcontext() if old == new else pytest.raises((AssertionError, RoamcheckError)):
        sum(map(compare, range(SEEDS_IN_CI)))
