"""Pairs make the same moves, and the intervals of their costs are sound."""

from collections import Counter
from dataclasses import replace
from random import Random
from unittest.mock import patch

import pytest

from roamcheck.checker.papers.families.steps import InPlace
from roamcheck.checker.papers.families.system import load_hunt
from roamcheck.checker.papers.hunts import cost_wording
from roamcheck.checker.papers.hunts.costs import estimate, student_t, summarize_costs
from roamcheck.checker.papers.hunts.pairs import Pair, Pairing
from roamcheck.simulator.radio.frames import message_size
from roamcheck.spec.messages import Frame, kind

DESIGNS = """
from dataclasses import dataclass

from roamcheck import variant
from roamcheck.spec.messages import BmigOnce
from roamcheck.spec.repaired import mftr_alg4_links
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send


@dataclass(frozen=True)
class Back:
    first: int
    second: int


def on_bmig(i, z, m, rules):
    i, sends = mftr_alg4_links.on_bmig(i, z, m, rules)
    return Reaction(i, (*sends, Send(z, Back(1, 2))))


def ignore(i, z, m, rules):
    return Reaction(i)


protocol = variant("mft-pubsub-r", handlers={BmigOnce: on_bmig, Back: ignore})
same = variant("mft-pubsub-r", handlers={Back: ignore})
deaf = variant("mft-pubsub-r", handlers={BmigOnce: ignore})
"""


@pytest.fixture
def designs(tmp_path):
    (tmp_path / "designs.py").write_text(DESIGNS)
    return tmp_path / "designs.py"


def costs_of(protocol, pairs, **options):
    system = load_hunt(brokers="2-6", protocol=str(protocol), **options)
    pairing = Pairing(replace(system.hunt, limits_moves=True), message_size)
    with pairing.variant.guarded():
        return summarize_costs([*map(pairing.pair, range(pairs))])


@pytest.mark.parametrize(
    ("freedom", "t"), [(1, 12.706), (2, 4.303), (5, 2.571), (30, 2.042), (10**6, 1.962)]
)
def test_student_t_agrees_with_the_tables(freedom, t):
    assert student_t(freedom) == pytest.approx(t, abs=1e-3)


@pytest.mark.parametrize("count", [3, 8, 40])
def test_intervals_cover_the_true_change_of_skewed_traffic(count):
    rng = Random(count)
    covered = 0
    for _ in range(300):
        bases = [int(200 * rng.lognormvariate(0, 1)) + 1 for _ in range(count)]
        found = estimate([(base, round(base * rng.gauss(1.2, 0.1))) for base in bases])
        covered += abs(found["change"] - 0.2) <= found["change_margin"]
    assert 270 <= covered < 300


def test_a_kind_that_one_pair_sends_has_no_interval():
    found = estimate([(2, 3), (0, 0), (0, 0)])
    assert cost_wording.change_text(found) == "+50.0% ± ?"


def test_a_tiny_change_does_not_read_as_none():
    found = estimate([(10_000, 10_001), (10_000, 10_001)])
    assert cost_wording.change_text(found) == "+0.01% ± 0.00%"


def test_dropped_pairs_are_counted_by_size_and_reason():
    sent = {"PUB": (1, 100)}
    costs = summarize_costs([Pair(0, 2, None, sent, sent), Pair(1, 9, "base_fails", {}, {})])
    small, large = costs["sizes"]
    assert (small["pairs"], large["pairs"], large["messages"]) == (1, 0, None)
    assert costs["dropped"] == large["dropped"] == {"base_fails": 1}
    assert "1 of 2 pairs dropped out: the base fails first" in cost_wording.dropout_sentence(costs)


@pytest.mark.parametrize("acknowledged", ["off", "on"])
def test_without_failing_links_every_counted_message_is_delivered(designs, acknowledged):
    settings = {"protocol": str(designs), "reading": {"acknowledged-links": acknowledged}}
    system = load_hunt(brokers="2-5", kinds=["subscribe"], **settings)
    pairing = Pairing(system.hunt, message_size)
    delivered = Counter()
    dequeue = InPlace.dequeue

    def counting(execution, name):
        message = dequeue(execution, name)
        delivered[kind(message.message if isinstance(message, Frame) else message)] += 1
        return message

    counted = Counter()
    with patch.object(InPlace, "dequeue", counting), pairing.variant.guarded():
        for pair in map(pairing.pair, range(4)):
            for traffic in (pair.base, pair.variant):
                counted.update({name: count for name, (count, _) in traffic.items()})
    assert counted == delivered
    assert counted["PUB"] > 0
    assert ("ACK" in counted) == (acknowledged == "on")


def test_an_added_answer_changes_no_other_kind(designs):
    costs = costs_of(designs, 12)
    assert (costs["pairs"], costs["dropped"]) == (12, {})
    kinds = {row["kind"]: row for row in costs["kinds"]}
    back = kinds.pop("BACK")
    assert back["messages"]["variant"] == kinds["BMIG"]["messages"]["base"] > 0
    # Two fields of its own, two of the link layer, and the headers.
    assert back["bytes"]["variant"] == pytest.approx(back["messages"]["variant"] * (4 * 2 + 30))
    assert not any(row["bytes"]["differing_pairs"] for row in kinds.values())
    assert sum(band["pairs"] for band in costs["sizes"]) == 12


def test_the_same_behaviour_costs_exactly_the_same(designs):
    text = cost_wording.cost_sentence(costs_of(f"{designs}:same", 6), "same", "its base")
    assert "sends exactly as many messages and bytes" in " ".join(text.split())


def test_a_variant_is_not_praised_for_what_it_fails_to_send(designs):
    costs = costs_of(f"{designs}:deaf", 12)
    assert costs["pairs"] + costs["dropped"]["variant_fails"] == 12


def test_a_limit_on_steps_leaves_no_pair(designs):
    assert not costs_of(designs, 2, max_steps=1)["pairs"]
