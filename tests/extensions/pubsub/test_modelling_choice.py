"""A comparison must not blame the papers for our default, or call a stored event lost."""

import json

import pytest

from roamcheck import check, pubsub, replay, variant
from roamcheck.checker.sweeps.report.summaries.matrix import ConfigurationTotals, cell_of
from roamcheck.spec.algorithms import alg1_mobile_clients as alg1
from roamcheck.spec.algorithms import returns
from roamcheck.spec.rules import Reaction
from support.commands import roamcheck
from support.stored import SAMPLES

SMALL = {"kinds": "migrate", "moves": 1, "events": 1, "topics": "a"}
CHOICE = "our modelling choice return-to=table"
MODELS = """
from roamcheck import pubsub

SMALL = {"brokers": 2, "moves": 1, "events": 1, "topics": "a"}
default = pubsub.bundled("mft-pubsub", **SMALL)
original = pubsub.bundled("mft-pubsub", return_to="original", **SMALL)
own = pubsub.model(*pubsub.bundled_classes("mft-pubsub", return_to="original"), **SMALL)
"""


def delegates(i, y, m, rules):
    return returns.on_return(i, y, m, rules)


def discards(i, y, m, rules):
    return Reaction(i)


def stores_anyway(i, y, m, rules):
    return Reaction(returns.on_return(i, y, m, rules).broker.enqueued(m.event, "s1"))


def story(protocol, name="no_loss", **keywords):
    model = pubsub.bundled(protocol, **SMALL | keywords)
    return " ".join(str(check(model, properties=[name])[name].trace).split())


@pytest.mark.parametrize(
    ("protocol", "name", "keywords"),
    [
        ("mft-pubsub", "no_loss", {}),
        ("mft-pubsub-2023", "no_loss", {}),
        ("phoenix", "owed_is_stored", {"kinds": "client-move", "brokers": 2}),
        ("phoenix", "owed_is_stored", {"kinds": "reconnect", "brokers": 2}),
    ],
)
def test_a_drop_by_our_default_names_it(protocol, name, keywords):
    assert f"drops it for s1. That is {CHOICE}" in story(protocol, name, **keywords)


@pytest.mark.parametrize(
    ("protocol", "keywords", "fate"),
    [
        ("mft-pubsub", {"return_to": "original"}, "where it still is"),
        ("phoenix", {"kinds": "reconnect", "brokers": 1}, "where it still is"),
        ("phoenix-2016", {"kinds": "client-move", "brokers": 1}, "has not received"),
    ],
)
def test_another_loss_does_not_name_it(protocol, keywords, fate):
    text = story(protocol, **keywords)
    assert fate in text
    assert "return-to" not in text


@pytest.mark.parametrize(
    ("handler", "depends"), [(delegates, True), (discards, False), (stores_anyway, False)]
)
def test_a_variant_names_it_only_if_its_own_code_does_not_decide(handler, depends):
    text = story(variant("mft-pubsub", {returns.on_return: handler}))
    assert "has not received" in text
    assert (CHOICE in text) == depends


def forwards_once(i, z, m, rules):
    """Ignore a neighbour's PUB, so that only a replay can bring a second copy."""
    return Reaction(i) if z.startswith("b") else alg1.on_pub(i, z, m, rules)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("changes", "depends"), [({}, False), ({alg1.on_pub: forwards_once}, True)]
)
def test_a_duplicate_names_it_only_if_our_default_adds_the_copy(changes, depends):
    sizes = {"brokers": 2, "subscribers": 2, "moves": 2, "overlap": 2}
    protocol = variant("mft-pubsub", changes) if changes else "mft-pubsub"
    text = story(protocol, "no_duplicate", kinds="client-move+link-flap", **sizes)
    assert "twice" in text
    assert (CHOICE in text) == depends


def sweep(folder, *args):
    (folder / "models.py").write_text(MODELS)
    done = roamcheck("sweep", *args, "--master", "none", "--out", "d", cwd=folder)
    return " ".join(done.stdout.split())


def test_the_table_tells_stored_from_lost_and_names_the_choice(tmp_path):
    text = sweep(tmp_path, *(f"models.py:{name}" for name in ("default", "original", "own")))
    assert f"In default with the default parameters, a trace depends on {CHOICE}" in text
    assert "fails owed_is_stored" not in text
    report = json.loads(roamcheck("report", "d", "--json", "-", cwd=tmp_path).stdout)
    words = {c["network"]: c["properties"]["no_loss"]["word"] for c in report["table"]["cells"]}
    assert words == {"default": "lost", "original": "stored", "own": "lost"}


@pytest.mark.parametrize("hunt", [(), ("--nodes", "3", "--seeds", "40", "--set", "moves=4")])
def test_the_report_on_one_model_names_the_choice(hunt, tmp_path):
    (tmp_path / "paper.py").write_text(
        "from roamcheck import pubsub\n"
        f"protocol = pubsub.bundled('mft-pubsub', topics='a', moves=1, events={6 if hunt else 1})\n"
    )
    text = sweep(tmp_path, "paper.py", "--set", "kinds=migrate", "--property", "no_loss", *hunt)
    if hunt:
        assert f"cause {CHOICE}" in text
    assert f"cause {CHOICE}" in " ".join(roamcheck("report", "d", cwd=tmp_path).stdout.split())


@pytest.mark.parametrize(
    ("milder", "proof", "verdicts", "word"),
    [
        ({"milder": ["kept", "stored"]}, "checked", {("kept", "holds")}, "stored"),
        ({"milder": ["kept", "stored"]}, None, {("kept", "holds")}, "lost"),
        ({"milder": ["kept", "stored"]}, "checked", {("kept", "sampled")}, "lost"),
        (
            {"milder": ["kept", "stored"]},
            "checked",
            {("kept", "holds"), ("ends", "violated")},
            "lost",
        ),
        ({}, "checked", {("kept", "holds")}, "lost"),  # as release 0.14 stored it
    ],
)
def test_stored_needs_a_proof(milder, proof, verdicts, word):
    criteria = {"p": {"word": "lost", "goal": None, **milder}}
    rubric = {"criteria": criteria, "untested": [], "premises": ["ends"], "cost": None}
    totals = ConfigurationTotals(
        rubric=rubric, proof=proof, verdicts={("p", "violated"), *verdicts}
    )
    assert cell_of(totals)["properties"]["p"]["word"] == word


def test_a_trace_from_a_table_of_release_0_14_replays():
    old = SAMPLES / "0.14.0" / "bundled"
    assert replay(old / "a.no_loss.jsonl", f"{old}/model.py:a").violation is not None
