"""`Open`, `Close` and `open_failed` in `check`, `run` and `validate`."""

import json

import pytest

from roamcheck import Close, Crash, ModelError, Open, Restart, check, validate
from roamcheck.model.compiler.dialling import enqueue, make_request
from support.commands import roamcheck
from support.dialling import dial, scripted
from support.tables import sample

OPEN, CLOSE, CRASH = Open("server"), Close("server"), Crash("server")
SCRIPTS = {
    "open": ((OPEN,), ("opened",)),
    "open twice": ((OPEN, OPEN), ("opened",)),
    "open an existing link": ((OPEN,), (), True),
    "redial": ((CLOSE, OPEN), ("down", "opened"), True),
    "redial without a link": ((CLOSE, OPEN), ("opened",)),
    "open and close": ((OPEN, CLOSE), ("opened", "down")),
    "open and close an existing link": ((OPEN, CLOSE), ("down",), True),
    "peer is down": ((OPEN,), ("failed",), False, [CRASH]),
    "redial a peer that is down": ((CLOSE, OPEN), ("down", "failed"), True, [CRASH]),
    "crash discards the request": ((OPEN,), (), False, [], [Crash("client"), Restart("client")]),
}


@pytest.mark.parametrize("engine", ["tabled", "reference"])
@pytest.mark.parametrize("script", sample(SCRIPTS, rows=15))
def test_opening_or_closing_a_link_calls_the_expected_handlers(script, engine):
    assert check(scripted(*SCRIPTS[script]), engine=engine)["has_events"].status == "holds"


@pytest.mark.parametrize(
    ("retry", "status", "states"),
    [("never", "violated", 8), ("timer", "holds", 8), ("failure", "holds", 6)],
)
def test_client_is_guaranteed_to_connect_only_if_it_retries(retry, status, states):
    result = check(dial(retry), max_states=100)
    assert result["accepted"].status == "holds"
    assert (result["connected"].status, result.stats.states) == (status, states)


def test_link_request_is_dropped_only_if_it_repeats_the_latest_one_for_that_peer():
    opens, closes, other = (make_request([send]) for send in (OPEN, CLOSE, Open("other")))
    assert enqueue((), [opens, other, opens, other]) == (opens, other)
    assert enqueue((), [opens, closes, opens]) == (opens, closes, opens)


@pytest.mark.parametrize(
    ("send", "message"), [(Open("nobody"), "no node 'nobody'"), (Close("client"), "to itself")]
)
def test_link_request_to_an_unknown_node_or_to_itself_raises_model_error(send, message):
    with pytest.raises(ModelError, match=message):
        check(scripted((send,), ()))


@pytest.mark.parametrize("crashes", [[CRASH], []])
def test_log_validation_accepts_a_failed_connect_only_if_the_peer_can_be_down(crashes, tmp_path):
    lines = [
        {"do": "take", "from": None, "message": "go"},
        {"do": "open_failed", "to": "server"},
        {"do": "end"},
    ]
    (tmp_path / "client.ndjson").write_text("".join(json.dumps(line) + "\n" for line in lines))
    result = validate(tmp_path, scripted((OPEN,), ("failed",), before=crashes))
    assert result.verdict.value == ("a run of the model" if crashes else "not a run of the model")


@pytest.mark.parametrize(
    "network",
    sample(
        [*(f"scripted{args}" for args in SCRIPTS.values()), "dial('timer')", "dial('failure')"],
        rows=4,
    ),
)
def test_run_command_opens_and_closes_links_as_the_model_does(network, tmp_path):
    (tmp_path / "dialler.py").write_text(
        "from roamcheck import Close, Crash, Open, Restart\n"
        f"from support.dialling import dial, scripted\nnetwork = {network}\n"
    )
    options = ["--tasks", "--seeds", 6, "--for", 5, "--json", "-"]
    done = roamcheck("run", "dialler.py:network", *options, cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    assert {run["verdict"] for run in json.loads(done.stdout)["runs"]} == {"a run of the model"}
