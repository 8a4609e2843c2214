"""Zones reach the states of the reference explorer on exact ticks, and give its verdicts."""

import subprocess
import sys
from contextlib import nullcontext
from dataclasses import fields, replace
from importlib.machinery import EXTENSION_SUFFIXES
from importlib.util import module_from_spec, spec_from_file_location
from itertools import product
from pathlib import Path
from random import Random
from sysconfig import get_path

import pytest

import roamcheck
from roamcheck import Change, Network, check, load, native
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.results.replay import build_trace
from roamcheck.checker.core.zones import automaton, joining, paths, search
from roamcheck.checker.core.zones import check as timed
from roamcheck.checker.core.zones.coverage import left_to_ticks
from roamcheck.checker.core.zones.cycles import ZoneCycles
from roamcheck.checker.counterexamples.traces.countdowns import without_countdowns
from roamcheck.checker.engines.reference import PER_STATE_KINDS, ReferenceSearch
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.verdicts.verdict import LIVENESS_KINDS
from roamcheck.model.network import Move
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.handlers import HANDLERS
from roamcheck.nodes.interface import unmarked
from roamcheck.nodes.outcomes import REQUESTS
from roamcheck.nodes.values.identity import identity
from support.tables import sample
from support.timed_networks import (
    FEATURES,
    Machine,
    Scanner,
    check_of,
    feature_pairs,
    timed_network,
)

TRIES = 40  # networks per pair of features, until one is small enough
MAX_TICKS = 500  # states; a larger network is skipped
# A value for each option of a check, other than its default.
OPTIONS = {
    "first": True,
    "max_states": 40,
    "max_depth": 6,
    "max_memory": 2**40,
    "reduce": False,
    "workers": 2,
    "fingerprint_bits": 128,
    "debug": True,
    "strict": True,
    "audit": 0,
    "seconds": 600,
    "accept": "unused-move",
}
OTHER_ENGINES_OPTIONS = (
    *("master", "conf", "partitions"),  # Spark
    *("checkpoint", "resume", "takes_all_cores"),  # the compiled engine
    "deviations",  # programs
)


def locations_of(model, states):
    plain = (without_countdowns(model, tuple(map(unmarked, state))) for state in states)
    return {tuple(map(identity, state.values())) for state in plain}


def by_ticks(system):
    """Return the reference explorer's states without countdowns, and the properties with a path."""
    check = check_of(system)

    def explore(model):
        ticks = ReferenceSearch(model, MAX_TICKS, None, first=False)
        found = ticks.explore(None)
        if found.failed:
            raise found.failed.cause
        traced = {*found.paths} - left_to_ticks(check, model)
        return found.complete and (locations_of(model, ticks.states), traced)

    return check.builder.with_model(explore)


def by_zones(system, uses_hulls, counts_to_deadlines):
    """Return the locations that zones reach, and the properties that they do not prove."""
    builder = NetworkBuilder(system.with_learned(joining.FOR_ZONES))

    def explore(model):
        skipped = left_to_ticks(check_of(system), model)
        zones = search.ZoneSearch(model, uses_hulls, counts_to_deadlines, skipped)
        while zones.queue.waiting:
            zones.queue.expand_next()
        for prop in model.properties if not uses_hulls else ():
            if finding := zones.findings.get(prop.name):
                path = paths.counterexample(zones, finding, prop.kind not in PER_STATE_KINDS)
                build_trace(builder.system, model, path, prop.name, engine="")  # finds real times
        cycles = ZoneCycles(zones)
        lasting = [prop for prop in zones.open if prop.kind in LIVENESS_KINDS]
        doubted = {p.name for p in lasting if cycles.refutation(p)}
        doubted |= {p.name for p in lasting if p.traps and cycles.may_be_trapped(p)}
        states = (zones.automaton.state(zone.location.row) for zone in zones.zones())
        return locations_of(model, states), {*zones.findings}, doubted

    try:
        return builder.with_model(explore)
    except Exception as error:
        if not isinstance(error.__cause__, automaton.NeedsDeadlines):
            raise
        return by_zones(system, uses_hulls, True)


def compare(seed, features):
    """Compare zones with ticks on one network. Return False if either cannot search it."""
    system = load(timed_network(seed, *features))
    if not (ticks := by_ticks(system)):
        return False
    states, traced = ticks
    for uses_hulls, counts_to_deadlines in product((False, True), repeat=2):
        try:
            reached, found, doubted = by_zones(system, uses_hulls, counts_to_deadlines)
        except automaton.Unsupported:
            return False
        where = f"{features}, seed {seed}"
        assert reached >= states, where
        assert traced <= found | doubted, where
        if not uses_hulls:
            assert reached == states, where
            assert found <= traced, where
    return True


