"""`sweep MODEL --brokers --loss`. The expected figures come from reasoning."""

import json
import shutil
from pathlib import Path

import pytest

from roamcheck.app.sweeping import plan_of
from roamcheck.checker.delivery import KINDS
from roamcheck.checker.hunts.networks import system
from roamcheck.checker.questions.asking import question_from
from roamcheck.checker.questions.entries import Entry
from roamcheck.checker.questions.question import PYTHON
from roamcheck.checker.sweeps.jobs import Job
from roamcheck.nodes.errors import UsageError
from roamcheck.pubsub import clocked_delivery, delivery
from support.commands import roamcheck
from support.tables import sample

MODELS = Path(__file__).with_name("pubsub_lossy.py")
SMALLEST = {"brokers": 1, "subscribers": 1, "moves": 0, "events": 4, "loss": 0}
COUNTS = "wanted", "delivered", "duplicates", "reordered", "sent", "lost", "restless", "error"


@pytest.fixture(autouse=True)
def without_dry_run(monkeypatch):
    """The dry run of a model takes twice as long as the rest of a test."""
    monkeypatch.setattr(system, "dry_run_warnings", lambda *_: [])


def plan(model, **options):
    entry = Entry("sweep", PYTHON)
    return plan_of(question_from(entry, [f"{MODELS}:{model}"], SMALLEST | options))


def rows_of(planned, number=0, seeds=1):
    jobs = (Job("", number, payload=None, cost=0, seed=seed) for seed in range(seeds))
    return [{"error": None, **row} for row in planned.execute.run_together(jobs)]


def measure(model, seeds=1, **options):
    return rows_of(plan(model, **options), seeds=seeds)


def total(rows, column):
    return sum(row[column] for row in rows)


@pytest.mark.parametrize(
    ("model", "options", "expected"),
    sample(
        [
            (
                "hidden",
                {"brokers": 3, "subscribers": 2},
                {"delivered": 8, "sent": 16, "warnings": []},
            ),
            ("direct", {"brokers": 2}, {"delivered": 4, "sent": 8}),
            ("act", {}, {"delivered": 4}),
            ("swap", {"events": 2}, {"delivered": 2, "reordered": 1}),
            ("defer", {"events": 2}, {"delivered": 0, "sent": 2, "restless": False}),
            (
                "defer",
                {"events": 2, "params": {"order": ["any"]}},
                {"delivered": 2, "reordered": 0},
            ),
            # Three copies travel together, so the first acknowledgement comes after 20 ms.
            ("retry", {}, {"duplicates": 8, "sent": 24}),
            ("retry", {"params": {"latency": [0.02]}}, {"duplicates": 12, "sent": 32}),
            ("beacon", {}, {"sent": 4 + 4 * 4, "restless": False}),
            ("beacon", {"pause": 0}, {"sent": 4}),
            ("beacon", {"pause": 200, "events": 1}, {"sent": 1 + 800, "restless": False}),
            ("polite", {"moves": 3}, {"sent": 3}),
        ],
        rows=5,
    ),
)
def test_counts_without_loss(model, options, expected):
    (row,) = measure(model, **options)
    assert {name: row[name] for name in ("error", *expected)} == {"error": None, **expected}


@pytest.mark.parametrize("world", ["real", "ideal"])
def test_a_detected_loss_returns_to_its_sender(world):
    lossy = {"brokers": 2, "events": 10, "loss": 0.5, "world": world}
    (row,) = measure("resend", radio="detected", **lossy)
    assert row["lost"] > 0
    assert (row["delivered"], row["sent"]) == (10, 20 + row["lost"])


@pytest.mark.parametrize(("model", "radio"), [("resend", "silent"), ("flood", "detected")])
def test_nothing_else_is_resent(model, radio):
    (row,) = measure(model, radio=radio, events=10, loss=0.5)
    assert row["delivered"] == 10 - row["lost"] < 10


