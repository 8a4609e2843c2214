"""A sweep stores the facts of a heading, so that its report need not parse the lines."""

import pickle
from copy import deepcopy

import pytest

from roamcheck import Network, Node
from roamcheck.checker.hunts.networks.system import load_network_hunt
from roamcheck.checker.papers.families.hunt import make_hunt
from roamcheck.checker.stored.sweeps.manifests import parsed_facts
from roamcheck.checker.support.facts import Fact, listing, merged
from roamcheck.checker.sweeps.plans.assumptions import fact_pairs
from roamcheck.checker.sweeps.report.summaries.kinds import HuntSummary
from roamcheck.checker.sweeps.report.wording.limits import stored_facts


class Quiet(Node):
    pass


def nodes(graph):
    return Network({name: Quiet() for name in graph}, links=graph, losses=1)


def rows(*records):
    facts = merged([(f"c{k}", stored_facts(record)) for k, record in enumerate(records)])
    return [(fact.label, fact.text) for fact in facts]


@pytest.mark.parametrize(
    "heading",
    [
        lambda: make_hunt(brokers=range(2, 5)).describe(),
        lambda: load_network_hunt(nodes, nodes="2-3").heading()[1:],
    ],
    ids=["papers", "network"],
)
def test_an_old_sweep_has_the_rows_of_a_new_one(heading):
    # No release that stored only text had the line about the test of delivery.
    lines = [line for line in heading() if not line.startswith("then ")]
    parsed = [*parsed_facts(map(str, lines), default="bounds")]
    assert rows({"facts": fact_pairs(lines)}) == rows({"facts": parsed}) != []


def test_punctuation_within_a_phrase_does_not_split_it():
    records = [{"facts": fact_pairs([listing("assumes", "x", f"y; {z}")])} for z in "ab"]
    assert rows(*records) == [("assumes", "x"), ("assumes", "c0: y; a"), ("assumes", "c1: y; b")]


def test_a_line_that_begins_like_a_continuation_keeps_its_label():
    pairs = fact_pairs([Fact("moves", "publish"), "but: a note"])
    assert pairs == [["moves", "publish"], ["bounds", "but: a note"]]


def test_a_summary_is_a_dictionary_whose_keys_are_attributes():
    summary = HuntSummary(hunts=[{"seeds": 1}])
    for each in (summary, deepcopy(summary), pickle.loads(pickle.dumps(summary))):
        assert each == {"hunts": each.hunts} == summary
        assert not hasattr(each, "table")
