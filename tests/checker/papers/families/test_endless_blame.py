"""A run that never comes to rest is the variant's own only if its base would come to rest."""

from pathlib import Path

import pytest

from roamcheck import hunt
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts.hunter import Hunter
from roamcheck.checker.papers.hunts.scenario_hunter import ScenarioHunter

LARGE = {"brokers": "2-32", "regressions": True}

VARIANTS = """
from dataclasses import dataclass

from roamcheck import variant
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.algorithms import alg6_bmig as alg6
from roamcheck.spec.rules import Reaction, broadcast


@dataclass(frozen=True)
class Chatter:
    hops: int


def chatting(handler):
    def handle(i, z, m, rules):
        i, sends = handler(i, z, m, rules)
        return Reaction(i, (*broadcast(i, None, Chatter(2)), *sends))

    return handle


def fade(i, z, m, rules):
    return Reaction(i, tuple(broadcast(i, z, Chatter(m.hops - 1))) if m.hops else ())


def echo(i, z, m, rules):
    return Reaction(i, tuple(broadcast(i, None, m)))


changes = {handler: chatting(handler) for handler in (alg4.on_mig, alg6.on_bmig)}
harmless = variant("mft-pubsub", replace=changes, handlers={Chatter: fade})
endless = variant("mft-pubsub", replace=changes, handlers={Chatter: echo})
"""


@pytest.fixture(autouse=True)
def beside_variants(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("mine.py").write_text(VARIANTS)


def test_extra_messages_that_put_off_a_cycle_of_the_base_are_not_blamed():
    hunter = ScenarioHunter(Hunter(load_hunt(protocol="mine.py:harmless", **LARGE).hunt))
    with hunter.guarded():
        run = hunter.run(43)
    assert not run.failures
    assert "eventual-quiescence" in [each.property for each in run.inherited]


def test_a_cycle_of_the_variant_is_blamed():
    options = {"brokers": 2, "properties": "eventual-quiescence", "examples": 5, "first": True}
    [finding] = hunt(protocol="mine.py:endless", regressions=True, **options).findings
    assert (finding.blame, finding.outcome.failed) == ("own", True)
