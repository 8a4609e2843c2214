"""Which warnings a label of `--accept` covers, and what a closing block says of them."""

import pytest

from roamcheck.checker.support.facts import Fact
from roamcheck.checker.verdicts.gate import Gate, short_warning
from roamcheck.nodes.warning_codes import Code, CodedWarning

VACUOUS = CodedWarning(Code.VACUOUS, "p is never tested", "p")
MISTAKE = CodedWarning(Code.UNUSED_HANDLER, "on_ping never runs")
BLIND = CodedWarning(Code.BLIND_PROPERTY, "q reads nothing", "q")


@pytest.mark.parametrize(
    ("label", "is_accepted"),
    [("vacuous", True), ("vacuous:answered_twice", True), ("vacuous:answered", False)],
)
def test_a_subject_is_accepted_only_by_its_whole_name(label, is_accepted):
    warning = CodedWarning(Code.VACUOUS, "a warning", "answered_twice")
    assert Gate(accept=(label,)).objections([warning]) == ([] if is_accepted else [warning])


@pytest.mark.parametrize("has_passed", [False, True])
def test_only_a_pass_has_notes_and_advice(has_passed):
    gate = Gate(accept=("unused-handler", "unused-move"))
    note = Fact("note", "unused-move is accepted, but there was no such warning")
    rest = [note, *gate.advice([VACUOUS])] if has_passed else [Fact("warnings", "vacuous")]
    assert gate.facts([VACUOUS, MISTAKE], has_passed) == [Fact("accepted", "unused-handler"), *rest]


@pytest.mark.parametrize(
    ("warnings", "failed", "spelled_out", "listed"),
    [
        ([VACUOUS, MISTAKE], None, [], "vacuous, unused-handler"),
        ([VACUOUS, MISTAKE], "p", [MISTAKE], "vacuous"),
        ([VACUOUS, BLIND], "p", [], "vacuous, blind-property"),
        ([VACUOUS, BLIND, MISTAKE], "q", [BLIND], "vacuous, unused-handler"),
    ],
)
def test_the_first_warning_that_may_explain_a_failure_is_spelled_out(
    warnings, failed, spelled_out, listed
):
    expected = [*(Fact("warning", each.shown) for each in spelled_out), Fact("warnings", listed)]
    assert Gate().warning_facts(warnings, failed) == expected


@pytest.mark.parametrize(
    ("count", "dropped"), [(31, range(0)), (40, range(11, 20)), (41, range(11, 21))]
)
def test_a_warning_of_more_than_three_rows_loses_words_from_its_middle(count, dropped):
    words = [f"w{n:04}" for n in range(count)]
    warning = CodedWarning(Code.VACUOUS, " ".join(words) + "\na second line")
    whole = warning.shown.partition("\n")[0]
    gap = " ".join(words[n] for n in dropped)
    assert short_warning(warning) == (whole.replace(gap, "…") if gap else whole)


def test_a_cut_keeps_the_words_on_both_sides_of_its_gap():
    """With 31 words left, a third of them does not end between two words."""
    words = [f"w{n:04}" for n in range(40)]
    kept = short_warning(CodedWarning(Code.VACUOUS, " ".join(["long" * 2, *words]))).split(" ")
    assert kept == ["long" * 2, *words[:9], "…", *words[20:], "[vacuous]"]


def test_no_advice_is_given_if_nothing_objects_or_nothing_would_help():
    blocking = CodedWarning(Code.FAILED_AUDIT, "no verdict")
    gate = Gate()
    assert gate.advice([]) == gate.advice([VACUOUS, blocking]) == []
    assert len(gate.advice([VACUOUS])) == 2
