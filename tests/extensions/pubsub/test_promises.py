"""A model is judged by what it promises, shows its worst failure, and says if races are off."""

import pickle
import shlex

import pytest

from roamcheck import check, hunt, pubsub
from roamcheck.nodes.errors import ModelError
from roamcheck.pubsub.promises import UNPROMISED
from support.commands import roamcheck
from support.endings import suggested

MODELS = """
from roamcheck import pubsub

class Twice(pubsub.Broker):
    def on_publish(self, event):
        self.broadcast(self.clients, event)
        self.broadcast(self.clients, event)

class Plain(pubsub.Subscriber):
    def on_message(self, event):
        self.deliver(event)

class FirstOnly(pubsub.Subscriber):
    def on_message(self, event):
        if event.startswith("e1"):
            self.deliver(event)

SMALL = {"brokers": 1, "topics": "a", "moves": 1, "events": 1}
STILL = SMALL | {"moves": 0, "events": 2}
modest = pubsub.model(Twice, Plain, promises=[], **SMALL)
serial = pubsub.model(Twice, Plain, promises=[], overlap=1, **SMALL)
mute = pubsub.model(pubsub.Broker, Plain, promises=[], **SMALL)
boastful = pubsub.model(Twice, FirstOnly, **STILL)
lossy = pubsub.model(Twice, FirstOnly, promises=["no_loss"], **STILL)

def wrapped():
    return modest()
"""


@pytest.fixture(autouse=True)
def models(tmp_path, monkeypatch):
    (tmp_path / "m.py").write_text(MODELS)
    monkeypatch.chdir(tmp_path)


def printed(command, code):
    result = roamcheck(*shlex.split(command))
    assert result.returncode == code, result.stdout + result.stderr
    return result.stdout


def test_what_is_not_promised_is_listed_and_checked_on_request():
    result = check("m.py:modest")
    assert result.passes_strict
    assert "not promised: no_loss, no_duplicate, in_order" in result.heading()
    check("m.py:modest", properties=["no_loss"]).assert_violated("no_loss")
    assert pickle.loads(pickle.dumps(UNPROMISED)) == UNPROMISED


def test_to_promise_nothing_does_not_excuse_silence():
    check("m.py:mute").assert_violated("service_resumes")


def test_an_unpromised_failure_does_not_end_a_run():
    failed = hunt("m.py:lossy", nodes=1, examples=4, first=True, workers=1).failing_runs
    assert "no_loss" in failed
    assert "no_duplicate" not in failed


@pytest.mark.parametrize("promises", [["no_los"], ["no_phantom"], None, [[]], {"no_loss": False}])
def test_unknown_promises_are_refused(promises):
    with pytest.raises(ModelError, match="promises must list"):
        pubsub.model(pubsub.Broker, pubsub.Subscriber, promises=promises)


def test_the_worst_failure_comes_first():
    assert "service_resumes: a shortest" in printed("check m.py:boastful", 1)
    with pytest.raises(AssertionError, match=r"^service_resumes"):
        check("m.py:boastful").assert_holds()


@pytest.mark.parametrize("options", ["", "--nodes 1"])
def test_a_pass_names_the_check_with_races(options):
    text = printed(f"check m.py:modest {options}", 0)
    assert "no move overlaps a first attachment" in " ".join(text.split())
    command = " ".join(suggested(text)["to check with races on"][1:])
    assert {"overlap=2", "kinds=client-move+join"} <= {*command.split()}
    assert "races on" not in printed(command, 0)


@pytest.mark.parametrize("target", ["serial", "wrapped", "modest --set overlap=1"])
def test_a_fixed_overlap_gets_no_note(target):
    assert "races on" not in printed(f"check m.py:{target}", 0)


@pytest.mark.parametrize(
    "options", ["", pytest.param("--nodes 1 --seeds 3", marks=pytest.mark.slow)]
)
def test_a_comparison_shows_what_is_not_promised(options):
    options += " --set kinds=join"  # without hand-overs, whose costs take long to measure
    text = printed(f"sweep m.py:modest m.py:lossy {options} --master none --out t.d", 1)
    rows = [" ".join(line.split()) for line in text.splitlines()]
    assert any(row.startswith("modest duplicated") for row in rows), text
    assert any(row.startswith("lossy lost") for row in rows), text
