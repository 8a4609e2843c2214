"""A hunt reaches the bugs that need much time or a steady drift, or says that it has not."""

import time

import pytest

import roamcheck
from roamcheck import IN_RANGE, Inject, Network, Node
from roamcheck.checker.hunts.networks import pauses
from roamcheck.checker.hunts.networks.runs import Shortfall
from roamcheck.checker.hunts.networks.scheduler import limits

DAY = 86_400


def hunt(model, examples, nodes=2, steps=None, **params):
    options = {"examples": examples, "steps": steps, "strategy": "swarm", "first": True}
    return roamcheck.hunt(model, nodes=nodes, params=params, **options)


class Ticker(Node):
    def __init__(self, period):
        self.period = period
        self.lead = 0

    def timers(self):
        return {"tick": self.period}

    def timeout(self, name):
        self.lead += 1
        self.send(IN_RANGE, "tick")

    def receive(self, sender, message):
        self.lead -= 1


@pytest.mark.parametrize(("period", "lead"), [((0.99, 1.01), 1), ((0.9, 1.1), 6)])
def test_the_error_of_a_clock_adds_up(period, lead):
    def keeps_pace(ticker: Ticker):
        return ticker.lead <= lead

    def tickers(graph):
        return Network({n: Ticker(period) for n in graph}, graph, latency=0.01, always=[keeps_pace])

    assert hunt(tickers, 400)[keeps_pace].failed


class Agent(Node):
    def __init__(self, life, tick):
        self.life, self.tick = life, tick
        self.bound = time.monotonic()
        self.was_stale = False

    def timers(self):
        return {"tick": self.tick} if self.tick else {}

    def timeout(self, name):
        pass

    def is_stale(self):
        return time.monotonic() - self.bound > self.life

    def receive(self, sender, message):
        self.was_stale = self.is_stale()


def uses_no_stale_binding(agent: Agent):
    return not agent.was_stale


def has_no_stale_binding(agent: Agent):
    return not agent.is_stale()


def agents(graph, life, tick=0, limit=None, prop=uses_no_stale_binding):
    nodes = {name: Agent(life, tick) for name in graph}
    moves = [Inject("n00", "packet")]
    stated = {"time_limit": limit} if limit else {}
    return Network(nodes, graph, may=moves, at_most=1, latency=1, always=[prop], **stated)


@pytest.mark.parametrize("prop", [uses_no_stale_binding, has_no_stale_binding])
def test_an_idle_network_waits_for_days_unless_its_model_sets_a_limit(prop):
    assert hunt(agents, 100, life=7 * DAY, prop=prop)[prop].failed
    assert hunt(agents, 20, life=7 * DAY, limit=100, prop=prop).ok


def test_the_first_run_waits_for_a_stated_limit():
    result = hunt(agents, 1, life=DAY, tick=1, limit=3_000)
    assert result.outcome_json()["exercised"]["longest_pause_seconds"] >= 3_000
    assert result.ok


def test_a_limit_that_no_run_can_reach_fails_a_hunt():
    result = hunt(agents, 2, steps=300, life=DAY, tick=1, limit=200)
    assert {*result.warnings} == {Shortfall.EXPIRY, Shortfall.END}
    assert not result.ok
    assert hunt(agents, 2, steps=1_600, life=DAY, tick=1, limit=200).ok


def test_the_default_steps_are_raised_for_a_limit_that_is_nearly_in_reach(monkeypatch):
    monkeypatch.setattr(limits, "MAX_TIMED_STEPS", 200)
    monkeypatch.setattr(limits, "MAX_STEPS_PER_NODE", 1)
    monkeypatch.setattr(pauses, "STEPS_PER_NODE", 1)
    assert hunt(agents, 4, life=DAY, tick=1, limit=250).ok
    assert Shortfall.END in hunt(agents, 4, life=DAY, tick=1, limit=5_000).warnings


def test_a_stated_limit_counts_even_if_it_equals_the_default():
    assert Shortfall.EXPIRY in hunt(agents, 2, steps=100, life=DAY, tick=1, limit=60).warnings
    assert Shortfall.EXPIRY not in hunt(agents, 2, steps=100, life=DAY, tick=1).warnings


class Head(Node):
    """n01 leads beside n00 between two timeouts, and no other step happens meanwhile."""

    def start(self):
        self.leads = self.name == "n00"
        if self.name == "n01":
            self.set_timer("begin", 60)

    def timeout(self, name):
        self.leads = name == "begin"
        if self.leads:
            self.set_timer("end", 30)


def one_head(a: Head, b: Head):
    return not (a.leads and b.leads)


@pytest.mark.parametrize(
    "options",
    [
        {"always": [one_head]},
        {"always": [one_head], "latency": 1},
        {"always": [one_head], "latency": 100},
        {"eventually_always": [one_head], "latency": 1, "converges_within": 70},
    ],
    ids=["untimed", "timed", "slow links", "deadline"],
)
def test_every_large_run_sees_a_lasting_violation(options):
    def heads(graph):
        return Network({name: Head() for name in graph}, graph, **options)

    result = roamcheck.hunt(heads, nodes=12, examples=8, strategy="swarm")
    assert result.outcome_json()["failing_runs"] == {"one_head": 8}


class Table(Node):
    """Gets more rows in one flood than an ordinary pause has steps."""

    def start(self):
        self.rows = 0
        self.rows_when_asked = None
        for row in range(400):
            self.send(IN_RANGE, row)

    def receive(self, sender, message):
        if message == "ask":
            self.rows_when_asked = self.rows
        else:
            self.rows += 1


def is_asked_when_full(table: Table):
    return table.rows_when_asked == 400


def tables(graph):
    nodes = {name: Table() for name in graph}
    moves = [Inject("n00", "ask")]
    return Network(nodes, graph, may=moves, at_most=1, latency=1, sometimes=[is_asked_when_full])


def test_the_first_run_lets_a_flood_end_before_its_move_or_says_that_it_cannot():
    assert hunt(tables, 1).reached_goals == ("is_asked_when_full",)
    assert Shortfall.FLOOD in hunt(tables, 1, steps=900).warnings
