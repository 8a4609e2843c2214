"""Log validation of networks with fault budgets, partitions, TCP and time."""

import json
from dataclasses import dataclass, replace
from pathlib import Path
from random import Random

import pytest

from roamcheck import Network, check, load, validate
from roamcheck.checker.logs.best_first import LogSearch
from roamcheck.checker.logs.marker import add_marker, append_log
from roamcheck.checker.logs.validation import Conformance
from roamcheck.checker.support.storage.files import FileError
from roamcheck.model.runtime.log import RAISED
from support.commands import roamcheck
from support.logs import random_logs, save_logs
from support.tables import sample

FOLDER = Path(__file__).parents[2] / "model/compiler/faults/cases"
MODELS = [
    ("deaf_leader", {"latency": 1}),
    ("dial", {"retry": "timer", "transport": "tcp", "latency": 1}),
    ("download", {"disconnects": 1, "partitions": 1}),
    ("election", {"partitions": 1}),
    ("fischer", {"wait": 2}),
    ("heartbeat", {"election": 0.1}),
    ("lease", {"keeps": 10}),
    ("redial", {"transport": "tcp"}),
    ("replicate", {"fault": "budget"}),
    ("resubscribe", {"partitions": 1, "disconnects": 1}),
    ("retry", {"capacity": 1, "latency": 2}),
    ("stale_write", {}),
    ("takeover", {"disconnects": 3}),
    ("vote", {}),
]


def case(name, **params):
    return load(str(FOLDER / f"{name}.py"), params=params)


def take(sender, message):
    return {"do": "take", "from": sender, "message": message}


def timeout(name):
    return {"do": "timeout", "to": name}


def takeover_logs(**fields):
    return {
        "client": [{"do": "left", "by": "broker"}, {"do": "attach", "to": "broker"}],
        "broker": [{"do": "joined", "by": "client", **fields}, {"do": "left", "by": "client"}],
    }


def vote_logs(restarts):
    voter = [take("a", "vote?"), *[{"do": "restart"}] * restarts, take("b", "vote?")]
    return {"voter": voter, "a": [take("voter", "granted")], "b": [take("voter", "granted")]}


@pytest.mark.parametrize(("name", "params"), sample(MODELS, rows=2))
def test_random_executions_are_accepted_without_invented_violations(name, params, tmp_path):
    system = case(name, **params)
    for seed in range(6):
        logs, has_ended, violated = random_logs(system, seed, 80)
        result = validate(save_logs(tmp_path, logs, has_ended or seed % 2), system)
        assert result.explanation.lines == sum(map(len, logs.values())), result
        assert result.verdict is Conformance.RUN or not has_ended
        assert result.violations.keys() <= violated
        assert not result.undecided


@pytest.mark.parametrize(("name", "params"), sample(MODELS, rows=3))
def test_corrupted_logs_are_rejected(name, params, tmp_path, monkeypatch):
    system = case(name, **params)
    monkeypatch.setattr(type(system.deployment), "alternatives", lambda _: ())
    for seed, key in enumerate(("sends", "changes", "message")):
        logs, *_ = random_logs(system, seed, 20)
        node = max(logs, key=lambda node: len(logs[node]))
        if key == "message" or not logs[node]:
            logs[node].append(take(min(logs.keys() - {node}), "forged"))
        else:
            Random(seed).choice(logs[node])[key] = {node: ["forged"]}
        result = validate(save_logs(tmp_path, logs), system)
        assert result.verdict is Conformance.NONE, result
        assert node in [mismatch[0] for mismatch in result.explanation.mismatches]


@pytest.mark.parametrize("fields", [{}, {"connection": 1}, {"connection": None}])
def test_connection_number_is_optional(fields, tmp_path):
    result = validate(save_logs(tmp_path, takeover_logs(**fields)), case("takeover"))
    assert (result.verdict, [*result.violations]) == (Conformance.RUN, ["online"])


def test_wrong_connection_number_is_a_mismatch(tmp_path):
    result = validate(save_logs(tmp_path, takeover_logs(connection=0)), case("takeover"))
    assert result.verdict is Conformance.NONE
    assert "the model expects connection = 1" in str(result)


@pytest.mark.parametrize("number", [-1, True, "1", 1.0, [1]])
def test_malformed_connection_number_is_refused(number, tmp_path):
    with pytest.raises(FileError, match=r"broker.ndjson:1: connection = .*non-negative integer"):
        validate(save_logs(tmp_path, takeover_logs(connection=number)), case("takeover"))


@pytest.mark.parametrize(
    ("name", "params", "logs", "hint"),
    [
        ("takeover", {"transport": "link"}, takeover_logs(), "transport = tcp"),
        ("takeover", {"disconnects": 0}, takeover_logs(), "disconnects = ALL"),
        ("vote", {}, vote_logs(2), "crashes = 2"),
        ("vote", {"crashes": 0}, vote_logs(1), "crashes = ALL"),
        (
            "retry",
            {"latency": 1},
            {"sender": [timeout("retry")] * 4, "receiver": []},
            "latency = None",
        ),
    ],
)
def test_rejected_logs_name_an_assumption_under_which_they_fit(name, params, logs, hint, tmp_path):
    result = validate(save_logs(tmp_path, logs), case(name, **params))
    assert (result.verdict, result.alternative) == (Conformance.NONE, hint)


