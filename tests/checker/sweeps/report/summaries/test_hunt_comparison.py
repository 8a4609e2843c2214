"""A hunt's report compares a variant with its base: failures, causes, costs and pictures."""

from dataclasses import replace

import pytest

from roamcheck.app.pages.sweeps.topology import panel, place
from roamcheck.app.pages.view import Topology
from roamcheck.checker.sweeps.plans.hunts.bases import SETTINGS, base_number
from roamcheck.checker.sweeps.report.summaries.rates import compare_failures, trend
from roamcheck.checker.sweeps.report.wording.hunt_overview import cause_groups, verdict_sentences
from support.commands import roamcheck
from support.reports import report_json

VARIANT = """
from roamcheck import variant
from roamcheck.spec.algorithms import returns
from roamcheck.spec.rules import Reaction


def on_return(i, y, m, rules):
    return Reaction(i)


protocol = variant("mft-pubsub", replace={returns.on_return: on_return})
"""
BOUNDS = ("--brokers=2-3", "--subscribers=1", "--moves=8", "--kinds=client-move,migrate")
CHAIN = Topology(
    links=(("b1", "b2"), ("b2", "b3")),
    follows={"b1": "b2", "b2": None, "b3": "b2"},
    attachments={"s1": "b3", "<p>": None},
)


def hunt_row(failing, seeds=2000):
    failures = [{"property": "delivered", "seeds": failing}]
    return {"seeds": seeds, "errors": 0, "cut_short": failing, "failures": failures}


def variant_row(before, after):
    comparison = compare_failures(hunt_row(after), hunt_row(before))
    names = {"label": "mine", "base": "old", "base_label": "old"}
    return {**names, "comparison": comparison}


def cause(blame, shrunk):
    return {"blame": blame, "shrunk": shrunk, "property": "delivered", "suspected": False}


def test_the_headline_says_what_got_better_and_what_broke():
    causes = [cause("own", 3), cause("inherited", 30), cause("undecided", 1)]
    assert [*verdict_sentences(variant_row(919, 656), causes)] == [
        'mine has a regression in the property "delivered".'
        " Whether old fails too is undecided in 1 run.",
        "Compared with old, it fails in fewer seeds (656 against 919 of 2,000).",
    ]
    groups = cause_groups(variant_row(919, 656), causes)
    assert [group.blame for group in groups] == ["own", "undecided", "inherited"]


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        (50, 30, "fewer"),
        (30, 50, "more"),
        (50, 45, "unclear"),
        (0, 1, "unclear"),
        (0, 0, "unclear"),
    ],
)
def test_a_difference_within_chance_is_no_trend(before, after, expected):
    assert trend(before, 100, after, 100) == expected


def test_a_base_has_the_settings_of_its_variant():
    def entry(protocol, radio):
        names = {"protocol": protocol, "base": "old", "mutant": None}
        return dict.fromkeys(SETTINGS) | names | {"radio": radio}

    entries = [entry("old", "reliable"), entry("old", "silent")]
    entries += [entry("old+mine", "silent"), entry("old+mine", "detected")]
    assert [base_number(entries, number) for number in range(4)] == [None, None, 1, None]


def test_a_tree_hangs_from_its_leader_and_no_nodes_overlap():
    places = place(CHAIN, pitch=40)
    assert places["b2"][1] < places["b1"][1] == places["b3"][1] < places["s1"][1]
    assert len(set(places.values())) == 5


def test_a_panel_marks_new_links_and_wrong_routes():
    before = replace(CHAIN, links=(("b1", "b2"),))
    hops = {"b1": {"s1": ["b2"]}, "b2": {"s1": ["b1"]}, "b3": {"s1": ["s1"]}}
    markup = panel(replace(CHAIN, hops=hops), before, "end", "s1")
    assert [markup.count(f'class="{name}"') for name in ("new", "route", "wrong")] == [1, 3, 1]
    assert "&lt;p&gt;" in markup


@pytest.mark.slow
def test_a_sweep_stores_all_that_the_comparison_needs(tmp_path):
    mine = tmp_path / "mine.py"
    mine.write_text(VARIANT)
    protocols = ("--protocol=mft-pubsub", "--protocol=mine.py")
    roamcheck("sweep", *BOUNDS, *protocols, "--seeds=20", "--master=none", "--out=d", cwd=tmp_path)
    roamcheck("report", "d", "--model=mine.py", "--html=drawn.html", cwd=tmp_path)
    mine.write_text(VARIANT.replace("Reaction(i)", "Reaction(i, ())"))
    stale = roamcheck("report", "d", "--model=mine.py", "--html=stale.html", cwd=tmp_path)
    assert " ".join(stale.stderr.split()).count("the variant has changed") == 1
    mine.write_text("raise SystemExit('the report has run the variant')")

    summary = report_json(tmp_path / "d", "--html", tmp_path / "listed.html")
    base, variant = summary["hunts"]
    assert (base["cost"], base["comparison"]) == (None, None)
    assert variant["cost"]["pairs"] + sum(variant["cost"]["dropped"].values()) == 20
    assert variant["comparison"]["failing"]["base"] == base["cut_short"]
    own = [cause for cause in summary["causes"] if cause["blame"] == "own"]
    assert {name for cause in own for name in cause["functions"]} == {"on_return"}
    text = " ".join(roamcheck("report", tmp_path / "d", "-v").stdout.split())
    assert "The trace runs the variant's on_return." in text
    assert "bytes per run" in text
    assert "exactly 0.0%" not in roamcheck("report", tmp_path / "d").stdout
    assert "go back to their sender later" in text
    for name in ("drawn.html", "listed.html"):
        page = (tmp_path / name).read_text()
        other_seeds = page.count('<div id="seed-')
        assert page.count('<div class="topology">') == len(summary["causes"]) + other_seeds
        assert page.index("<h2>What broke") < page.index("<h2>Costs")
