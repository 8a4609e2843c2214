"""`subscribe`, `unsubscribe` and `join` in `[free]`."""

import json

import pytest

from roamcheck import check, load
from roamcheck.checker.engines.compiled import engine as compiled
from roamcheck.checker.papers.config import make_config
from roamcheck.model.interface import Disabled, fire
from roamcheck.model.papers.scenario import from_data, parse_scenario, to_toml, warnings
from support.commands import roamcheck
from support.footprints import check_walk, walk
from support.independence import check_commute, check_permanent_guards, independent
from support.runs import Run

TWO_LATE = {"s1": {"filters": ["f1"]}, "s2": {"filters": []}}
AT_HOME = {"s1": {"at": "b2", "filters": ["f1"]}}
DROP = {"id": "drop", "do": "unsubscribe", "subscriber": "s1", "filter": "f1"}
ARRIVE = {"id": "arrive", "do": "attach", "subscriber": "s1", "to": "b1"}


def scenario(free, subscribers=TWO_LATE, moves=()):
    data = {
        "format": "roamcheck-scenario/3",
        "name": "late",
        "protocol": "phoenix-2016",
        "network": {"leaders": ["b1"], "links": [["b1", "b2"]]},
        "filters": {"f1": {"topic": "a"}},
        "subscribers": subscribers,
        "moves": [*moves],
        "free": free,
    }
    return from_data(data, "late")


MIXED = scenario({"join": 1, "subscribe": 1, "unsubscribe": 1, "client-moves": 1})


def is_disabled(run, step):
    return isinstance(fire(run.model, run.step(step), run.state), Disabled)


def test_joins_share_a_budget_which_later_hand_offs_do_not_need():
    run = Run(subscribers=TWO_LATE, free={"join": 1, "client-moves": 1})
    assert not is_disabled(run, "attach s2 b1")
    run.do("attach s1 b1", "detach s1")
    assert is_disabled(run, "attach s2 b1")
    assert not is_disabled(run, "attach s1 b2")


def test_subscriber_joins_only_once():
    run = Run(subscribers=TWO_LATE, free={"join": 2}, moves=("a: detach s1",))
    run.do("attach s1 b1", "detach s1")
    assert is_disabled(run, "attach s1 b2")
    assert not is_disabled(run, "attach s2 b2")


@pytest.mark.parametrize(
    "item",
    [
        scenario({"join": 1}),
        scenario({"join": 5}, moves=[ARRIVE]),
        scenario({"unsubscribe": 5, "subscribe": 1}, AT_HOME),
        scenario({"subscribe": 5}, AT_HOME, [DROP]),
    ],
)
def test_executions_end_even_if_a_budget_exceeds_or_leaves_possible_moves(item):
    model = make_config(item).model()
    (budget,) = model.budget
    assert {model.spent((state[budget],)) for state in walk(model, seed=1, states=40)} == {
        False,
        True,
    }
    assert warnings(item) == ()


@pytest.mark.parametrize(
    ("key", "moves"), [("join", []), ("subscribe", []), ("unsubscribe", [DROP])]
)
def test_budget_that_allows_no_move_gets_a_warning(key, moves):
    (warning,) = warnings(scenario({key: 1}, AT_HOME, moves))
    assert warning.startswith(f"{key} = 1 in [free] has no effect")


@pytest.mark.parametrize("key", ["subscribe", "unsubscribe", "join"])
def test_a_scenario_with_a_free_subscription_is_written_back(key):
    item = scenario({key: 1})
    assert parse_scenario(to_toml(item), where="late") == item


def test_protocol_without_mobile_subscribers_has_no_joins():
    config = make_config(scenario({"join": 1, "subscribe": 1}), protocol="simple-routing")
    assert config.why_not_applicable() == "simple-routing does not support attach"


def test_reduction_hints_are_sound():
    model = make_config(MIXED).model()
    states = walk(model, seed=1, states=60)
    assert check_commute(model, independent(model), states)
    assert check_permanent_guards(model, 250)
    check_walk(model, states[:10])


def test_engines_agree_with_the_reference_explorer():
    system = load(MIXED, world="ideal")
    reference = check(system, engine="reference")
    assert reference.traces
    for reduce in (False, True):
        result = check(system, reduce=reduce)
        assert [*map(type, result.verdicts.values())] == [*map(type, reference.verdicts.values())]
        assert reduce or result.stats.states == reference.stats.states
    model = make_config(MIXED, world="ideal").model()
    assert compiled.explore(model).counts.states == reference.stats.states


def test_trace_replays(tmp_path):
    (tmp_path / "late.toml").write_text(to_toml(MIXED), encoding="utf-8")
    assert roamcheck("check", "late.toml", cwd=tmp_path).returncode == 1
    path = min(tmp_path.rglob("*.jsonl"))
    header = json.loads(path.read_text(encoding="utf-8").splitlines()[0])
    assert f"{header['property']} is violated" in roamcheck("replay", path).stdout
