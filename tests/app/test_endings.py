"""Each run ends with its verdict, its cause, all its limits and a command that works."""

import json
import re
from pathlib import Path

import pytest

from roamcheck import check
from roamcheck.app.cli.reporter import Reporter
from roamcheck.checker.counterexamples.wording.closing import SCREEN_ROWS, closing_lines, height
from roamcheck.checker.counterexamples.wording.keywords import VALUE_FLAGS, as_keywords
from roamcheck.checker.questions.entries import FIXTURE
from roamcheck.checker.support.facts import Coverage, Fact, as_fact
from roamcheck.checker.verdicts.ending import Command, Ending, Word
from support.commands import briefly, roamcheck
from support.endings import closing, flat

EXAMPLES = Path(__file__).parents[2] / "examples"
LOST_EVENT = "check client-then-broker --property delivered"
REPAIR = "--protocol mft-pubsub-r"
RUNS = {
    LOST_EVENT: (1, "FAILED"),
    f"{LOST_EVENT} --world both": (1, "FAILED"),
    f"check client-then-broker {REPAIR}": (0, "PASSED"),
    "check client-migration": (0, "PASSED"),
    "check client-migration --property delivered": (3, "NOT PASSED"),
    "check broker-migration --protocol phoenix": (3, "UNDECIDED"),
    "check examples/classes/phone.py": (1, "FAILED"),
    "check examples/two_phase_commit.py --max-states 20": (3, "UNDECIDED"),
    "check examples/programs/payment.py --deviations 0": (0, "PASSED"),
    f"check --brokers 1 --concurrent-moves 1 {REPAIR}": (0, "PASSED"),
    "hunt examples/two_phase_commit.py --seeds 2": (0, "PASSED"),
    f"hunt --brokers 2-3 --seeds 4 {REPAIR}": (0, "PASSED"),
    "hunt --brokers 3-4 --first": (1, "FAILED"),
    "hunt examples/rivals/rebeca.py --nodes 2 --seeds 3": (0, "PASSED"),
}
# All that `-v` may hide: counts, and an audit that agrees.
DETAILS = r".*; [\d.]+ s|audit: .* with the search|\d+ runs? failed .* shrunk"


@pytest.fixture
def run(tmp_path, monkeypatch):
    (tmp_path / "examples").symlink_to(EXAMPLES)
    monkeypatch.setenv("COLUMNS", "80")
    monkeypatch.delenv("NO_COLOR", raising=False)
    monkeypatch.setattr("webbrowser.open", lambda *_, **__: True)
    monkeypatch.chdir(tmp_path)
    return lambda line: roamcheck(*line.split())


@pytest.mark.parametrize("line", RUNS)
def test_the_default_text_has_every_limit_of_its_result(run, line, monkeypatch):
    results = []
    emit = Reporter.emit

    def keep(reporter, result, *rest):
        results.append(result)
        emit(reporter, result, *rest)

    monkeypatch.setattr(Reporter, "emit", keep)
    done = run(f"{line} --json out.json")
    block = closing("\n".join(done.stdout.splitlines()[-SCREEN_ROWS:]))
    assert (done.returncode, block.word) == RUNS[line]
    assert ("exit code" in block.text) == (Word(block.word).exit_code != done.returncode)
    assert ("counterexample" in done.stdout) == (block.word == "FAILED")
    assert results
    for result in results:
        footer = result.footer() if result.is_applicable else ()
        for fact in (*result.heading()[1:], *footer):
            if block.word == "FAILED" and isinstance(fact, Coverage):
                assert f"  {fact.label} " not in block.text
                continue
            has_holding = any(each.status == "holds" for each in result.properties.values())
            if block.word == "FAILED" and as_fact(fact).label == "assumes" and not has_holding:
                continue
            assert flat(as_fact(fact).text) in flat(done.stdout) or re.fullmatch(DETAILS, fact)
        for warning in result.notices:
            assert warning.code in block.text

    record = json.loads(Path("out.json").read_text().splitlines()[0])
    if block.word == "FAILED":
        assert block.command[1 :: len(block.command) - 2] == ["replay", "--open"]
        assert block.command[2] in [each["trace"] for each in record["properties"].values()]
    if not {"--deviations", "--nodes"} & {*line.split()}:  # their wider searches take minutes
        assert roamcheck(*briefly(block.command[1:])).returncode in (0, 1, 3)


