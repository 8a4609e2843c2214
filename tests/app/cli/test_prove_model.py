"""The command, Python and pytest give a model's proof the same meaning."""

import json
from pathlib import Path

import pytest

from roamcheck import UsageError, prove
from roamcheck.app.testing.fixture import Checker
from roamcheck.checker.proofs.acyclic import answers
from support.commands import roamcheck as command
from support.endings import closing

MODEL = str(Path(__file__).parents[3] / "examples" / "classes" / "aodvv2.py")


@pytest.fixture(autouse=True)
def own_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def answer_with(monkeypatch):
    def install(verdict, **fields):
        monkeypatch.setattr(
            "roamcheck.app.proving.prove_model",
            lambda target, peers, **_: answers.ModelProof("m", [verdict], peers=peers, **fields),
        )

    return install


@pytest.mark.parametrize(
    ("answer", "peers", "code"),
    [
        (answers.PROVED, None, 0),
        (answers.BOUNDED, None, 3),
        (answers.BOUNDED, 3, 0),
        (answers.BOUNDED, 4, 3),
        (answers.NOT_PROVED, 3, 3),
    ],
)
def test_only_a_proof_or_an_accepted_bound_passes(answer, peers, code, answer_with, request):
    answer_with(answers.Verdict("loop_free", answer, peers=3), not_judged=("converged",))
    done = command("prove", MODEL, *([f"--peers={peers}"] if peers else []))
    assert done.returncode == code
    assert "unjudged converged" in closing(done.stdout).text
    result = prove(MODEL, peers=peers)
    assert result.ok == bool(result) == (code == 0)
    assertions = Checker(request.node)(MODEL)
    if code:
        with pytest.raises(pytest.fail.Exception, match="UNDECIDED"):
            assertions.proved(peers=peers)
    else:
        assertions.proved(peers=peers)
    with pytest.raises(pytest.fail.Exception, match="has not judged 'converged'"):
        assertions.proved("converged")


def test_an_interrupted_proof_is_no_pass(answer_with):
    answer_with(answers.Verdict("loop_free", answers.PROVED), interrupted=True)
    assert command("prove", MODEL).returncode == 130
    assert not prove(MODEL).ok


@pytest.mark.slow
def test_a_violation_comes_with_a_trace_that_replays():
    done = command("prove", MODEL, "--traces", "kept", "--json", "-")
    assert done.returncode == 1
    trace = json.loads(done.stdout)["properties"]["loop_free"]["trace"]
    assert trace.startswith("kept")
    assert "form a loop" in command("replay", trace, "--model", MODEL).stdout


@pytest.mark.slow
def test_pytest_shows_the_loop(request):
    with pytest.raises(pytest.fail.Exception, match=r"(?s)form a loop.*FAILED.*help: .*pytest "):
        Checker(request.node)(MODEL).proved()


@pytest.mark.parametrize(
    ("argument", "message"),
    [
        ("--timeout=9", "--timeout applies only"),
        ("--mutant=x", "--mutant applies only"),
        ("--property=loop_free", "--property applies only"),
        ("--peers=0", "--peers"),
        ("--set=nothing=1", "nothing"),
        ("phoenix", "either models or protocols"),
    ],
)
def test_bad_input_gets_one_line(argument, message):
    done = command("prove", MODEL, argument)
    assert (done.returncode, done.stderr.count("\n")) == (2, 1)
    assert message in done.stderr


def test_python_and_pytest_refuse_other_options(request):
    with pytest.raises(UsageError, match="takes no losses"):
        prove(MODEL, losses=1)
    with pytest.raises(pytest.fail.Exception, match="takes no losses"):
        Checker(request.node)(MODEL, losses=1).proved()


def test_without_z3_it_says_how_to_install_it(monkeypatch):
    monkeypatch.setattr("roamcheck.checker.support.extras.find_spec", lambda name: None)
    done = command("prove", MODEL)
    assert done.returncode == 2
    assert "prove needs Z3; install it" in done.stderr
