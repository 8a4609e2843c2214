"""Under Hypothesis, an audit is skipped only if it would repeat an earlier one."""

import pytest

from roamcheck import check, load
from roamcheck.checker.core.audit import run
from roamcheck.checker.core.audit.lockstep import Lockstep
from roamcheck.checker.engines.memoized import predicate_memo
from roamcheck.checker.papers.system import ScenarioSystem
from roamcheck.checker.verdicts.audit_report import Disagreement


@pytest.fixture
def audits(monkeypatch):
    """The audits that have really run, in what passes for a Hypothesis test."""
    ran = []
    real = Lockstep.run
    monkeypatch.setattr(Lockstep, "run", lambda self, *args: ran.append(self) or real(self, *args))
    monkeypatch.setattr(run, "AGREED", {})
    monkeypatch.setattr(run, "is_hypothesis_example", lambda: True)
    return ran


def checked(protocol="mft-pubsub-r", **options):
    return check(load("client-then-broker", protocol=protocol), **options)


def test_the_same_check_is_audited_once(audits):
    assert checked().audit == checked().audit
    assert len(audits) == 1


@pytest.mark.parametrize(
    "options", [{"protocol": "mft-pubsub"}, {"properties": ["delivered"]}, {"audit": 50}]
)
def test_another_check_is_audited(options, audits):
    checked()
    checked(**options)
    assert len(audits) == 2


@pytest.mark.parametrize(
    "patch",
    [
        pytest.param((ScenarioSystem, "sources", lambda _: {"variant": "edited"}), id="code"),
        pytest.param((predicate_memo.ValueClasses, "__missing__", lambda *_: 0), id="tables"),
        pytest.param((run, "is_hypothesis_example", lambda: False), id="no-hypothesis"),
    ],
)
def test_the_same_scenario_is_audited_again_after_a_change(patch, audits, monkeypatch):
    checked()
    monkeypatch.setattr(*patch)
    checked()
    assert len(audits) == 2


def test_unknown_code_is_always_audited(audits, monkeypatch):
    monkeypatch.setattr(ScenarioSystem, "sources", lambda _: None)
    checked()
    checked()
    assert len(audits) == 2


def test_a_disagreement_is_not_remembered(audits, monkeypatch):
    monkeypatch.setattr(Lockstep, "run", lambda *_: Disagreement((), "b1", "1", "2"))
    assert not checked().ok
    assert not run.AGREED
