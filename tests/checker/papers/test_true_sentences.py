"""Every sentence about a trace of the papers' protocols is true, as `support.truth` judges it."""

import ast
from pathlib import Path

import pytest

import roamcheck
from roamcheck.checker.counterexamples.clues import fates, losses
from roamcheck.checker.papers.presenter import labels
from roamcheck.checker.papers.presenter.trace import PubSubPresenter
from roamcheck.checker.verdicts.ending import Clue
from support import truth
from support.commands import roamcheck as run
from support.truth.corpus import SOURCES, STORED, drawn_traces
from support.truth.reading import Audit


def audit_of(traces):
    audit = Audit()
    for trace, label in traces:
        audit.read(trace, label)
    return audit


def stored_traces():
    return ((roamcheck.replay(path), path.name) for path in STORED)


def traces_of(source, seeds):
    return (pair for seed in seeds for pair in drawn_traces(source, seed))


def assert_true(audit):
    assert not audit.false
    assert not audit.unknown, "each kind of sentence needs a rule in support/truth/rules.py"
    assert not audit.undecided


def test_the_sentences_about_the_stored_traces_are_true():
    audit = audit_of(stored_traces())
    assert_true(audit)
    assert audit.traces == len(STORED)
    assert {"never_reaches", "wrong_route", "goes_back", "dropped_with_link"} <= {*audit.claims}


@pytest.mark.parametrize(
    ("source", "seeds"),
    [
        ("scenario", 60),
        ("mutant", 50),
        ("variant", 8),
        ("shrunk", 5),
        ("unshrunk", 2),
        ("loss", 6),
        ("crash", 5),
    ],
)
def test_the_sentences_about_drawn_traces_are_true(source, seeds):
    audit = audit_of(traces_of(source, range(seeds)))
    assert_true(audit)
    assert audit.traces >= 0.8 * seeds  # the repair survives some of the drawn crashes


@pytest.mark.slow
def test_the_sentences_about_a_thousand_traces_are_true():
    seeds = {"scenario": 300, "mutant": 150, "variant": 60, "shrunk": 50, "unshrunk": 30}
    seeds |= {"loss": 60, "crash": 40}
    audit = audit_of(pair for s in SOURCES for pair in traces_of(s, range(100, 100 + seeds[s])))
    print(f"{audit.traces} traces, {audit.claims.total()} claims, {len(audit.false)} false")
    assert_true(audit)
    assert audit.traces >= 1000


def test_the_closing_block_has_the_cause_and_the_clues_that_the_oracle_reads():
    trace = roamcheck.check("hunt-child-above-parent", properties="delivered").traces["delivered"]
    output = run("check", "hunt-child-above-parent", "--property", "delivered").stdout
    block = " ".join(output.rpartition("FAILED")[2].split())
    assert trace.system.presenter.violation_sentence(trace) in block
    assert trace.clues
    assert all(clue.text in block for clue in trace.clues)


@pytest.mark.parametrize(
    ("right", "wrong"),
    [
        ("goes back to its sender", "is dropped with the link"),
        ("is dropped with the link", "goes back to its sender"),
        ("has not reached", "never reaches"),
    ],
)
def test_the_oracle_notices_a_false_wording(right, wrong, monkeypatch):
    explain = PubSubPresenter.explain
    monkeypatch.setattr(PubSubPresenter, "explain", lambda *a: explain(*a).replace(right, wrong))
    traces = stored_traces() if "link" in right + wrong else [delayed_event()]
    false = next((false for pair in traces if (false := audit_of([pair]).false)), [])
    assert false
    assert all(wrong in sentence for sentence in false)


def delayed_event():
    """Return a trace in which an event is stored, and a later move will release it."""
    result = roamcheck.check(Path(truth.__file__).with_name("delayed.toml"), properties="delivered")
    return result.traces["delivered"], "delayed"


def test_never_is_not_said_of_a_delayed_event():
    audit = audit_of([delayed_event()])
    assert_true(audit)
    assert audit.claims["has_not_reached"]


def test_the_oracle_notices_from_here_on_for_a_route_that_is_corrected(monkeypatch):
    clues = PubSubPresenter.clues

    def timeless(clue):
        span, _, rest = clue.text.partition(", ")
        return clue._replace(text=f"from here on, {rest}") if span.startswith("until") else clue

    monkeypatch.setattr(PubSubPresenter, "clues", lambda *a: tuple(map(timeless, clues(*a))))
    trace = roamcheck.check("client-migration-publish", properties="delivered").traces["delivered"]
    false = audit_of([(trace, "")]).false
    assert false
    assert all("from here on" in sentence for sentence in false)


def repair_trace(scenario, **options):
    result = roamcheck.check(scenario, protocol="mft-pubsub-r", properties="delivered", **options)
    return result.traces["delivered"], scenario


def test_a_broker_that_crashes_after_sending_forgets_the_event():
    audit = audit_of([repair_trace("crash-volatile", reading={"acknowledged-links": "on"})])
    assert_true(audit)
    assert audit.claims["forgets_in_crash"]


@pytest.mark.parametrize("bounce", ["atomic", "later"])
def test_the_sentences_about_a_detected_loss_are_true(bounce):
    result = roamcheck.check("loss-detected", bounce=bounce)
    audit = audit_of((trace, name) for name, trace in result.traces.items())
    assert_true(audit)
    assert {"lost_and_returned", "radio_assumption", "needs_loss"} <= {*audit.claims}


def test_an_event_that_an_acknowledged_link_hands_back_is_not_called_dropped():
    result = roamcheck.check("broker-migration-publish", reading={"acknowledged-links": "on"})
    assert "b1 puts the event in `queues`" in " ".join(str(result.traces["delivered"]).split())


def test_the_oracle_notices_that_a_sent_event_is_called_unsent(monkeypatch):
    text = "b2 drops the event from `lines`, without sending it"
    monkeypatch.setattr(fates, "eviction_text", lambda *_: text)
    assert audit_of([repair_trace("crash-volatile", reading={"acknowledged-links": "on"})]).false


def test_the_oracle_notices_that_a_lost_control_message_is_called_detected(monkeypatch):
    monkeypatch.setattr(labels, "awareness", lambda _: "which the sender detects")
    [false] = audit_of([repair_trace("client-then-broker", radio="detected:1")]).false
    assert "which the sender detects" in false


def test_the_oracle_notices_that_a_needed_loss_is_not_blamed(monkeypatch):
    monkeypatch.setattr(losses, "fails_only_with", lambda *_: False)
    [false] = audit_of([repair_trace("client-then-broker", radio="silent:1")]).false
    assert "the first clue is no loss" in false


def test_a_clue_without_a_rule_is_reported(monkeypatch):
    monkeypatch.setattr(PubSubPresenter, "clues", lambda *_: (Clue("fate", 1, "b1 hesitates"),))
    assert audit_of([delayed_event()]).unknown == ["delayed: clue at step 1: b1 hesitates"]


@pytest.mark.parametrize("name", ["blame.py", "facts.py", "rules.py"])
def test_the_oracle_does_not_import_the_presenter_or_the_clue_finder(name):
    tree = ast.parse(Path(truth.__file__).with_name(name).read_text(encoding="utf-8"))
    modules = {node.module for node in ast.walk(tree) if isinstance(node, ast.ImportFrom)}
    from_checker = {module for module in modules if module.startswith("roamcheck.checker")}
    # That module only respells the property's own text, which `-v` quotes.
    assert from_checker <= {"roamcheck.checker.counterexamples.wording.display"}
