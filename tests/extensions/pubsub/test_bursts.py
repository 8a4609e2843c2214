"""The hunt of a model goes past the limits in its code, and past no bound that its user states."""

import json
from functools import partial

import pytest

from roamcheck import hunt, pubsub
from roamcheck.checker.families.bursts import is_bursty
from roamcheck.checker.hunts.networks.graph_hunter import GraphHunter
from roamcheck.checker.hunts.networks.system import load_network_hunt
from roamcheck.checker.sweeps.stores.storage import LocalStore
from support import limited_models as models
from support.commands import roamcheck

FILE = models.__file__


def bursts(model, seeds, **params):
    system = load_network_hunt(model, nodes="2-3", params=params)
    hunter = GraphHunter(system)
    return (hunter.run(seed) for seed in range(seeds) if is_bursty(seed, system.bursts.period))


@pytest.mark.parametrize(
    "name", ["subscribers", "filters", "moves", "exact", "frozen", "flapping", "timed"]
)
def test_a_bug_at_a_limit_is_found(name):
    assert any(run.failures for run in bursts(getattr(models, name), 200))


@pytest.mark.parametrize("name", ["subscribers_ok", "filters_ok", "exact_ok"])
def test_a_correct_twin_passes(name):
    assert not any(run.failures or run.exercise.notes for run in bursts(getattr(models, name), 35))


def test_a_model_for_one_subscriber_must_say_so():
    assert any(run.failures for run in bursts(models.one_seat_ok, 30))
    assert not any(run.failures for run in bursts(models.one_seat_ok, 30, subscribers=1))


@pytest.mark.parametrize(
    ("model", "params"),
    [
        (models.exact, {"events": 2}),
        (partial(models.exact, events=2), {}),
        (pubsub.model(models.FullPage, models.Subscriber, events=2), {}),
        (lambda graph, events=2, **rest: models.exact(graph, events=events, **rest), {}),
        (lambda graph, **rest: models.exact(graph, events=2, **rest), {}),
    ],
)
def test_a_stated_bound_holds_even_if_it_is_the_default(model, params):
    [run] = bursts(model, 5, **params)
    assert [*run.burst_bounds] == ["moves"]
    assert run.exercise.size.most_events <= 2


def test_a_small_at_most_leaves_no_room():
    assert load_network_hunt(models.frozen, nodes=2, params={"at_most": 30}).bursts is None


def test_a_trace_replays_with_its_wider_bounds(tmp_path):
    hunter = GraphHunter(load_network_hunt(f"{FILE}:moves", nodes=1))
    with hunter.guarded():
        finding = hunter.confirm(next(run for run in map(hunter.run, range(200)) if run.failures))
    finding.trace.save(tmp_path / "long.jsonl")
    assert finding.moves > 2
    assert roamcheck("replay", tmp_path / "long.jsonl", "--model", f"{FILE}:moves").returncode == 0


@pytest.mark.slow
def test_a_hunt_and_a_report_name_a_far_limit(tmp_path):
    target = f"{FILE}:one_seat_ok"
    # The model is correct for only one subscriber.
    found = hunt(target, nodes=2, examples=5, workers=1, params={"subscribers": 1}).to_json()
    options = "--nodes=2", "--seeds=5", "--set=subscribers=1", "--master=none"
    roamcheck("sweep", target, *options, "--out", tmp_path)
    [swept] = json.loads(roamcheck("report", tmp_path, "--json", "-").stdout)["hunts"]
    assert [each["kind"] for each in found["unreached"]] == ["limit", "limit"]
    assert swept["unreached"] == found["unreached"]
    assert swept["exercised"].items() <= found["exercised"].items()
    assert swept["exercised"]["most_events"] > 2


ON_SPARK = pytest.param("local[2]", marks=pytest.mark.slow)


@pytest.mark.slow
@pytest.mark.parametrize("master", ["none", ON_SPARK])
def test_workers_and_a_sweep_agree(master, tmp_path):
    target = f"{FILE}:frozen"
    roamcheck("sweep", target, "--nodes=1", "--seeds=30", "--master", master, "--out", tmp_path)
    rows = LocalStore(tmp_path).rows(["seed", "failed_property"])
    failing = sorted(row["seed"] for row in rows if row["failed_property"] and row["seed"])
    hunter = GraphHunter(load_network_hunt(target, nodes=1))
    with hunter.guarded():
        assert failing == [seed for seed in range(30) if hunter.run(seed).failures]
    for workers in 1, 2:
        found = hunt(target, nodes=1, examples=30, workers=workers).to_json()
        assert found["failing_runs"] == {"is_accurate": len(failing)}
        assert found["findings"][0]["seed"] in failing
