"""`prove` reports a theorem about the abstract protocol only for handlers that follow it."""

import json
from dataclasses import replace

import pytest
import z3

from roamcheck.checker.papers.proofs import arrow_links, prover, transfer, witness
from roamcheck.checker.papers.proofs.unbounded import (
    refinement_check,
    run_check,
    scenarios,
    step_check,
)
from roamcheck.checker.papers.proofs.unbounded.obligations import Obligation
from roamcheck.checker.papers.proofs.unbounded.theorems import RELIABLE, THEOREMS, UNDER_LOSS
from roamcheck.checker.papers.scenario_files import load_scenario
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.repaired import frames
from roamcheck.spec.repaired.state import ArrowBroker
from support.commands import roamcheck

LAYER = "--reading=acknowledged-links=on"
VARIANT = """
from roamcheck import variant
from roamcheck.spec.repaired import mftr_alg2_events as alg

def on_pub(i, z, m, rules):
    return alg.route(i, m.event, {targets}, z, rules)

protocol = variant("mft-pubsub-r", {{alg.on_pub: on_pub}})
"""


@pytest.fixture
def search_only(monkeypatch):
    """To save time, compare on a few scenarios, and seek a violation only in the named ones."""
    few = ("client-there-and-back", "link-lost-and-found", "filters-change-twice")
    few += ("stranger-then-merge", "subscribe-here-then-there", "subscribe-then-unsubscribe")
    monkeypatch.setattr(refinement_check, "quick_scenarios", lambda: map(load_scenario, few))
    monkeypatch.setattr(step_check, "MAX_NEIGHBOURS", 0)
    monkeypatch.setattr(step_check, "large_states", lambda *_: ())
    monkeypatch.setattr(transfer, "unasked_workers", lambda: 1)
    monkeypatch.setattr(run_check, "JUDGED_RUNS", 0)
    monkeypatch.setattr(run_check, "COMPARED_RUNS", 0)

    def limit(*names):
        monkeypatch.setattr(witness, "scenarios_by_size", lambda: [*map(load_scenario, names)])

    limit("client-there-and-back")
    return limit


def prove(name, *arguments, protocol="mft-pubsub-r"):
    process = roamcheck("prove", protocol, "--property", name, *arguments, "--json", "-")
    return process.returncode, json.loads(process.stdout)


def write_variant(tmp_path, targets):
    path = tmp_path / "mine.py"
    path.write_text(VARIANT.format(targets=targets))
    return str(path)


def test_every_theorem_is_proved_and_printed_with_its_assumptions(tmp_path, monkeypatch):
    monkeypatch.setattr(arrow_links, "induct", lambda *_, **__: None)  # it has tests of its own
    monkeypatch.setattr(step_check, "MAX_NEIGHBOURS", 2)  # which also run this in full
    process = roamcheck("prove", "mft-pubsub-r", "--json", str(tmp_path / "proofs.json"))
    assert process.returncode == 0, process.stderr
    records = map(json.loads, (tmp_path / "proofs.json").read_text().splitlines())
    proved = {r["property"]: r["unbounded"] for r in records if r["verdict"] == "proved"}
    assert proved.keys() == THEOREMS.keys()
    text = " ".join(process.stdout.split())
    for record in proved.values():
        assert record["proved"]
        assert record["obligations"] > 100
        assert record["refinement"]["passed"]
        assert record["single_steps"]["passed"]
        assert record["statement"] in text
    assert all(assumption in text for assumption in RELIABLE.assumptions)
    last_screen = " ".join(" ".join(process.stdout.splitlines()[-23:]).split())
    limits = (
        *RELIABLE.unchecked,
        *RELIABLE.not_covered,
        "not proved: that the Python handlers follow",
    )
    assert [each for each in ("PASSED", *limits) if each not in last_screen] == []


@pytest.fixture
def few_losses(search_only, monkeypatch):
    """To save time, compare under loss in two scenarios, which take every abstract step."""
    lifetime = next(each for each in scenarios.own_scenarios() if each.name == "lifetime")
    chosen = [lifetime, load_scenario("gives-up-while-away")]
    monkeypatch.setattr(refinement_check, "lossy_scenarios", lambda: chosen)


def test_every_theorem_is_proved_under_loss_with_the_assumptions_of_the_link(tmp_path, few_losses):
    path = tmp_path / "proofs.json"
    process = roamcheck("prove", "mft-pubsub-r", LAYER, "--json", str(path))
    assert process.returncode == 0, process.stdout
    records = [*map(json.loads, path.read_text().splitlines())]
    proved = {r["property"]: r["unbounded"] for r in records if r["verdict"] == "proved"}
    assert proved.keys() == THEOREMS.keys()
    for record in proved.values():
        assert record["refinement"]["lossy"] == 2
        assert record["link_steps"]["passed"]
        assert record["assumptions"] == list(UNDER_LOSS.assumptions)
        assert "doubt link(b3, b2)" in record["example_run"]
    assert not any(r["scope"] for r in records)  # the induction on the handlers has no frames
    text = " ".join(process.stdout.split())
    assert all(each in text for each in (*UNDER_LOSS.assumptions, *UNDER_LOSS.unchecked))
    assert "lost messages" not in text
    assert "not proved: that the Python handlers follow" in text.partition("PASSED")[2]