def test_capacity_is_ignored(tmp_path):
    sender = [*[timeout("retry")] * 3, take("receiver", "ack")]
    save_logs(tmp_path, {"sender": sender, "receiver": [take("sender", "data")] * 3})
    assert validate(tmp_path, case("retry", capacity=1)).ok


def test_log_without_end_does_not_stop_time_for_other_nodes(tmp_path):
    logs = {"leader": [timeout("heartbeat")] * 20, "f1": []}
    result = validate(save_logs(tmp_path, logs, has_end=False), case("heartbeat", n=1))
    assert (result.verdict, result.explanation.lines) == (Conformance.UNFINISHED, 20)
    assert not result.violations


@pytest.mark.parametrize("has_end", [False, True])
def test_missing_delivery_is_blamed_on_a_partition_only_if_the_logs_ended(has_end, tmp_path):
    save_logs(tmp_path, {"a": [], "b": [], "c": []}, has_end)
    result = validate(tmp_path, case("replicate", fault="budget"))
    assert [*result.violations] == ["converges"] * has_end


@dataclass(frozen=True)
class Alarm:
    seconds: tuple[int, int]
    has_rung: bool = False

    def timers(self):
        return {} if self.has_rung else {"ring": self.seconds}

    def timeout(self, _):
        return replace(self, has_rung=True)


def b_first(a, b):
    return b.has_rung or not a.has_rung


def validate_alarms(folder, latest):
    nodes = {"a": Alarm((1, latest)), "b": Alarm((20, 20))}
    save_logs(folder, {node: [timeout("ring")] for node in nodes})
    return validate(folder, Network(nodes, latency=1, always=[b_first]))


def test_violation_is_reported_only_if_every_matching_execution_has_it(tmp_path):
    assert [*validate_alarms(tmp_path, 19).violations] == ["b_first"]
    result = validate_alarms(tmp_path, 20)
    assert (result.ok, result.ambiguous) == (True, ("b_first",))
    assert "violates no property" not in str(result)


def test_violation_is_undecided_if_the_search_for_another_execution_gives_up(
    tmp_path, monkeypatch, roamcheck
):
    def best_match(search, find=LogSearch.best_match):
        match = find(search)
        search.max_stalled_states = 1
        return match

    monkeypatch.setattr(LogSearch, "best_match", best_match)
    result = validate_alarms(tmp_path, 19)
    assert (result.exit_code, result.undecided, result.violations) == (3, ("b_first",), {})
    with pytest.raises(pytest.fail.Exception, match="b_first may be violated"):
        roamcheck.log(tmp_path, of=result.system).holds("b_first")


def test_search_that_gives_up_does_not_reject_the_logs(tmp_path, monkeypatch):
    monkeypatch.setattr(LogSearch, "max_stalled_states", 1)
    result = validate_alarms(tmp_path, 20)
    assert (result.verdict, result.explanation.gave_up) == (Conformance.UNFINISHED, True)


class BrokenAlarm(Alarm):
    def timeout(self, _):
        raise ValueError("no bell")


def test_time_passes_until_the_logged_exception(tmp_path):
    network = Network({"a": BrokenAlarm((3, 3))}, latency=1)
    save_logs(tmp_path, {"a": [{RAISED: check(network).to_json()["exception"]}]}, has_end=False)
    result = validate(tmp_path, network)
    assert (result.verdict, result.violations["no_exception"][0]) == (Conformance.RUN, 4)


def test_trace_of_timed_logs_replays(tmp_path):
    save_logs(tmp_path, random_logs(case("lease"), 0, 80)[0])
    model, trace = FOLDER / "lease.py", tmp_path / "run.jsonl"
    assert roamcheck("validate", tmp_path, "--of", model, "--trace", trace).returncode == 0
    replayed = roamcheck("replay", trace, "--model", model)
    assert (replayed.returncode, replayed.stderr) == (0, "")


def test_a_log_gets_the_newest_marker_once(tmp_path):
    lines = [json.dumps(line) + "\n" for line in (timeout("t"), take("a", 1))]
    for line in lines:
        append_log(tmp_path / "a.ndjson", line.encode())
    text = (tmp_path / "a.ndjson").read_text()
    assert text == add_marker("".join(lines))
    assert json.loads(text.splitlines()[0])["x-format"] == "roamcheck-log/4"


def test_delivery_may_stand_for_the_retransmission_of_a_lost_frame():
    """In this recorded run, b3 sends frame 3 twice, and s1 receives only the second copy."""
    result = validate(Path(__file__).with_name("lost_frame"))
    assert (result.verdict, result.explanation.lines) == (Conformance.RUN, 30)