def test_choices_are_fair():
    assert total(measure("choose", seeds=4, events=50), "delivered") == pytest.approx(100, abs=28)


def test_draws_have_their_real_chance():
    rows = measure("draw", seeds=4, events=50)
    assert total(rows, "delivered") == pytest.approx(180, abs=16)
    assert not any(row["warnings"] for row in rows)


@pytest.mark.parametrize("period", [1e-6, 0])
def test_a_very_short_timer_ends_at_the_cap_on_steps(period, monkeypatch):
    monkeypatch.setattr(delivery, "PAUSE_STEPS", 0)
    monkeypatch.setattr(delivery, "PAUSE_STEPS_PER_NODE", 10)
    (row,) = measure("beacon", params={"period": [period]}, events=1)
    assert (row["restless"], row["delivered"]) == (True, 1)


def test_only_the_moves_of_all_models_are_drawn():
    planned = plan("reconnect", brokers=3, moves=4, protocol="mft-pubsub")
    assert planned.asked["kinds"] == ["client-move", "migrate"]
    assert [each["is_model"] for each in planned.asked["configurations"]] == [False, True]
    assert rows_of(planned, 1)[0]["error"] is None
    [note] = planned.asked["left_out"]
    assert note.startswith("link-down, merge ")
    assert "reconnect" in note


@pytest.mark.parametrize("options", [{"moves": 0}, {"moves": 1, "kinds": ["client-move"]}])
def test_moves_that_the_user_leaves_out_get_no_note(options):
    assert plan("flood", protocol="phoenix", **options).asked["left_out"] == []


@pytest.mark.parametrize("kinds", ["client-move,link-down", "client-move,link-down,merge"])
def test_merge_is_left_out_with_a_note_and_a_model_changes_no_other_curve(kinds):
    options = {"brokers": 5, "moves": 6, "loss": 0.2, "radio": "detected", "protocol": "mft-pubsub"}
    beside = plan("printed", kinds=kinds, **options)
    assert beside.asked["kinds"] == ["client-move", "link-down"]
    assert any(label == "merges" for label, _ in beside.asked["model_notes"]) == ("merge" in kinds)
    options = SMALLEST | options | {"kinds": beside.asked["kinds"]}
    alone = rows_of(plan_of(question_from(Entry("sweep", PYTHON), [], options)), seeds=4)
    assert total(alone, "lost") > 0
    for row, other in zip(alone, rows_of(beside, seeds=4), strict=True):
        assert row | {"seconds": 0} == other | {"seconds": 0}


@pytest.mark.parametrize(
    ("model", "options", "label", "words"),
    [
        ("polite", {"moves": 1}, "announced", "is told"),
        ("flood", {"moves": 1, "kinds": ["migrate"]}, "unlisted", "migrate"),
        ("faulty", {}, "replaced", "`subscribers`, `duplicates`, `always`, `capacity`"),
    ],
)
def test_notes(model, options, label, words):
    [(found, text)] = plan(model, **options).asked["model_notes"]
    assert found == label
    assert words in text


@pytest.mark.parametrize(
    ("model", "options", "words"),
    [
        ("synchronous", {"brokers": 2}, "`synchronous`"),
        ("injecting", {}, "`moves`"),
        ("flood", {"params": {"events": [2]}}, "use --events"),
        ("flood", {"pause": -1}, "expected seconds"),
        ("flood", {"client_links": "instant"}, "beside a model"),
    ],
)
def test_refusals(model, options, words):
    with pytest.raises(UsageError, match=words):
        plan(model, **options)


def test_phantom_events_are_not_counted_but_warned_of():
    (row,) = measure("invent")
    assert (row["delivered"], row["warning_subjects"]) == (0, ["no_phantom"])