def test_nothing_is_proved_under_loss_without_the_lemma_of_the_link(few_losses, monkeypatch):
    def false_lemma():
        yield Obligation("the link works", [], z3.BoolVal(False))

    monkeypatch.setattr(transfer, "lossy_link", false_lemma)
    code, record = prove("no-duplicate", LAYER)
    assert (code, record["verdict"]) == (3, "unknown")
    assert "the link works" in record["why"]


def test_a_link_layer_that_mistreats_a_large_number_is_not_proved(few_losses, monkeypatch):
    send = frames.send

    def capped(line, message):
        line, frame = send(line, message)
        return line, replace(frame, number=min(frame.number, 255))

    monkeypatch.setattr(frames, "send", capped)
    monkeypatch.setattr(prover.Prover, "is_changed", lambda *_: False)  # as if edited in place
    process = roamcheck("prove", "mft-pubsub-r", "--property=arrow", LAYER)
    assert process.returncode == 3
    assert "from number 256" in " ".join(process.stdout.split())


def test_child_processes_change_no_result(search_only, monkeypatch):
    def lemma():
        yield Obligation("it holds", [], z3.BoolVal(True))

    def false_lemma():
        yield Obligation("it fails", [], z3.BoolVal(False))

    monkeypatch.setattr(transfer, "induction", lemma)
    monkeypatch.setitem(THEOREMS, "arrow", replace(THEOREMS["arrow"], lemmas=(false_lemma,)))

    def proofs(workers):
        monkeypatch.setattr(transfer, "unasked_workers", lambda: workers)
        monkeypatch.setattr(transfer, "_discharged", {})
        names = "no-duplicate", "arrow"
        each = transfer.Transfer(names, PRINTED, None, None, False, None, lambda _: None, False)
        return [*map(each.prove, names)]

    proved, failed = proofs(2)
    assert proved.obstacle is None
    assert "it fails" in failed.obstacle
    assert [proved, failed] == proofs(1)


def test_a_variant_that_behaves_like_the_original_is_only_checked(tmp_path, search_only):
    code, record = prove("delivered", protocol=write_variant(tmp_path, "list(m.targets)"))
    assert (code, record["verdict"]) == (3, "unknown")
    assert record["unbounded"]["refinement"]["passed"]
    assert record["unbounded"]["single_steps"]["passed"]


@pytest.mark.parametrize(
    ("change", "told"),
    [
        (lambda t: min(t, 255), "255, but should be"),
        (lambda t: 1 if t in {700} else t, "hashes"),
        (lambda t: 1 if isinstance(t, int) and t == 700 else t, "should be 700"),
    ],
)
def test_bundled_handlers_that_mistreat_a_large_number_are_not_proved(
    change, told, search_only, monkeypatch
):
    original = ArrowBroker.with_direction
    monkeypatch.setattr(
        ArrowBroker, "with_direction", lambda i, s, z, t=1: original(i, s, z, change(t))
    )
    monkeypatch.setattr(prover.Prover, "is_changed", lambda *_: False)  # as if edited in place
    process = roamcheck("prove", "mft-pubsub-r", "--property=delivered")
    assert process.returncode == 3
    assert told in " ".join(process.stdout.split())


def test_a_mutant_that_departs_is_violated_or_unknown_and_its_step_is_printed(search_only):
    search_only("hunt-overlap-queue")
    names = ["--property=no-duplicate", "--property=routing-converged"]
    process = roamcheck("prove", "mft-pubsub-r", "--mutant=mftr-2-l30-copy-kept", *names)
    text = " ".join(process.stdout.split())
    assert process.returncode == 1
    assert "violated" in text
    assert "undecided" in text
    assert "the last step stands for receive pub" in text
    assert "theorems" not in text


def test_a_mutant_that_mishandles_filters_departs_and_is_violated(search_only):
    search_only("moves-to-a-joining-broker")
    code, record = prove("routing-converged", "--mutant=mftr-3-l64-never")
    assert (code, record["verdict"]) == (1, "violated")
    assert not record["unbounded"]["refinement"]["passed"]
    assert not record["unbounded"]["proved"]


@pytest.mark.parametrize("reading", ["custody=on", "old-link=drains"])
def test_a_reading_outside_the_assumptions_says_so(reading):
    _, record = prove("no-duplicate", "--reading", reading)
    assert record["verdict"] == "not-applicable"
    assert reading.split("=")[0] in record["why"]


def test_another_protocol_gets_no_proof():
    _, record = prove("no-duplicate", protocol="mft-pubsub")
    assert record["why"] == "it has a proof only for mft-pubsub-r"


def test_a_proof_that_runs_out_of_time_is_unknown():
    code, record = prove("no-duplicate", "--timeout=0.001")
    assert (code, record["verdict"], record["why"]) == (3, "unknown", "out of time")


def test_arrow_keeps_its_bounded_proof_if_the_other_one_fails(monkeypatch):
    monkeypatch.setattr(arrow_links, "induct", lambda *_, **__: None)
    monkeypatch.setattr(transfer, "check_refinement", lambda *_, **__: transfer.Refinement())
    code, record = prove("arrow")
    assert (code, record["verdict"]) == (0, "proved")
    assert record["why"].startswith("only for up to five brokers")
    assert not record["unbounded"]["proved"]
