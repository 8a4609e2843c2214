"""Generated runs find faults that lie between the chosen scenarios."""

from dataclasses import replace

import pytest

from roamcheck import variant
from roamcheck.checker.papers.proofs.unbounded import refinement_check, run_check
from roamcheck.checker.papers.proofs.unbounded.refinement_check import Refinement
from roamcheck.checker.papers.solver import Undecided
from roamcheck.spec.pubsub import SubscriberNode
from roamcheck.spec.readings import PRINTED
from roamcheck.spec.repaired import mftr_alg3_filters as filters
from roamcheck.spec.rules import Reaction
from roamcheck.spec.state import Send
from support.commands import roamcheck

LAYERED = replace(PRINTED, acknowledged_links="on")
VARIANT = """from roamcheck import variant
from roamcheck.spec.repaired import mftr_alg1_turns as turns

def flush(i, s):
    i, sends = turns.flush(i, s)
    return i, sends[:2]

protocol = variant("mft-pubsub-r", {turns.flush: flush})
"""


def checked(*arguments, **options):
    run_check.check_runs(result := Refinement(), *arguments, **options)
    return result


@pytest.mark.parametrize("readings", [PRINTED, LAYERED], ids=["reliable", "lossy"])
def test_the_repair_follows_the_abstract_protocol(readings, monkeypatch):
    monkeypatch.setattr(run_check, "JUDGED_RUNS", 5)
    monkeypatch.setattr(run_check, "COMPARED_RUNS", 20)
    result = checked(readings)
    assert (result.mismatch, result.runs) == (None, 25)
    assert {"receive turn", "fail link", "deliver", "change f"} <= result.exercised.keys()
    assert ("doubt last hop" in result.exercised) == (readings is LAYERED)


def test_a_step_that_violates_nothing_is_found_and_shrunk(monkeypatch):
    monkeypatch.setattr(run_check, "JUDGED_RUNS", 0)
    mismatch = checked(PRINTED, mutant="clients-on-filters-not-repeated").mismatch
    assert (mismatch.kind, mismatch.trace.length) == ("step", len(mismatch.path))
    assert len(mismatch.path) < 10


def test_a_subscriber_that_takes_an_older_event_for_a_duplicate_is_refuted(monkeypatch):
    noted = SubscriberNode.noted

    def with_high_water_mark(node, word):
        newest = max((int(e[1:]) for e in node.own.link_seen), default=0)
        is_old = type(word).__name__ == "Received" and int(word.event[1:]) < newest
        return node if is_old else noted(node, word)

    monkeypatch.setattr(SubscriberNode, "noted", with_high_water_mark)
    assert checked(LAYERED).mismatch.kind == "delivered"


def test_a_run_that_never_rests_proves_nothing():
    def echo(i, z, m, rules):
        return Reaction(i, (Send(z, m),))

    with pytest.raises(Undecided, match="does not come to rest"):
        checked(PRINTED, variant("mft-pubsub-r", {filters.on_bquery: echo}))


def test_prove_saves_the_run_and_replay_confirms_it(tmp_path, monkeypatch):
    monkeypatch.setattr(refinement_check, "quick_scenarios", list)
    monkeypatch.setattr(refinement_check.RefinementCheck, "require_steps", lambda *_: None)
    (tmp_path / "mine.py").write_text(VARIANT)
    done = roamcheck("prove", "mine.py", "--property", "delivered", cwd=tmp_path)
    assert done.returncode == 1, done.stdout + done.stderr
    (trace,) = tmp_path.glob("roamcheck-traces/generated-run.*.delivered.jsonl")
    assert trace.name in "".join(done.stdout.split())
    assert roamcheck("replay", trace, "--protocol", "mine.py", cwd=tmp_path).returncode == 0
