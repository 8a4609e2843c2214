"""A failure that a search has seen is announced at once, and nothing that follows loses it."""

import asyncio
import json

import pytest

from roamcheck import Network, Program, replay
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.learned import Learned, RebuildWith
from roamcheck.programs.live.confirmation.confirmer import Confirmer
from roamcheck.programs.live.replays import LiveShrinker
from support.commands import press_ctrl_c
from support.commands import roamcheck as command
from support.sampling import search

pytestmark = pytest.mark.usefixtures("only_random_runs")
MODEL = """
import asyncio
from roamcheck import Network, Program

class Walker(Program):
    path = ""

    async def main(self):
        for _ in range(3):
            self.path += self.choose("ab")
            await asyncio.sleep(1)

def straight(walker):
    return len(walker.path) < 3 or "b" not in walker.path

def walk():
    return Network({"walker": Walker()}, always=[straight])
"""
RUN = "roamcheck-traces/walk.straight.unconfirmed.jsonl"
SEARCH = "hunt", "walk.py", "--strategy", "random", "--first"
GATE = "check", "walk.py", "--deviations", "1", "--first"


@pytest.fixture
def folder(tmp_path):
    (tmp_path / "walk.py").write_text(MODEL)
    return tmp_path


def stopped(folder, arguments, error=KeyboardInterrupt):
    """Run a command whose confirmation raises `error`."""

    def confirm(*_):
        assert (folder / RUN).exists()
        raise error

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Confirmer, "confirm", confirm)
        return command(*arguments, cwd=folder)


def replayed(folder, *options):
    return command("replay", RUN, "--model", "walk.py", *options, cwd=folder)


@pytest.mark.parametrize("arguments", [SEARCH, GATE])
def test_replay_confirms_the_run_of_an_interrupted_command(folder, arguments):
    done = stopped(folder, [*arguments, "--json", "out.json"])
    assert done.returncode == 130
    assert "fails on live objects" in done.stderr
    assert f"roamcheck replay {RUN}" in done.stdout
    entry = json.loads((folder / "out.json").read_text())["properties"]["straight"]
    assert (entry["verdict"], entry["unconfirmed"], entry["trace"]) == ("unknown", True, RUN)
    again = replayed(folder)
    assert again.returncode == 0
    assert "straight is violated" in again.stdout
    assert replayed(folder, "--steps-only").returncode == 1


def test_the_trace_replaces_the_run(folder):
    assert command(*SEARCH, cwd=folder).returncode == 1
    assert [path.name for path in (folder / RUN).parent.glob("[!.]*")] == ["walk.straight.jsonl"]


def test_the_run_of_a_refused_model_is_withdrawn(folder):
    done = stopped(folder, SEARCH, ModelError("it is impure"))
    assert (done.returncode, (folder / RUN).exists()) == (2, False)
    assert "is withdrawn" in done.stderr


def test_a_repaired_model_does_not_confirm_the_run(folder):
    stopped(folder, SEARCH)
    (folder / "walk.py").write_text(MODEL.replace('"ab"', '"acd"'))
    done = replayed(folder)
    assert done.returncode == 4
    assert "never confirmed" in done.stderr


def test_a_damaged_run_is_bad_input(folder):
    stopped(folder, SEARCH)
    first, rest = (folder / RUN).read_text().split("\n", 1)
    for damage in ({"start": 1}, {"start": {}}, {"choices": []}, {"calm": ["x"]}):
        header = json.loads(first)
        header["unconfirmed"] |= damage
        (folder / RUN).write_text(f"{json.dumps(header)}\n{rest}")
        done = replayed(folder)
        assert (done.returncode, "damaged" in done.stderr) == (2, True)


class Drawing(Program):
    """Fails only with the choices of its start. Its later ones make a confirmation rebuild."""

    is_done = False

    async def main(self):
        self.drawn = [self.choose("abcde") for _ in range(2)]
        await asyncio.sleep(1)
        self.side = self.choose("abc")
        self.is_done = True


def lucky(a):
    return not a.is_done or a.drawn != ["a", "a"]


def drawing(**options):
    return Network({"a": Drawing()}, always=[lucky], **options)


def sampled(network, **options):
    return search(network, strategy="random", compare=0, **options)


@pytest.mark.parametrize("seed", range(3))
def test_the_choices_of_the_start_outlive_a_rebuild(seed):
    assert sampled(drawing(), seed=seed).exit_code == 1


def test_a_failure_outlives_a_finer_tick(monkeypatch):
    def confirm(*_):
        monkeypatch.undo()
        raise RebuildWith(Learned(durations=frozenset({250_000})))

    unhindered = sampled(drawing(latency=0.5))["lucky"]
    monkeypatch.setattr(Confirmer, "confirm", confirm)
    found = sampled(drawing(latency=0.5))["lucky"]
    assert found.discovery.example == unhindered.discovery.example
    assert found.trace.length > unhindered.trace.length


def test_ctrl_c_during_a_rebuild_keeps_the_failure(monkeypatch):
    def shrink(_):
        monkeypatch.setattr(NetworkBuilder, "learn", interrupt)
        raise RebuildWith(Learned())

    def interrupt(*_):
        monkeypatch.undo()
        press_ctrl_c()

    monkeypatch.setattr(LiveShrinker, "shrink", shrink)
    result = sampled(drawing())
    assert result.stats.interrupted
    assert result["lucky"].failed


def test_the_api_returns_a_random_run_that_replays(monkeypatch, tmp_path):
    def confirm(*_):
        monkeypatch.undo()
        raise KeyboardInterrupt

    monkeypatch.setattr(Confirmer, "confirm", confirm)
    run = sampled(drawing(latency=0.5))["lucky"].unconfirmed_run
    assert "random_state" in run
    (tmp_path / "run.jsonl").write_text(run)
    assert replay(tmp_path / "run.jsonl", drawing(latency=0.5)).property == "lucky"
