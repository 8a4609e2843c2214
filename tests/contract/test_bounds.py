"""No setting cuts executions in silence. A new keyword fails here until it is classified.

* A *bound* stops the search short of executions that the model has. It never gives a plain `holds`.
* An *assumption*, such as a budget of faults, says which executions the model has. A pass lists it.
* Any other keyword describes the protocol, its moves or its properties, and cuts nothing.
"""

import asyncio
import time
from dataclasses import fields
from inspect import signature

import pytest

from roamcheck import ALL, Inject, Network, Node, Program, check, load, pubsub
from roamcheck.model.papers.scenario.data import Assumptions, Free, Heartbeats, Scenario
from roamcheck.programs.runtime.settings import RULES


class Talker(Node):
    heard = 0

    def receive(self, sender, message):
        self.heard = min(3, self.heard + 1)
        if message == "go":
            self.send("b", "one")
            self.send("b", "two")

    def timeout(self, name):
        pass

    def link_down(self, peer):
        self.open(peer)


class Reader(Node):
    heard = 0

    def start(self):
        self.began = time.monotonic()
        self.set_timer("look", 1)

    def timeout(self, name):
        self.heard = int(time.monotonic() - self.began > 1)
        self.set_timer("look", 1)


class Sleeper(Program):
    heard = 0

    def __init__(self, **settings):
        vars(self).update(settings)

    async def main(self):
        await asyncio.sleep(60)


def anything(a):
    return a.heard >= 0


def talk(**keywords):
    nodes = {"a": Talker(), "b": Talker()}
    return Network(
        **{"nodes": nodes, "may": [Inject("a", "go")], "at_most": 1, "always": [anything]}
        | keywords
    )


def sleep(**settings):
    return Network({"a": Sleeper(**settings)}, always=[anything])


BOUNDS = {
    "capacity": lambda: talk(capacity=1),
    "constraint": lambda: talk(constraint=lambda b: b.heard < 2),
    "concurrent_moves": lambda: talk(concurrent_moves=1, at_most=2),
    "time_limit": lambda: Network({"a": Reader()}, latency=1, time_limit=2, always=[anything]),
    "clock_limit": lambda: sleep(clock_limit=30),
    "dormant_timers": lambda: sleep(dormant_timers=["main"]),
    "horizon": lambda: sleep(horizon=30),
}
TCP = {"transport": "tcp", "disconnects": 1}
# For each assumption: a value, and the other keywords with which that value matters.
NETWORK_ASSUMPTIONS = {
    "at_most": (2, {}),
    "order": ("any", {}),
    "losses": (1, {}),
    "duplicates": (1, {}),
    "crashes": (1, {}),
    "partitions": (1, {}),
    "disconnects": (1, {}),
    "early_timeouts": (1, {}),
    "return_lost": (True, {"losses": 1}),
    "synchronous": ([("a", "b")], {}),
    "world": ("ideal", {}),
    "transport": ("tcp", {"disconnects": 1}),
    "connections": (2, TCP),
    "late_accepts": (True, TCP),
    "atomic_handlers": (False, {"crashes": 1}),
    "latency": (1, {}),
    "strongly_fair": (["deliver"], {"eventually_always": [anything]}),
}
PROGRAM_ASSUMPTIONS = {
    "overlaps": 0,
    "patient": True,
    "tick": 30,
    "exits_with_main": True,
    "tcp_segment": ALL,
    "tcp_window": ALL,
}
PUBSUB_ASSUMPTIONS = {
    "subscribers": 2,
    "kinds": "migrate",
    "moves": 3,
    "overlap": 2,
    "events": 3,
    "radio_losses": 1,
    "promises": ["no_loss"],
}
PROPERTIES = """always when_quiescent eventually_always terminates sometimes leads_to every_step
    converges_within"""


def names_of(record):
    return {each.name for each in fields(record)}


def pubsub_keywords():
    function = pubsub.bundled("phoenix")
    return {*signature(pubsub.model).parameters, *signature(function).parameters} - {"keywords"}


@pytest.mark.parametrize(
    ("keywords", "limiting", "others"),
    [
        (
            lambda: names_of(Network) | RULES.keys(),
            [*BOUNDS, *NETWORK_ASSUMPTIONS, *PROGRAM_ASSUMPTIONS],
            f"""nodes links moves may on_rest background environment settles {PROPERTIES}
            symmetric describe harmless sealed hosts expected_exceptions""",
        ),
        (
            pubsub_keywords,
            PUBSUB_ASSUMPTIONS,
            "broker subscriber direct periodic graph brokers topics filters",
        ),
        (
            lambda: names_of(Scenario),
            ["free", "assume", "overlay"],
            """name title source protocol accept brokers leaders links filters subscribers
            publishers events settled moves readings expect is_drawn""",
        ),
        (
            lambda: names_of(Free) | names_of(Assumptions) | names_of(Heartbeats),
            [
                *("periods", "misses", "lost", "late", "losses", "repeats", "radio", "lossy"),
                *("in_flight", "bounce", "client_links", "notice", "world"),
            ],
            """publish client_moves broker_moves link_failures link_changes merges crashes
            volatile_crashes subscribe unsubscribe join""",
        ),
    ],
    ids=["networks", "pubsub", "scenarios", "tables of scenarios"],
)
def test_every_keyword_is_classified(keywords, limiting, others):
    assert keywords() == {*limiting, *others.split()}


@pytest.mark.parametrize("keyword", BOUNDS)
def test_a_bound_is_named_by_the_verdict(keyword):
    verdict = check(BOUNDS[keyword](), strict=False)[anything]
    assert verdict.cells()[0] == "holds (bounded)"
    assert keyword in verdict.bounds


def test_a_limit_on_the_periods_of_a_scenario_decides_nothing():
    result = check("blinking-link", periods=1)
    assert "holds-within" in {result[name].status for name in result}
    assert "holds" not in {result[name].status for name in result}


def stated(network):
    return load(network).fault_model_lines()


@pytest.mark.parametrize("keyword", NETWORK_ASSUMPTIONS)
def test_an_assumption_of_a_network_is_stated(keyword):
    value, others = NETWORK_ASSUMPTIONS[keyword]
    assert stated(talk(**others, **{keyword: value})) != stated(talk(**others))


@pytest.mark.parametrize(("keyword", "value"), PROGRAM_ASSUMPTIONS.items())
def test_an_assumption_of_a_program_is_stated(keyword, value):
    assert keyword in str(check(sleep(**{keyword: value})))


@pytest.mark.parametrize(("keyword", "value"), PUBSUB_ASSUMPTIONS.items())
def test_an_assumption_of_a_pubsub_model_is_stated(keyword, value):
    usual = pubsub.bundled("phoenix")
    assert stated(pubsub.bundled("phoenix", **{keyword: value})()) != stated(usual())
