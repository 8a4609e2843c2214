"""A hunt says what it has exercised, and warns where a check does."""

from collections import defaultdict
from dataclasses import dataclass

import pytest

import roamcheck as api
from roamcheck import IN_RANGE, Crash, LinkDown, LinkUp, Network, Node, Restart, Walk
from support.commands import roamcheck as command

PAIR = {"n00": ["n01"], "n01": ["n00"]}


class Peer(Node):
    def __init__(self, log=None):
        self.log = [] if log is None else log
        self.table = defaultdict(int)
        self.heard = 0

    def start(self):
        self.send(IN_RANGE, "hello")

    def receive(self, sender, message):
        self.log.append(message)
        self.heard += 1


class Chatty(Peer):
    def receive(self, sender, message):
        self.heard += 1
        if self.heard < 40:
            self.send(sender, message)


class Dialler(Peer):
    def start(self):
        self.open("n00")

    def link_up(self, other):
        self.heard += 1


@dataclass(frozen=True)
class Mote:
    heard: int = 0

    def start(self):
        return self, [(IN_RANGE, "hello")]

    def receive(self, sender, message):
        return Mote(1)


def sane(peer: Peer):
    return peer.heard >= peer.table["missing"]


def writes(peer: Peer):
    peer.log.append("seen")
    return True


def writes_late(peer: Peer):
    if peer.heard == 40:
        peer.log.append("seen")
    return True


def dropped(peer: Peer):
    peer.heard < 0  # noqa: B015
    return True


def refuses(n00):
    return "not now"


def model(graph, case="parked"):
    peers = {name: Peer() for name in graph}
    motes = {name: Mote() for name in graph}
    log = []
    keywords = {
        "parked": {"nodes": peers | {"phone": Peer()}, "may": [Walk("phone", "n00", "n01")]},
        "refusing": {"may": [refuses]},
        "no budget": {"may": [LinkDown], "at_most": 0},
        "dialler": {"nodes": peers | {"phone": Dialler()}},
        "captured": {"nodes": motes, "always": [lambda net: not motes["n00"].heard]},
        "stale": {"nodes": motes, "always": [lambda n01: n01.heard >= motes["n00"].heard]},
        "shared": {"nodes": {name: Peer(log) for name in graph}},
        "writes": {"always": [writes]},
        "late": {"nodes": {name: Chatty() for name in graph}, "always": [writes_late]},
        "dropped": {"always": [dropped]},
        "cut": {"constraint": lambda net: not any(v.heard for v in net.nodes.values())},
        "right": {"may": [LinkDown, LinkUp, Crash, Restart], "losses": 1, "transport": "link"},
    }[case]
    return Network(**{"nodes": peers, "links": graph, "always": [sane], "at_most": 2} | keywords)


def hunt(case, **options):
    return api.hunt(model, params={"case": case}, **{"nodes": 2, "examples": 20} | options)


@pytest.mark.parametrize(
    ("case", "phrase"),
    [
        ("parked", "never happens"),
        ("refusing", "never happens"),
        ("no budget", "never happen"),
        ("dialler", "link_up was never called"),
        ("captured", "reads nothing of the state"),
        ("stale", "as it was passed to Network"),
        ("shared", "other nodes received too"),
        ("writes", "changes its argument"),
        ("late", "changes its argument"),
        ("dropped", "may hold by mistake"),
        ("cut", "cut off by"),
    ],
)
def test_a_hunt_warns_once_where_a_check_does(case, phrase):
    assert any(phrase in text for text in api.check(model(PAIR, case)).warnings)
    (warning,) = (text for text in hunt(case).warnings if phrase in text)
    assert warning.is_doubt


@pytest.mark.parametrize("examples", [1, 15, 40])
def test_a_right_model_gets_no_warning_however_short_the_hunt(examples):
    assert not hunt("right", examples=examples).warnings


def test_a_pass_says_what_it_has_exercised():
    result = hunt("right")
    counts = result.outcome_json()["exercised"]
    assert counts["moves"]["Crash"]
    assert counts["handlers"].keys() == {"Peer.start", "Peer.restart", "Peer.receive"}
    assert f"exercised: {sum(counts['moves'].values())} moves (Crash" in "".join(result.footer())
    assert hunt("right", workers=2).exercised == result.exercised


def test_a_sweep_and_its_report_warn_too(tmp_path):
    out = str(tmp_path / "out")
    target = f"{__file__}:model"
    swept = command("sweep", target, "--nodes=2", "--seeds=20", "--master=none", "--out", out)
    for output in swept, command("report", out):
        assert "Walk of phone never happens" in " ".join((output.stdout + output.stderr).split())


def test_a_pass_compares_the_faults_of_one_run_with_their_budgets():
    class Caller(Node):
        def start(self):
            if self.name == "n00":
                self.send("n01", "hello")

        def receive(self, sender, message):
            pass

    def callers(graph):
        return Network({name: Caller() for name in graph}, graph, losses=2, partitions=2)

    result = api.hunt(callers, nodes=2, examples=60, strategy="swarm")
    assert "losses: up to 1 of 2, partitions: up to 2 of 2" in result.exercised.line()
    assert result.outcome_json()["exercised"]["most_faults"] == {"losses": 1, "partitions": 2}
