"""`prove` never says `proved` of changed handlers, even if all of its checks pass."""

import json

import pytest

from roamcheck.checker.papers.proofs import arrow_links, next_hops, prover, transfer, witness
from roamcheck.checker.papers.proofs.unbounded.refinement_check import Refinement
from roamcheck.checker.papers.proofs.unbounded.step_check import StepCheck
from roamcheck.spec.repaired import mftr_alg2_events
from support.commands import roamcheck

SHORT_QUEUE = """
from roamcheck import variant
from roamcheck.spec.messages import LOST
from roamcheck.spec.repaired import mftr_alg2_events

def retain(i, e, s, z, y, rules):
    if y == LOST and len(i.queue(s)) >= 5:
        return i
    return mftr_alg2_events.retain(i, e, s, z, y, rules)

protocol = variant("mft-pubsub-r", replace={mftr_alg2_events.retain: retain})
"""
WRAPPER = """
from roamcheck import variant
from roamcheck.spec.baselines import rp16_alg1_static as alg

def on_sub(i, z, m, rules):
    return alg.on_sub(i, z, m, rules)

protocol = variant("simple-routing", {alg.on_sub: on_sub})
"""


@pytest.fixture(autouse=True)
def passing_checks(monkeypatch, tmp_path):
    """Let each check pass at once. They have tests of their own."""

    def induct(*_, result, **__):
        result.paths["any step"] = 1

    for module in (prover, arrow_links, next_hops):
        monkeypatch.setattr(module, "induct", induct)
    passed = Refinement(brokers=7, subscribers=3, events=6, unfinished=None)
    monkeypatch.setattr(transfer, "check_refinement", lambda *_, **__: passed)
    monkeypatch.setattr(transfer, "check_runs", lambda *_: None)
    monkeypatch.setattr(transfer, "check_steps", lambda *_, **__: StepCheck(unfinished=None))
    monkeypatch.setattr(transfer, "unasked_workers", lambda: 1)
    monkeypatch.setattr(transfer.Transfer, "prove_lemma", lambda *_: 1)
    monkeypatch.setattr(witness, "scenarios_by_size", list)
    monkeypatch.chdir(tmp_path)
    (tmp_path / "short_queue.py").write_text(SHORT_QUEUE)
    (tmp_path / "wrapper.py").write_text(WRAPPER)


def prove(arguments):
    process = roamcheck("prove", *arguments.split(), "--json", "-")
    records = map(json.loads, process.stdout.splitlines())
    return process.returncode, [r for r in records if r["verdict"] != "not-applicable"]


@pytest.mark.parametrize(
    "arguments",
    [
        "short_queue.py",
        "wrapper.py",
        "mft-pubsub-r --mutant mftr-2-l30-copy-kept",
        "phoenix --mutant tr19-1-l34-no-flush --property well-formed",
        "mft-pubsub-r --reading merges=at-once",
        "none --reading priority=oldest",
    ],
)
def test_changed_handlers_are_only_checked(arguments):
    code, records = prove(arguments)
    assert code == 3
    for record in records:
        assert (record["verdict"], record["changed"]) == ("unknown", True)
        assert "only checked" in record["why"]
        assert record["scope"] or not record["unbounded"]["proved"]


@pytest.mark.parametrize(
    "arguments",
    ["mft-pubsub-r --readings amended", "simple-routing --reading merges=at-once", "none"],
)
def test_bundled_handlers_are_proved(arguments):
    code, records = prove(arguments)
    assert (code, {record["verdict"] for record in records}) == (0, {"proved"})


def test_assignment_to_an_algorithm_changes_the_handlers(monkeypatch):
    monkeypatch.setattr(mftr_alg2_events, "retain", lambda i, *_: i)
    assert prove("mft-pubsub-r --property delivered")[0] == 3


def test_text_gives_the_sizes_that_were_checked():
    text = " ".join(roamcheck("prove", "short_queue.py").stdout.split())
    assert "only checked with up to 7 brokers, 3 subscribers and 6 events" in text
    assert "scope of arrow" in text
    assert "theorems" not in text
    assert "runs of any length" not in text