@pytest.mark.parametrize(("events", "is_far"), [(4, True), (110, False)])
def test_a_limit_is_named_unless_a_run_comes_near_it(events, is_far):
    (row,) = measure("forget", events=events)
    assert ("far_limits" in json.loads(row["gate_facts"])) == is_far


def test_an_exception_has_its_file_and_line():
    (row,) = measure("raises")
    line = MODELS.read_text().splitlines().index("        raise KeyError(event)") + 1
    assert row["exit_code"] == 3
    assert f"pubsub_lossy.py:{line}) raises KeyError" in row["error"]


def test_a_handler_may_not_change_a_global():
    (row,) = measure("impure")
    assert row["exit_code"] == 2
    assert "SEEN" in row["error"]


@pytest.mark.parametrize(("option", "code"), [("--pause=0", 0), ("--seconds=0", 2)])
def test_the_pause_may_be_zero_but_the_time_limit_may_not(option, code, tmp_path):
    options = "--brokers=2", "--loss=0", "--seeds=1", "--master=none", option
    assert roamcheck("sweep", f"{MODELS}:flood", *options, "--out", tmp_path).returncode == code


@pytest.mark.slow
def test_an_edited_model_is_not_resumed(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    mine = Path(shutil.copy(MODELS, "mine.py"))
    words = "sweep mine.py:flood --brokers=2 --loss=0.1 --seeds=2 --master=none --out=d --resume"
    assert [roamcheck(*words.split()).returncode for _ in range(2)] == [0, 0]
    assert roamcheck(*words.split(), "--pause=2").returncode == 2
    mine.write_text(mine.read_text().replace("if n != sender]", "if n not in [sender]]"))
    assert roamcheck(*words.split()).returncode == 2


@pytest.mark.parametrize("radio", ["silent", "detected"])
@pytest.mark.parametrize(
    ("model", "protocol", "seeds"),
    [
        ("repair", "mft-pubsub-r", 2),
        pytest.param("repair", "mft-pubsub-r", 50, marks=pytest.mark.slow),
        pytest.param("printed", "mft-pubsub", 50, marks=pytest.mark.slow),
    ],
)
def test_both_executors_give_the_same_counts(model, protocol, seeds, radio):
    sizes = {"brokers": 8, "subscribers": 4, "moves": 10, "events": 20, "kinds": [*KINDS]}
    planned = plan(model, protocol=protocol, radio=radio, loss=0.2, **sizes)
    papers, models = (rows_of(planned, number, seeds) for number in (0, 1))
    assert total(papers, "lost") > 0
    assert [[row[name] for name in COUNTS] for row in models] == [
        [row[name] for name in COUNTS] for row in papers
    ]


# ---- with a clock --------------------------------------------------------------------------------

# Two brokers are cut off at once, s1 has an instant hand-over, and s2 stays away in the end.
LOG = """time,node,broker,role
0,b2,b1,broker
0,b3,b2,broker
0,b4,b1,broker
0,s1,b3
0,s2,b4
1,s1,OFF
1.01,s2,b2
3,s1,b4
3.05,s1,b1
4,b3,b4,broker
5,b2,OFF,broker
5.5,b4,OFF,broker
6,b2,b3,broker
7,b4,b1,broker
8,s2,OFF
9,s1,b2
"""
TIMED = *COUNTS, "measures", "samples", "move_counts"


@pytest.fixture
def log(tmp_path):
    (tmp_path / "log.csv").write_text(LOG)
    return tmp_path / "log.csv"


def logged_plan(model, log, **options):
    options = {"mobility": [log], "hop": 0.1, "loss": 0, **options}
    return plan_of(question_from(Entry("sweep", PYTHON), [f"{MODELS}:{model}"], options))


@pytest.mark.parametrize(
    ("model", "protocol", "seeds"),
    [
        ("repair", "mft-pubsub-r", 2),
        pytest.param("repair", "mft-pubsub-r", 6, marks=pytest.mark.slow),
        pytest.param("printed", "mft-pubsub", 6, marks=pytest.mark.slow),
    ],
)
@pytest.mark.parametrize(
    ("hop", "radio", "is_logged"),
    [(0.02, "silent", False), (0.4, "detected", False), (0.1, "detected", True)],
)
def test_both_executors_agree_with_a_clock(model, protocol, seeds, hop, radio, is_logged, log):
    options = {"protocol": protocol, "radio": radio, "loss": 0.2, "hop": hop, "events": 20}
    if is_logged:
        planned = logged_plan(f"{model}_with_cuts", log, **options)
    else:
        planned = plan(model, brokers=8, subscribers=4, moves=10, kinds=[*KINDS], **options)
    papers, models = (rows_of(planned, number, seeds) for number in (0, 1))
    assert total(papers, "lost") > 0
    assert any(row["measures"]["hand-overs served (%)"][0] for row in papers)
    assert [[row[name] for name in TIMED] for row in models] == [
        [row[name] for name in TIMED] for row in papers
    ]


@pytest.mark.parametrize(
    ("model", "options", "expected", "delay"),
    [
        ("flood", {}, {"sent": 4}, 0.1),
        ("act", {}, {"sent": 4}, 0.1),
        # The first event waits a second for the second, and then a hop for the link.
        ("swap", {"events": 2}, {"reordered": 1}, (1.2 + 0.1) / 2),
        ("defer", {"events": 2, "params": {"order": ["any"]}}, {"reordered": 0}, (1.2 + 0.2) / 2),
        # The timer of 25 ms fires seven times before the first acknowledgement, after 200 ms.
        ("retry", {"events": 1}, {"duplicates": 2 + 7}, 0.1),
        # Four beacons a second go out for the script's four seconds and the pause.
        ("beacon", {"pause": 3}, {"sent": 4 + 4 * 7}, 0.1),
    ],
)
def test_a_hop_and_timers_take_their_seconds(model, options, expected, delay):
    (row,) = measure(model, hop=0.1, **options)
    assert {name: row[name] for name in expected} == expected
    assert (row["delivered"], row["restless"]) == (row["wanted"], False)
    deliveries, seconds = row["measures"]["delay (s)"]
    assert seconds / deliveries == pytest.approx(delay)


def test_a_direct_message_takes_one_hop():
    rows = measure("direct", seeds=3, hop=0.1, brokers=2)
    assert {delay for row in rows for delay in row["samples"]["delay (s)"]} == {0.1, 0.2}


def test_a_hand_over_is_announced_in_time_for_a_message(log):
    (row,) = measure("polite", hop=0.1, moves=3)
    assert row["sent"] == 3
    # A goodbye has no time to arrive after the stay of 50 ms.
    log.write_text("0,s1,b1\n2,s1,b2\n2.05,s1,b1\n2.5,s1,b2\n")
    (row,) = rows_of(logged_plan("polite", log))
    assert (row["error"], row["sent"]) == (None, 2)


def test_a_timer_that_floods_its_link_ends_restless(monkeypatch):
    monkeypatch.setattr(clocked_delivery, "MAX_BACKLOG", 20)
    (row,) = measure("beacon", hop=0.1, params={"period": [0.001]}, pause=0)
    assert (row["restless"], row["delivered"]) == (True, 4)
    assert row["sent"] < 100


def test_periodic_timers_run_throughout_a_long_log(log, monkeypatch):
    monkeypatch.setattr("roamcheck.checker.clock.FREE_STEPS", 100)
    log.write_text("0,s1,b1\n200,s1,b1\n")
    (row,) = rows_of(logged_plan("beacon", log, events=4, pause=0))
    assert (row["restless"], row["sent"]) == (False, 4 + 4 * 200)


def test_a_log_with_a_move_that_the_model_lacks_is_refused(log):
    with pytest.raises(UsageError, match="link-down, which the model's `kinds` lacks"):
        logged_plan("reconnect", log)
