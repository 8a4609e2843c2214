"""Which clues and explanations a trace of the papers' protocols gets, and which it must not."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from roamcheck import check, replay, variant
from roamcheck.checker.papers.presenter.trace import step_text
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.rules import Reaction
from support.commands import roamcheck

START = """format = "roamcheck-scenario/3"
name = "mine"
filters = { f1 = { a = 1 }, f2 = { b = 1 } }
"""
TWO_SUBSCRIBERS = """network = { leaders = ["b1"], links = [["b1","b2"],["b2","b3"]] }
subscribers = { s1 = { at = "b3", filters = ["f1"] }, s2 = { at = "b3", filters = ["f2"] } }
moves = [
  { id = "a", do = "subscribe", subscriber = "s1", filter = "f2" },
  { id = "b", do = "detach", subscriber = "s2", after = ["a"], when = "quiescent" },
  { id = "c", do = "attach", subscriber = "s2", to = "b2", after = ["b"] },
]
"""
LATE_REPLAY = """network = { leaders = ["b1"], links = [["b1","b2"]] }
subscribers = { s1 = { at = "b2", filters = ["f1"] } }
publishers = { p1 = { at = "b1" } }
events = { e1 = { from = "p1", attributes = { a = 1 } } }
assume = { radio = "detected", client-links = "instant" }
free = { losses = 1 }
moves = [
  { id = "a", do = "publish", event = "e1" },
  { id = "b", do = "detach", subscriber = "s1", after = ["a"], when = "quiescent" },
  { id = "c", do = "attach", subscriber = "s1", to = "b1", after = ["b"] },
]
"""


def failure(scenario, name, **options):
    return check(scenario, properties=[name], **options)[name].trace


def written(folder, text):
    (folder / "mine.toml").write_text(START + text)
    return str(folder / "mine.toml")


def clues_of(trace):
    return " ".join(clue.text for clue in trace.clues)


def deaf_on_mig(i, z, m, rules):
    after, sends = alg4.on_mig(i, z, m, rules)
    if z != m.subscriber and m.subscriber in i.next_hops(m.subscriber):
        after = replace(after, routing=i.routing)
    return Reaction(after, sends)


def test_a_clue_names_the_news_that_leaves_a_wrong_route():
    deaf = variant("mft-pubsub", replace={alg4.on_mig: deaf_on_mig})
    trace = failure("client-migration", "routing-converged", protocol=deaf)
    (clue,) = (each for each in trace.clues if "keeps the wrong route" in each.text)
    assert str(trace.steps[clue.step - 1]) == "b1 receives news of s1's move (MIG) from b2"


def test_no_clue_blames_the_entry_of_another_subscriber(tmp_path):
    trace = failure(written(tmp_path, TWO_SUBSCRIBERS), "hop-count-exact")
    assert dict(trace.violation.values)["subscriber"] == "s2"
    assert "s1" not in clues_of(trace)


@pytest.mark.parametrize("scenario", ["blinking-link", "gives-up-while-away"])
def test_no_change_of_route_is_blamed_for_a_wrong_filter(scenario):
    trace = failure(scenario, "routing-converged")
    assert "wanted" in dict(trace.violation.values)
    assert "'s route" not in clues_of(trace)


def test_a_route_that_is_corrected_is_wrong_only_until_then():
    trace = failure("client-migration-publish", "delivered")
    number, route = re.search(r"until step (\d+), (\w+'s route to \w+)", clues_of(trace)).groups()
    assert any(str(change).startswith(route) for change in trace.steps[int(number) - 1].changes)


def test_an_event_that_a_later_move_releases_is_not_said_never_to_arrive(tmp_path):
    scenario = written(tmp_path, LATE_REPLAY)
    assert check(scenario, properties=["eventual-delivery"])["eventual-delivery"].trace is None
    assert "Event e1 has not reached subscriber s1." in failure(scenario, "delivered").text()


@pytest.mark.parametrize("bounce", ["atomic", "later"])
@pytest.mark.parametrize("scenario", ["loss-detected", "broker-migration-publish"])
def test_an_event_that_goes_back_is_neither_dropped_nor_lost(scenario, bounce):
    trace = failure(scenario, "delivered", bounce=bounce)
    fates = {m.fate for m in trace.system.presenter.messages(trace) if hasattr(m.payload, "event")}
    assert fates == {"taken", "returned"}
    assert not re.search("is lost|event e. is dropped", str(trace) + clues_of(trace))


def test_a_step_of_the_repair_shows_a_change_of_route_once():
    trace = replay(Path(__file__).parents[3] / "traces/mft-pubsub-r.no-routing-loop.jsonl")
    steps = [[line for line in step_text(step) if "'s route" in line] for step in trace.steps]
    assert any(steps)
    assert all(len(lines) == len({*lines}) for lines in steps)


@pytest.mark.parametrize("flags", [(), ("-v",)])
def test_a_replay_says_its_violation_once(flags, tmp_path):
    failure("client-then-broker", "delivered").save(tmp_path / "trace.jsonl")
    output = roamcheck("replay", tmp_path / "trace.jsonl", *flags).stdout
    assert output.count("delivered is violated:") == 1
