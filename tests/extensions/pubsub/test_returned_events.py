"""A bundled protocol stores a returned event, and a table does not call a stored event lost."""

import json

import pytest

from roamcheck import check, pubsub, replay
from roamcheck.checker.sweeps.report.summaries.matrix import ConfigurationTotals, cell_of
from support.commands import roamcheck
from support.stored import SAMPLES

SMALL = {"kinds": "migrate", "moves": 1, "events": 1, "topics": "a"}
MODELS = """
from roamcheck import pubsub

SMALL = {"brokers": 2, "kinds": "client-move", "moves": 1, "events": 1, "topics": "a"}
default = pubsub.bundled("mft-pubsub", **SMALL)
table = pubsub.bundled("mft-pubsub", return_to="table", **SMALL)
own = pubsub.model(*pubsub.bundled_classes("mft-pubsub"), **SMALL)
"""


@pytest.mark.parametrize(
    ("protocol", "keywords"),
    [
        ("mft-pubsub", {}),
        ("mft-pubsub-2023", {}),
        ("phoenix", {"kinds": "client-move", "brokers": 2}),
        ("phoenix", {"kinds": "reconnect", "brokers": 2}),
    ],
)
def test_only_the_table_drops_a_returned_event(protocol, keywords):
    def status(**readings):
        model = pubsub.bundled(protocol, **SMALL | keywords, **readings)
        return check(model, properties=["owed_is_stored"])["owed_is_stored"].status

    assert (status(), status(return_to="table")) == ("holds", "violated")


def test_the_table_tells_stored_from_lost(tmp_path):
    (tmp_path / "models.py").write_text(MODELS)
    models = (f"models.py:{name}" for name in ("default", "table", "own"))
    done = roamcheck("sweep", *models, "--master", "none", "--out", "d", cwd=tmp_path)
    assert "fails owed_is_stored" not in " ".join(done.stdout.split())
    report = json.loads(roamcheck("report", "d", "--json", "-", cwd=tmp_path).stdout)
    words = {c["network"]: c["properties"]["no_loss"]["word"] for c in report["table"]["cells"]}
    assert words == {"default": "stored", "table": "lost", "own": "lost"}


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


@pytest.mark.parametrize("name", ["a", "b"])
def test_a_trace_of_release_0_15_keeps_its_default_and_so_its_drop(name):
    old = SAMPLES / "0.15.0" / "bundled"
    trace = replay(old / f"{name}.owed_is_stored.jsonl", f"{old}/model.py:{name}")
    assert trace.violation is not None


def test_a_new_trace_replays_with_the_new_default(tmp_path):
    model = pubsub.bundled("mft-pubsub", **SMALL)
    check(model, properties=["no_loss"])["no_loss"].trace.save(tmp_path / "trace.jsonl")
    assert "where it still is" in " ".join(str(replay(tmp_path / "trace.jsonl", model)).split())
