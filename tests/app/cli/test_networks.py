"""`check`, `replay` and `sweep` on Python models, from the command line."""

from __future__ import annotations

import json
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from roamcheck import check, hunt, load
from support.tables import sample

EXAMPLES = Path(__file__).parents[3] / "examples"
CAFE = str(EXAMPLES / "cafe.py")
PHONE = (EXAMPLES / "phone.py").read_text(encoding="utf-8")
COMMIT = str(EXAMPLES / "two_phase_commit.py")


def run(*args: str, cwd: Path) -> subprocess.CompletedProcess[str]:
    return subprocess.run(
        [sys.executable, "-m", "roamcheck", *args],
        capture_output=True,
        text=True,
        cwd=cwd,
        check=False,
    )


def test_counterexample_is_printed_saved_and_replayed(tmp_path: Path) -> None:
    checked = run("check", CAFE, "--traces", "kept", cwd=tmp_path)
    assert checked.returncode == 1
    assert "◆  5  s receives news from b2\n" in checked.stdout
    trace = "kept/cafe.once.jsonl"
    again = run("replay", trace, "--model", CAFE, cwd=tmp_path)
    assert (again.returncode, again.stdout.splitlines()[0]) == (
        0,
        "cafe: once is violated, 5 steps",
    )
    assert again.stdout.count("once is violated: ") == 1
    changed = Path(CAFE).read_text(encoding="utf-8").replace("kept=()), [", "kept=self.kept), [")
    (tmp_path / "cafe.py").write_text(changed, encoding="utf-8")
    assert run("replay", trace, "--model", "cafe.py", cwd=tmp_path).returncode == 4


def test_set_flag_overrides_a_model_parameter_and_is_listed_in_json(tmp_path: Path) -> None:
    process = run("check", COMMIT, "--set", "workers=5", "--json", "-", cwd=tmp_path)
    output = json.loads(process.stdout)
    assert (output["states"], output["set"]) == (8832, {"workers": "5"})
    assert output["properties"]["agree"]["verdict"] == "holds"


@pytest.mark.slow
def test_sweep_checks_each_combination_once_and_resumes_a_truncated_file(tmp_path: Path) -> None:
    args = ("sweep", str(EXAMPLES / "lossy_link.py"), "--set", "losses=0..2", "--out", "grid")
    full_args = (*args, "--set", "bit=True,False", "--master", "none", "--json", "-")
    first = run(*full_args, cwd=tmp_path)
    records = [json.loads(line) for line in first.stdout.splitlines()]
    assert [record["states"] for record in records] == [13, 13, 34, 60, 55, 177]
    assert first.returncode == 1
    results = tmp_path / "grid" / "grid.jsonl"
    results.write_text(results.read_text(encoding="utf-8")[:-40], encoding="utf-8")  # truncated
    again = run(*full_args, "--resume", cwd=tmp_path)
    assert [json.loads(line)["states"] for line in again.stdout.splitlines()] == [
        record["states"] for record in records
    ]


def test_killed_search_resumes_from_its_checkpoint(tmp_path: Path) -> None:
    args = ("check", COMMIT, "--set", "workers=6", "--checkpoint", "kept", "--json", "-")
    with subprocess.Popen(
        [sys.executable, "-m", "roamcheck", *args], cwd=tmp_path, stdout=subprocess.DEVNULL
    ) as search:
        while not (tmp_path / "kept" / "checkpoint.json").exists() and search.poll() is None:
            pass
        search.send_signal(signal.SIGKILL)
    process = run(*args, "--resume", cwd=tmp_path)
    assert json.loads(process.stdout)["states"] == 50816


@pytest.mark.parametrize(
    ("text", "args", "message"),
    sample(
        [
            ("def f(:\n", (), "mine.py:1: "),
            ("x = 1\n", (), "has no network: write a function that returns a roamcheck.Network"),
            ("import nowhere\n", (), "No module named 'nowhere'"),
            ("raise SystemExit(0)\n", (), "exits when it is imported"),
            (None, ("--set", "x=1"), "cafe has no parameter 'x'; choose from losses"),
            (None, ("--set", "losses=two"), "cafe: parameter losses must be a number, got 'two'"),
            (PHONE, ("--set", "x=1"), "call has no parameter 'x'; it has none"),
            (None, ("--set", "x"), "expected NAME=VALUE"),
            (None, ("--property", "nonsense"), "choose from once, arrives"),
            (None, ("--protocol", "modular"), "--protocol applies only to TOML scenarios"),
        ],
        rows=5,
    ),
)
def test_bad_model_or_option_exits_2_without_traceback(
    tmp_path: Path, text: str | None, args: tuple[str, ...], message: str
) -> None:
    content = Path(CAFE).read_text(encoding="utf-8") if text is None else text
    (tmp_path / "mine.py").write_text(content, encoding="utf-8")
    output = run("check", "mine.py", *args, cwd=tmp_path)
    assert output.returncode == 2
    assert message in output.stderr
    assert "Traceback" not in output.stderr


def test_counts_flag_lists_transitions_by_action_and_moves_never_taken(tmp_path: Path) -> None:
    text = Path(CAFE).read_text(encoding="utf-8")
    text = text.replace('leaves="b1", joins="b2"', 'leaves="b2", joins="b1"')
    (tmp_path / "cafe.py").write_text(text, encoding="utf-8")
    output = run("check", "cafe.py", "--counts", cwd=tmp_path).stdout
    assert "transitions by action: deliver 4, tell 1, walk 0" in output
    assert "moves never taken: walk(s, b2, b1)\n" in output


@pytest.mark.parametrize(
    ("disabled_rule", "length"), [("keeps", 10), ("raises", 10), ("remembers", 11), (None, None)]
)
def test_aodv_has_a_routing_loop_only_if_a_sequence_number_rule_is_disabled(
    disabled_rule: str | None, length: int | None
) -> None:
    params = {"crash": disabled_rule == "remembers"} | (
        {disabled_rule: False} if disabled_rule else {}
    )
    result = check(load(EXAMPLES / "aodv.py", params=params))
    trace = result["no_loop"].trace
    assert (trace and trace.length) == length
    assert result.stats.complete


def test_aodv_that_assigns_sequence_numbers_loops_in_a_triangle() -> None:
    params = {"compares": False, "triangle": True, "crash": False}
    result = check(load(EXAMPLES / "aodv.py", params=params), max_states=300_000)
    assert result["no_loop"].trace.length == 14


@pytest.mark.parametrize(
    "params",
    [{"compares": False}, pytest.param({"triangle": True, "crash": False}, marks=pytest.mark.slow)],
)
def test_aodv_has_no_loop_with_only_the_assignment_or_only_the_triangle(params: dict) -> None:
    result = check(load(EXAMPLES / "aodv.py", params=params))
    assert result["no_loop"].trace is None
    assert result.stats.complete


@pytest.mark.slow
@pytest.mark.parametrize(
    ("bug", "nodes"),
    [
        ("keeps", "3-5"),
        ("raises", "2-32"),
        ("remembers", "2-32"),
    ],
)
def test_hunt_finds_a_loop_of_aodv(bug: str, nodes: str) -> None:
    result = hunt(EXAMPLES / "aodv.py", nodes=nodes, params={bug: False}, examples=6000, first=True)
    assert result["no_loop"].failed
