"""`replay --interactive` responds to every line of input, from a terminal or a pipe."""

import subprocess
import sys
from functools import cache
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from roamcheck import Trace, check, load
from roamcheck.app.cli.commands.interactive_replay import HELP, Session

SYSTEM = load("child-above-parent", world="ideal")


@cache
def lasso() -> Trace:
    """Return a trace of nine steps, of which the last two form a cycle."""
    return check(SYSTEM).traces["eventual-quiescence"]


def test_interactive_replay_next_and_previous_traverse_the_whole_trace() -> None:
    session = Session(SYSTEM, lasso())
    for number in range(1, 10):
        assert session.execute("n" if number % 2 else "next").startswith(f"{number:>4}  ")
        assert session.prompt == f"[{number}/9] "
        assert session.state == lasso().vectors[number]
    assert (
        session.execute("")
        == "end of the trace: eventual-quiescence is violated: the execution never terminates;"
        " cycle = deliver(b4, b3), deliver(b3, b4); steps 8–9 repeat forever"
    )
    for number in range(8, 0, -1):
        assert session.execute("p").startswith(f"{number:>4}  ")
    assert session.execute("prev") == "initial state"
    assert session.execute("p") == "already at the initial state"
    assert session.state == lasso().vectors[0]


def test_interactive_replay_go_command_jumps_to_a_step_and_rejects_bad_numbers() -> None:
    session = Session(SYSTEM, lasso())
    assert session.execute("g 3").startswith(
        "   3  b4 receives news of a broker's move (BMIG) from b3"
    )
    assert session.execute("g 0") == "initial state"
    assert session.execute("g 10") == "the trace has only 9 steps"
    for bad in ("g", "g x", "g -1", "g ²", "g " + "9" * 5000):
        assert session.execute(bad) == "expected a step number, such as: g 3"
    assert session.position == 0
    assert Session(SYSTEM, lasso(), 3).prompt == "[3/9] "


def test_interactive_replay_state_command_prints_a_broker_client_or_channel() -> None:
    session = Session(SYSTEM, lasso())
    session.execute("g 2")
    assert session.execute("s b4").splitlines()[0] == "b4"
    assert "routes: f1 of s1 via s1" in session.execute("state b4")
    assert "attached to: b4" in session.execute("s s1")
    assert session.execute("s b3→b4").splitlines() == [
        "b3→b4",
        "        BMIG(C=[(s1, 1, 2)], O=[], h=0)",
    ]
    assert "unknown node or channel 'b9'; choose from " in session.execute("s b9")
    shown = session.execute("s").splitlines()
    assert {"(overlay)", "b1", "s1", "p1", "b3→b4"} <= set(shown)
    assert "b1→b2" not in shown  # empty


def test_interactive_replay_lists_enabled_steps_and_explains_disabled_ones() -> None:
    session = Session(SYSTEM, lasso())
    session.execute("g 2")
    assert "deliver(b3, b4)" in session.execute("e").splitlines()
    assert (
        session.execute("w deliver(b3, b4)")
        == session.execute("w deliver(b3,b4)")
        == "deliver(b3, b4) can fire"
    )
    assert (
        session.execute("w deliver(b1, b4)")
        == "deliver(b1, b4) cannot fire; unmet guard: b1→b4 is not empty"
    )
    assert "unknown step 'fly'" in session.execute("w fly")
    assert "deliver(b3, b4)" in session.execute("w fly")


def test_interactive_replay_prints_help_reports_unknown_commands_and_quits() -> None:
    session = Session(SYSTEM, lasso())
    assert session.execute("h") == HELP
    assert session.execute("sing") == "unknown command 'sing'; h lists the commands"
    assert not session.done
    assert session.execute("q") == ""
    assert session.done


@given(
    st.lists(
        st.one_of(
            st.text(max_size=20),
            st.sampled_from(["n", "p", "s", "e", "w", "g 1", "g 9", "s b1", "w deliver(b3, b4)"]),
        ),
        max_size=6,
    )
)
def test_interactive_replay_responds_to_every_input_line(lines: list[str]) -> None:
    session = Session(SYSTEM, lasso())
    for line in lines:
        assert session.execute(line) or session.done
        assert 0 <= session.position <= 9


# ---- the command ---------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def trace_file(tmp_path_factory: pytest.TempPathFactory) -> Path:
    path = tmp_path_factory.mktemp("traces") / "t.jsonl"
    lasso().save(path)
    return path


def run_replay(path: Path, *options: str, typed: bytes = b"") -> tuple[int, str, str]:
    process = subprocess.run(
        [sys.executable, "-m", "roamcheck", "replay", str(path), *options],
        input=typed,
        capture_output=True,
        check=False,
    )
    return process.returncode, process.stdout.decode(), process.stderr.decode()


@pytest.mark.parametrize(
    "typed", [b"n\nw deliver(b4, b1)\nq\n", b"n\nw deliver(b4, b1)\n", b"n\n\xff\xfe\n"]
)
def test_interactive_replay_reads_piped_input_to_the_end(trace_file: Path, typed: bytes) -> None:
    code, out, err = run_replay(trace_file, "--interactive", typed=typed)
    assert (code, err) == (0, "")
    if b"\xff" not in typed:
        assert "b4 migrates from b3 to b1" in out
        assert "deliver(b4, b1) can fire" in out


def test_interactive_replay_honours_step_flag_and_rejects_json_flag(trace_file: Path) -> None:
    assert "[3/9] " in run_replay(trace_file, "--interactive", "--step", "3")[1]
    code, out, err = run_replay(trace_file, "--interactive", "--json", "-", typed=b"n\n")
    assert (code, out) == (2, "")
    assert "leave out --interactive" in err


def test_replay_step_flag_is_refused_when_exporting_and_must_be_in_range(trace_file: Path) -> None:
    code, out, err = run_replay(trace_file, "--step", "3", "--to", "itf")
    assert (code, out) == (2, "")
    assert "--step has no effect with --to itf" in err
    code, _, err = run_replay(trace_file, "--step", "10")
    assert code == 2
    assert "--step must be at most 9, got 10" in err


def test_the_state_omits_unset_flags_unless_one_is_named() -> None:
    system = load("client-then-broker")
    session = Session(system, check(system).traces["delivered"], 1)
    flags = [line for line in session.execute("s").splitlines() if line.startswith("fallen")]
    assert flags == ["fallen b3–s1"]
    assert session.execute("s fallen b1–b2").endswith("False")