def test_a_later_pass_does_not_hide_a_failure(run):
    done = run("check examples/classes/phone.py client-migration")
    assert closing(done.stdout).word == "FAILED"
    assert "rings_once" in closing(done.stdout).command[2]


def test_a_pass_does_not_hide_a_model_that_was_refused(run):
    done = run("check missing.py client-migration")
    assert (done.returncode, closing(done.stdout).word) == (2, "UNDECIDED")


def test_the_command_after_a_refusal_passes(run):
    command = closing(run("check client-migration --property delivered").stdout).command
    assert closing(roamcheck(*command[1:]).stdout).word == "PASSED"


def test_many_limits_go_above_the_verdict_and_none_is_lost(monkeypatch):
    monkeypatch.setenv("COLUMNS", "80")
    facts = [*(Fact("assumes", f"premise {n}.") for n in range(40)), "a note"]
    lines = closing_lines(Ending(Word.FAILED, "m", "why " * 500, (), facts, [Command.of("x")]))
    assert height(lines[lines.index("FAILED  m") :]) <= SCREEN_ROWS
    assert all(as_fact(fact).text in "\n".join(lines) for fact in facts)


def test_no_part_of_a_block_can_control_the_terminal():
    text = "\x1b[2J[red]"
    ending = Ending(Word.FAILED, text, text, [text], [Fact(text, text)], [Command(text, text)])
    shown = "".join(closing_lines(ending))
    assert (shown.count("\x1b"), shown.count("[red]")) == (0, 7)


@pytest.mark.parametrize(
    ("variables", "is_coloured"),
    [((), False), (["FORCE_COLOR"], True), (["FORCE_COLOR", "NO_COLOR"], False)],
)
def test_a_pipe_gets_colours_only_by_force(run, monkeypatch, variables, is_coloured):
    monkeypatch.delenv("FORCE_COLOR", raising=False)
    for name in variables:
        monkeypatch.setenv(name, "1")
    output = run(LOST_EVENT).stdout
    assert ("\x1b[1;31mFAILED" in output, "\x1b" in output) == (is_coloured, is_coloured)


def test_a_failed_assertion_never_ends_as_a_pass():
    result = check("client-migration")
    assert closing(str(result)).word == "PASSED"
    with pytest.raises(AssertionError) as caught:
        result.assert_violated("no-duplicate")
    assert closing(str(caught.value)).word == "FAILED"


@pytest.mark.parametrize(
    ("advice", "shown"),
    [
        ("raise --steps or --seeds", "raise steps= or examples="),
        ("try --nodes 2-4, or --deviations 1.", 'try nodes="2-4", or deviations=1.'),
        ("Raise --max-states (max_states in Python)", "Raise max_states="),
        ("with `--reading hop-test=listed`", 'with `reading={"hop-test": "listed"}`'),
        ("run `roamcheck check m.py --first`", "run `roamcheck check m.py --first`"),
        ("argv=['--seed'] --mine", "argv=['--seed'] --mine"),
    ],
)
def test_advice_in_python_names_keywords(advice, shown):
    assert as_keywords(advice) == shown


def test_the_fixture_takes_each_advised_keyword():
    assert {flag.replace("-", "_") for flag in VALUE_FLAGS.split()} <= FIXTURE.options().keys()


def test_a_passing_hunt_names_what_no_run_has_judged(run):
    block = closing(run(f"hunt {REPAIR} --seeds 1 --moves 1 --accept never-judged").stdout)
    assert block.word == "PASSED"
    assert "unjudged no-duplicate, delivered, eventual-delivery" in block.text


def test_the_hunt_after_a_pass_keeps_its_readings(run):
    run("init --variant alg6 mine.py")
    done = run("check broker-migration --protocol mine.py --readings amended")
    command = closing(done.stdout).command
    assert (command[1], command[-2:]) == ("hunt", ["--readings", "amended"])
