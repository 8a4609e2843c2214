"""The judge tells right protocols from wrong ones, in every tool."""

from pathlib import Path

import pytest

from roamcheck import check, replay
from support.commands import roamcheck as command

MODELS = Path(__file__).with_name("pubsub_protocols.py")
SMALL = {"brokers": 2, "moves": 1, "events": 1, "topics": "a"}
NO_SERVICE = {"no_loss", "service_resumes"}


@pytest.mark.parametrize(
    ("name", "params", "failures"),
    [
        ("archive", {"kinds": "announced-move+unsubscribe", "brokers": 1}, set()),
        ("archive", {"kinds": "crash-volatile", "brokers": 1}, {"no_loss"}),
        ("on_disk", {"kinds": "crash-volatile"}, set()),
        ("archive", {"moves": 0, "radio_losses": 1}, NO_SERVICE),
        ("per_filter", {"topics": "a+b", "brokers": 1}, set()),
        ("per_filter", {"topics": "ab", "brokers": 1}, {"no_duplicate"}),
        ("home_agent", {}, set()),
        ("proactive", {"brokers": 3}, {"no_loss"}),
        ("soft_state", {"brokers": 1}, set()),
        ("short_lease", {"brokers": 1}, NO_SERVICE),
        ("mute", {"moves": 0}, NO_SERVICE),
        ("ticking", {"moves": 0}, {"rests", "something_is_owed"}),
        ("periodic_echoing", {}, {"rests_again", "service_resumes"}),
    ],
)
def test_a_check_finds_exactly_the_failures(name, params, failures):
    accept = ["never-rests"] if "rests" in failures else []  # the doubt repeats that failure
    result = check(f"{MODELS}:{name}", params=SMALL | params, accept=accept)
    assert {name for name, each in result.properties.items() if not each.ok} == failures
    assert failures or result.ok


def test_an_event_that_was_not_asked_for_is_a_phantom():
    params = SMALL | {"brokers": 1, "moves": 0, "topics": "a+b"}
    result = check(f"{MODELS}:unfiltered", params=params)
    assert [name for name in result if result[name].failed] == ["no_phantom"]


def hunted(name, folder, *options):
    sizes = "--nodes", 2, "--seeds", 6, "--steps", 300
    return command("hunt", f"{MODELS}:{name}", *sizes, *options, cwd=folder)


@pytest.mark.parametrize("name", ["home_agent", "soft_state"])
def test_a_correct_protocol_passes_a_hunt(name, tmp_path):
    done = hunted(name, tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr


@pytest.mark.parametrize("name", ["mute", "counting", "escalating", "periodic_echoing"])
def test_a_mute_or_restless_protocol_fails_a_plain_hunt(name, tmp_path):
    done = hunted(name, tmp_path, "--first")
    assert done.returncode in (1, 3), done.stdout + done.stderr


def test_every_tree_is_checked_within_the_models_own_limits():
    result = check(f"{MODELS}:proactive", nodes=2, params={"moves": 1, "events": 1})
    assert result.ok
    assert "own limits on moves" in str(result)
    assert "from `may`" not in str(result)
    assert "judge.py" not in str(result)
    assert "lifted" not in str(result)


def test_a_trace_replays(tmp_path):
    check(f"{MODELS}:mute", params=SMALL)["no_loss"].trace.save(tmp_path / "lost.jsonl")
    assert replay(tmp_path / "lost.jsonl", str(MODELS)).property == "no_loss"


def test_the_pytest_fixture_takes_a_protocol(roamcheck):
    roamcheck(f"{MODELS}:archive", params=SMALL).holds()
