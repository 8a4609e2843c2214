"""A bug that needs two subscribers and an unsubscription is found by hunts, and by the advice."""

import pytest

from roamcheck import check, hunt
from roamcheck.checker.hunts.networks.graph_hunter import GraphHunter
from roamcheck.checker.hunts.networks.system import load_network_hunt
from support.commands import roamcheck
from support.endings import suggested

MODELS = """
from roamcheck import pubsub

class Broker(pubsub.Broker):
    def start(self):
        self.sessions = {}

    def on_message(self, client, filters):
        dropped = {*self.sessions.get(client, ())} - {*filters}
        self.sessions[client] = filters
        for other, held in self.sessions.items():  # the bug: the others lose that filter too
            self.sessions[other] = tuple(topic for topic in held if topic not in dropped)

    def on_publish(self, event):
        for client, filters in self.sessions.items():
            if pubsub.matches(event, filters):
                self.send(client, event)

class Subscriber(pubsub.Subscriber):
    def on_attach(self):
        self.on_filters()

    def on_filters(self):
        if self.broker:
            self.send(self.broker, self.filters)

    def on_message(self, event):
        if pubsub.matches(event, self.filters):
            self.deliver(event)

shared = pubsub.model(Broker, Subscriber, brokers=1, kinds="unsubscribe")

def wrapped():
    return shared()
"""
UNTESTED = "there was only one subscriber"


@pytest.fixture(autouse=True)
def models(tmp_path, monkeypatch):
    (tmp_path / "m.py").write_text(MODELS)
    monkeypatch.chdir(tmp_path)


def printed(*words, exit_code=0):
    done = roamcheck(*words)
    assert done.returncode == exit_code, done.stdout
    return done.stdout


@pytest.mark.parametrize("options", [(), ("--nodes", "1")])
def test_a_pass_suggests_the_check_that_finds_the_bug(options):
    text = printed("check", "m.py:shared", *options)
    assert UNTESTED in text
    failure = printed(*suggested(text)["to check two subscribers"][1:], exit_code=1)
    assert "no_loss is violated" in failure


@pytest.mark.parametrize("words", [["m.py:wrapped"], ["m.py:shared", "--set", "subscribers=1"]])
def test_a_fixed_number_of_subscribers_gets_no_command(words):
    text = printed("check", *words)
    assert UNTESTED in text
    assert "to check two subscribers" not in suggested(text)


def test_python_says_it_too_but_only_of_one_subscriber():
    assert UNTESTED in str(check("m.py:shared"))
    assert UNTESTED not in str(check("m.py:shared", params={"subscribers": 2, "moves": 0}))
    assert UNTESTED not in str(hunt("m.py:shared", nodes=1, params={"moves": 0}, examples=8))


def test_a_hunt_draws_each_unstated_bound_independently():
    def drawn(**params):
        hunter = GraphHunter(load_network_hunt("m.py:shared", nodes=1, params=params))
        return [*filter(None, map(hunter.drawn_bounds, range(8000)))]

    combinations = {(b["subscribers"], b["moves"], b["events"]) for b in drawn()}
    assert len(combinations) == 2 * 7 * 11
    assert {name for bounds in drawn(moves=2) for name in bounds} == {"subscribers", "events"}