def compare_batch(batch, part=slice(None)):
    """Compare zones with ticks on networks that together have each feature that zones accept."""
    for features in feature_pairs(batch)[part]:
        seeds = Random(f"{batch} {features}").sample(range(10**6), TRIES)
        assert any(compare(seed, features) for seed in seeds), f"{features} is never compared"


def test_the_generator_has_an_example_of_every_feature():
    moves = (kind for kind in Move.__subclasses__() if hasattr(roamcheck, kind.__name__))
    requests = (kind for kind in REQUESTS if hasattr(roamcheck, kind.__name__))
    names = {*HANDLERS, *(kind.__name__ for kind in (*moves, *requests))}
    names |= {field.name for field in (*fields(Network), *fields(Change))}
    assert {name.partition(":")[0] for name in FEATURES} == names
    assert {*OPTIONS, *OTHER_ENGINES_OPTIONS} == {field.name for field in fields(EngineOptions)}


@pytest.mark.parametrize("part", range(4))
@pytest.mark.parametrize(
    "batch", [0, *(pytest.param(n, marks=pytest.mark.slow) for n in range(1, 5))]
)
def test_zones_reach_the_states_of_ticks_and_miss_no_violation(batch, part):
    compare_batch(batch, slice(part, None, 4))


def doubts_of(result):
    return {each.label for each in result.warnings if each.is_doubt}


def compare_checks(network, options):
    """Compare a check that has these options with a whole search of ticks.

    Return whether zones alone have given its result.
    """
    ticks = check(network, reduce=False, max_states=1_000, strict=False)
    if not ticks.stats.complete:
        return False
    zones = check(network, **{"strict": False, **options})
    may_stop = not options.keys().isdisjoint({"first", "max_states", "max_depth"})
    for name in ticks:
        if not (may_stop and zones[name].undecided):
            assert zones[name].status == ticks[name].status, name
    if not may_stop:
        assert doubts_of(zones) == doubts_of(ticks)
    if "first" in options:
        assert any(zones[n].failed for n in zones) == any(ticks[n].failed for n in ticks)
    return zones.stats.reductions == ("zones",)


@pytest.fixture
def _short_trial(monkeypatch):
    monkeypatch.setattr(timed, "TRIAL_STATES", 1)
    monkeypatch.setattr(timed, "FEW_TICKS", 0)


@pytest.mark.usefixtures("_short_trial")
@pytest.mark.parametrize("first", sample(range(0, 120, len(OPTIONS)), rows=1))
def test_a_check_with_zones_has_the_verdicts_and_doubts_of_ticks(first):
    by_zones_alone = 0
    for seed in range(first, first + len(OPTIONS)):
        network = timed_network(seed, *feature_pairs(seed)[0])
        network = replace(network, eventually_always=network.eventually_always[-2:])
        name = [*OPTIONS][seed % len(OPTIONS)]
        by_zones_alone += compare_checks(network, {name: OPTIONS[name]})
    assert by_zones_alone >= 2


@pytest.mark.usefixtures("_short_trial")
@pytest.mark.parametrize(
    ("options", "has_zones"),
    [
        ({}, True),
        ({"reduce": False}, False),
        ({"engine": "reference"}, False),
        ({"debug": True}, False),  # the compiled engine
    ],
    ids=["zones", "ticks", "reference", "compiled"],
)
def test_a_check_that_stops_at_its_last_state_proves_no_more_than_a_whole_one(options, has_zones):
    # The only quiescent state is the last that a search expands, and it violates a property.
    nodes = {"a": Scanner(0, "b"), "b": Machine(0, "a", timer_names="", fuel=0)}
    properties = {"always": [], "every_step": [], "sometimes": []}
    network = replace(
        timed_network(0), nodes=nodes, when_quiescent=[lambda a: a.phase < 0], **properties
    )
    assert compare_checks(network, {"first": True, **options}) == has_zones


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
    monkeypatch.setattr(automaton, "Location", faulty.Location)
    monkeypatch.setattr(search, "ZoneQueue", faulty.ZoneQueue)
    with nullcontext() if old == new else pytest.raises((AssertionError, RoamcheckError)):
        compare_batch(0)
