"""`validate` classifies logs as an execution of the model, a prefix of one, or neither."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from roamcheck.app import api
from roamcheck.checker.logs import best_first, validation
from support.commands import roamcheck
from support.tables import sample

pytest_plugins = ["pytester"]

# As another implementation would write them: b1 forwards two events, then b3 migrates with s3.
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
        {"do": "take", "from": "b1", "message": {"kind": "PUB", "event": "e1", "sent_for": ["s3"]}},
        {"do": "take", "from": "b1", "message": {"kind": "PUB", "event": "e2", "sent_for": ["s3"]}},
        {"do": "migrate", "to": "b2"},
    ],
    "s3": [
        {"do": "take", "from": "b3", "message": {"kind": "PUB", "event": "e1", "sent_for": ["s3"]}},
        {"do": "take", "from": "b3", "message": {"kind": "PUB", "event": "e2", "sent_for": ["s3"]}},
    ],
}
BMIG = {"kind": "BMIG", "children": [{"subscriber": "s3", "t": 1, "h": 1}], "others": []}
Write = Callable[..., Path]


@pytest.fixture
def logs(tmp_path: Path) -> Write:
    """Return a function that writes the logs, with some of them replaced."""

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


def validate(folder: Path, *args: str) -> tuple[int, str]:
    """Run `roamcheck validate` and return its exit code and output."""
    target = [] if "--of" in args else ["--of", "broker-migration-publish"]
    process = roamcheck("validate", folder, *target, *args)
    return process.returncode, process.stdout + process.stderr


def test_logs_whose_pubs_list_no_recipients_need_the_table_or_their_stored_scenario(logs: Write):
    folder = logs()
    for path in folder.glob("*.ndjson"):
        path.write_text(path.read_text().replace('"sent_for": ["s3"]', '"sent_for": []'))
    assert "yes, with --reading return-to=table" in validate(folder)[1]
    (folder / "scenario.toml").write_text('[readings]\nreturn-to = "table"\n')
    assert validate(folder)[0] == 0


def test_validation_accepts_node_logs_without_a_global_order(logs: Write, tmp_path: Path) -> None:
    trace = tmp_path / "run.jsonl"
    code, output = validate(logs(), "--trace", str(trace), "--tell")
    assert (code, output.splitlines()[0]) == (0, "a run of the model: 13 lines, 12 steps")
    assert "b3 migrates from b1 to b2" in output
    command = [sys.executable, "-m", "roamcheck", "replay", str(trace)]
    replayed = subprocess.run(command, capture_output=True, text=True, timeout=60)
    assert (replayed.returncode, ", 12 steps" in replayed.stdout) == (0, True)


def test_log_line_that_contradicts_the_model_is_reported_with_the_expected_sends(
    logs: Write,
) -> None:
    delivery = {**LOGS["b1"][0], "sends": {}}
    code, output = validate(logs(b1=[delivery, *LOGS["b1"][1:]]))
    assert code == 1
    assert output.startswith("not a run of the model: 2 lines")
    assert "b1.ndjson:1:" in output
    assert 'b1 sends nothing, but the model sends [{"kind": "PUB", "event": "e1"' in output


def test_logged_run_with_an_undelivered_message_is_reported_as_unfinished(logs: Write) -> None:
    code, output = validate(logs(s3=LOGS["s3"][:1]))
    assert (code, output.splitlines()[:2]) == (
        3,
        ["unfinished: 12 lines, 11 steps", "  deliver(b3, s3) is still enabled, and is in no log"],
    )


def test_truncated_log_is_accepted_as_a_prefix(logs: Write) -> None:
    code, output = validate(logs(end=False, s3=[LOGS["s3"][0], '{"do": "ta']))
    assert code == 3
    assert "s3.ndjson: skipped its incomplete last line" in output


def test_log_validation_leaves_a_node_without_a_log_unconstrained(logs: Write) -> None:
    folder = logs()
    (folder / "b2.ndjson").unlink()
    (folder / "s3.ndjson").unlink()
    assert validate(folder)[0] == 0


def test_log_rejection_names_the_assumption_that_the_network_breaks(logs: Write) -> None:
    returned = {"do": "returned", "from": "b3", "message": LOGS["b3"][1]["message"]}
    b1 = [*LOGS["b1"][:3], returned, LOGS["b1"][3]]
    code, output = validate(logs(b1=b1, b2=[*LOGS["b2"]]))
    assert code == 1
    assert "is it a run under another assumption? yes, with in-flight = doubtful" in output


def test_log_validation_reports_a_violation_in_an_unfinished_run(logs: Write) -> None:
    late = {"do": "returned", "from": "b3", "message": LOGS["b3"][0]["message"]}
    b1 = [LOGS["b1"][0], LOGS["b1"][3], LOGS["b1"][2], late]
    changed = {"p1": LOGS["p1"][:1], "b1": b1, "b3": LOGS["b3"][2:], "s3": []}
    code, output = validate(logs(**changed))
    assert (code, output.splitlines()[0]) == (1, "unfinished: 8 lines, 7 steps")
    assert "delivered is violated after step 7" in output


@pytest.mark.parametrize(
    ("node", "line", "why"),
    sample(
        [
            ("b1", '{"do": "tkae"}', 'b1.ndjson:1: do = "tkae"; expected one of take, returned'),
            ("b1", "take", "b1.ndjson:1: invalid JSON"),
            ("b1", "[]", "b1.ndjson:1: not a JSON object"),
            ("b1", '{"do": "left", "by": "b9"}', 'b1.ndjson:1: by = "b9"; the model has no such'),
            ("p1", '{"do": "publish", "event": "e9"}', 'p1.ndjson:1: event = "e9"; the model has'),
            ("b1", '{"do": "left"}', "b1.ndjson:1: left lacks the key by"),
            (
                "b1",
                '{"do": "detach", "why": 1}',
                "unknown key why for detach; prefix your own keys",
            ),
            ("b1", '{"do": "detach", "sends": 1}', "sends = 1; expected an object"),
            ("b9", '{"do": "end"}', "b9.ndjson: the model has no node b9"),
        ],
        rows=2,
    ),
)
def test_malformed_log_line_is_rejected_with_its_location(
    logs: Write, node: str, line: str, why: str
) -> None:
    code, output = validate(logs(**{node: [line + "\n"]}))
    assert (code, output.count("\n")) == (2, 1)
    assert why in output


def test_log_validation_rejects_a_folder_without_logs(tmp_path: Path) -> None:
    assert validate(tmp_path) == (
        2,
        f"roamcheck: error: {tmp_path}: no logs found; expected one NODE.ndjson per node\n",
    )


def test_pytest_fixture_validates_logs_against_the_model(
    logs: Write, pytester: pytest.Pytester
) -> None:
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


def test_clearing_the_log_validators_state_cache_keeps_step_numbers(
    logs: Write, monkeypatch: pytest.MonkeyPatch
) -> None:
    late = {"do": "returned", "from": "b3", "message": LOGS["b3"][0]["message"]}
    b1 = [LOGS["b1"][0], LOGS["b1"][3], LOGS["b1"][2], late]
    folder = logs(p1=LOGS["p1"][:1], b1=b1, b3=LOGS["b3"][2:], s3=[])
    monkeypatch.setattr(validation, "MAX_CACHED_STATES", 3)
    result = api.validate(folder, "broker-migration-publish")
    assert result.violations["delivered"][0] == len(result.explanation.steps) == 7


@pytest.mark.parametrize("stride", [1, 2, 100])
def test_storing_forced_steps_as_one_visit_keeps_the_execution(
    logs: Write, monkeypatch: pytest.MonkeyPatch, stride: int
) -> None:
    folder = logs()
    expected = api.validate(folder, "broker-migration-publish").explanation
    monkeypatch.setattr(best_first, "LONG_LOG_LINES", 0)
    monkeypatch.setattr(best_first.Frontier, "max_stride", stride)
    assert api.validate(folder, "broker-migration-publish").explanation == expected
