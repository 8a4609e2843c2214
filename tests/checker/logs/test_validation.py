"""Logs held against the model: a run, none, or the beginning of one."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from roamcheck.app import api
from roamcheck.checker.logs import validation

pytest_plugins = ["pytester"]

# as a broker in another language would write them: b1 hands an event on, and s3 moves with b3
LOGS = {
    "p1": [{"do": "publish", "event": "e1"}, {"do": "publish", "event": "e2"}],
    "b1": [
        {"do": "take", "from": "p1", "message": {"kind": "PUB", "event": "e1", "sent_for": []}},
        {"do": "take", "from": "p1", "message": {"kind": "PUB", "event": "e2", "sent_for": []}},
        {"do": "left", "by": "b3"},
        {"do": "take", "from": "b2", "message": "BMIG 1"},
    ],
    "b2": [{"do": "joined", "by": "b3"}, {"do": "take", "from": "b3", "message": "BMIG 0"}],
    "b3": [
        {"do": "take", "from": "b1", "message": {"kind": "PUB", "event": "e1", "sent_for": []}},
        {"do": "take", "from": "b1", "message": {"kind": "PUB", "event": "e2", "sent_for": []}},
        {"do": "migrate", "to": "b2"},
    ],
    "s3": [
        {"do": "take", "from": "b3", "message": {"kind": "PUB", "event": "e1", "sent_for": []}},
        {"do": "take", "from": "b3", "message": {"kind": "PUB", "event": "e2", "sent_for": []}},
    ],
}
BMIG = {"kind": "BMIG", "children": [{"subscriber": "s3", "t": 1, "h": 1}], "others": []}
Write = Callable[..., Path]


@pytest.fixture
def logs(tmp_path: Path) -> Write:
    """Writes the logs, with changes to some of them."""

    def write(end: bool = True, **changed: Any) -> Path:
        for node, lines in (LOGS | changed).items():
            text = "".join(line if isinstance(line, str) else as_line(line) for line in lines)
            (tmp_path / f"{node}.ndjson").write_text(text + '{"do": "end"}\n' * end)
        return tmp_path

    return write


def as_line(data: dict[str, Any]) -> str:
    message = data.get("message")
    if isinstance(message, str):
        data = {**data, "message": BMIG | {"h": int(message[-1])}}
    return json.dumps(data) + "\n"


def validate(folder: Path, *words: str) -> tuple[int, str]:
    """What the command says."""
    command = [sys.executable, "-m", "roamcheck", "validate", str(folder)]
    of = [] if "--of" in words else ["--of", "broker-migration-publish"]
    ran = subprocess.run([*command, *of, *words], capture_output=True, text=True, timeout=60)
    return ran.returncode, ran.stdout + ran.stderr


def test_logs_in_no_common_order_are_a_run(logs: Write, tmp_path: Path) -> None:
    trace = tmp_path / "run.jsonl"
    code, told = validate(logs(), "--trace", str(trace), "--tell")
    assert (code, told.splitlines()[0]) == (0, "a run of the model: 13 lines, 12 steps")
    assert "b3 migrates to b2" in told
    command = [sys.executable, "-m", "roamcheck", "replay", str(trace)]
    replayed = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert (replayed.returncode, "12 steps, recorded by log" in replayed.stdout) == (0, True)


def test_a_line_that_no_step_explains_is_told_with_what_the_model_does(logs: Write) -> None:
    took = {**LOGS["b1"][0], "sends": {}}
    code, told = validate(logs(b1=[took, *LOGS["b1"][1:]]))
    assert code == 1
    assert told.startswith("not a run of the model: 2 lines")
    assert "b1.ndjson:1:" in told
    assert 'b1 sends nothing, and the model [{"kind": "PUB", "event": "e1"' in told


def test_what_nobody_took_is_told(logs: Write) -> None:
    code, told = validate(logs(s3=LOGS["s3"][:1]))
    assert (code, told.splitlines()[:2]) == (
        3,
        ["unfinished: 12 lines, 11 steps", "  deliver(b3, s3) has yet to come, and is in no log"],
    )


def test_a_log_that_was_cut_off_is_the_beginning_of_a_run(logs: Write) -> None:
    code, told = validate(logs(end=False, s3=[LOGS["s3"][0], '{"do": "ta']))
    assert code == 3
    assert "s3.ndjson: its last line is cut short, and was left out" in told


def test_who_keeps_no_log_may_have_done_anything(logs: Write) -> None:
    folder = logs()
    (folder / "b2.ndjson").unlink()
    (folder / "s3.ndjson").unlink()
    assert validate(folder)[0] == 0


def test_the_assumption_is_named_that_the_network_does_not_keep(logs: Write) -> None:
    back = {"do": "returned", "from": "b3", "message": LOGS["b3"][1]["message"]}
    b1 = [*LOGS["b1"][:3], back, LOGS["b1"][3]]
    code, told = validate(logs(b1=b1, b2=[*LOGS["b2"]]))
    assert code == 1
    assert "is it a run under another assumption? yes, with in-flight = doubtful" in told


def test_a_breach_on_the_way_counts(logs: Write) -> None:
    late = {"do": "returned", "from": "b3", "message": LOGS["b3"][0]["message"]}
    b1 = [LOGS["b1"][0], LOGS["b1"][3], LOGS["b1"][2], late]
    changed = {"p1": LOGS["p1"][:1], "b1": b1, "b3": LOGS["b3"][2:], "s3": []}
    code, told = validate(logs(**changed))
    assert (code, told.splitlines()[0]) == (1, "unfinished: 8 lines, 7 steps")
    assert "delivered is violated after step 7" in told


@pytest.mark.parametrize(
    ("node", "line", "why"),
    [
        ("b1", '{"do": "tkae"}', 'b1.ndjson:1: do = "tkae"; there are take, returned'),
        ("b1", "take", "b1.ndjson:1: no JSON"),
        ("b1", "[]", "b1.ndjson:1: no object"),
        ("b1", '{"do": "left", "by": "b9"}', 'b1.ndjson:1: by = "b9"; the scenario has no such'),
        ("p1", '{"do": "publish", "event": "e9"}', 'p1.ndjson:1: event = "e9"; the scenario has'),
        ("b1", '{"do": "left"}', "b1.ndjson:1: left has no by"),
        ("b1", '{"do": "detach", "why": 1}', "why says nothing to detach; begin a remark with x-"),
        ("b1", '{"do": "detach", "sends": 1}', "sends = 1; an object is meant"),
        ("b9", '{"do": "end"}', "b9.ndjson: the scenario has no b9"),
    ],
)
@pytest.mark.integration
def test_what_makes_no_sense_is_refused_with_its_place(
    logs: Write, node: str, line: str, why: str
) -> None:
    code, told = validate(logs(**{node: [line + "\n"]}))
    assert (code, told.count("\n")) == (2, 1)
    assert why in told


def test_a_folder_without_logs_is_refused(tmp_path: Path) -> None:
    assert validate(tmp_path) == (
        2,
        f"roamcheck: error: {tmp_path}: no logs; each node writes its own, NAME.ndjson\n",
    )


def test_tests_claim_things_of_logs(logs: Write, pytester: pytest.Pytester) -> None:
    folder = logs(s3=LOGS["s3"][:1])
    pytester.makepyfile(f"""
        def test_whole(roamcheck):
            roamcheck.log({str(folder)!r}, of="broker-migration-publish").is_a_run()

        def test_order(roamcheck):
            log = roamcheck.log({str(folder)!r}, of="broker-migration-publish")
            log.holds("publisher-order")
    """)
    result = pytester.runpytest("-p", "no:cacheprovider")
    result.assert_outcomes(passed=1, failed=1)
    result.stdout.fnmatch_lines(["*unfinished: 12 lines, 11 steps"])


def test_clearing_the_state_cache_keeps_step_numbers(
    logs: Write, monkeypatch: pytest.MonkeyPatch
) -> None:
    late = {"do": "returned", "from": "b3", "message": LOGS["b3"][0]["message"]}
    b1 = [LOGS["b1"][0], LOGS["b1"][3], LOGS["b1"][2], late]
    folder = logs(p1=LOGS["p1"][:1], b1=b1, b3=LOGS["b3"][2:], s3=[])
    monkeypatch.setattr(validation, "MAX_CACHED_STATES", 3)
    result = api.validate(folder, "broker-migration-publish")
    assert result.violations["delivered"][0] == len(result.explanation.steps) == 7
