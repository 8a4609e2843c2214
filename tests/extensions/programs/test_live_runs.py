"""`search` runs programs forward on live loops, and takes only steps that `check` has too."""

import asyncio
import json
import os
import subprocess
import sys
from contextlib import suppress

import pytest

from roamcheck import ModelError, Network, Program
from roamcheck.checker.hunts.sampling import live_runs
from roamcheck.checker.support.options import STRATEGIES
from roamcheck.programs.live.confirmation.confirmer import Confirmer
from roamcheck.programs.live.confirmation.following import StepFollower
from roamcheck.programs.searches.random_failures import RandomFailures
from support.commands import press_ctrl_c
from support.sampling import search
from support.tables import sample as sample_rows

from .models import sampled
from .models.sampled import NETWORKS, Pinger, Store, grows, pings

pytestmark = pytest.mark.usefixtures("only_random_runs")


def sample(network, **options):
    return search(network, **{"examples": 5, "compare": 0, "strategy": "random", **options})


@pytest.fixture
def repeats(monkeypatch):
    """The inputs that each run has given again, to bring a program back to an earlier state."""
    counts = []
    walk = live_runs.LiveRuns.walk

    def counting(runs, *arguments):
        before = runs.executor.objects.repeated_inputs
        result = walk(runs, *arguments)
        counts.append(runs.executor.objects.repeated_inputs - before)
        return result

    monkeypatch.setattr(live_runs.LiveRuns, "walk", counting)
    return counts


@pytest.mark.parametrize("name", sample_rows(NETWORKS, rows=1, seed=1))
def test_every_sampled_state_is_one_of_the_guarded_model(name, monkeypatch, repeats):
    followed = []

    def follow(random_failures, run):
        lockstep = Confirmer(random_failures.live, random_failures.unconfirmed).lockstep
        follower = StepFollower(lockstep, random_failures.ledger.graph, (), compares_all=True)
        followed.append(len(follower.follow(run).steps))
        return []

    monkeypatch.setattr(RandomFailures, "failures_of", follow)
    examples = 3 if name in ("crash", "tcp") else 6
    result = sample(NETWORKS[name](), examples=examples, steps=40, strategy="swarm")
    assert result.stats.live_examples == len(followed) == examples
    assert sum(followed) > 3 * examples
    assert name in ("every_step", "constraint") or not any(repeats)


@pytest.mark.parametrize(
    "options",
    [
        {},
        pytest.param({"every_step": [grows]}, marks=pytest.mark.slow),
        pytest.param({"constraint": sampled.few}, marks=pytest.mark.slow),
    ],
)
def test_a_long_run_repeats_few_inputs(options, repeats):
    network = pings(pinger={"pings": 10**6, "overlaps": 0}, **options)
    result = sample(network, examples=1, steps=600)
    assert result.stats.depth == 600 or "constraint" in options
    assert repeats[-1] <= (5 * 1_100 if "constraint" in options else 600 * len(options))


class Fragile(Store):
    def datagram_received(self, data, address):
        assert data != b"boom"
        super().datagram_received(data, address)


class Breaker(Pinger):
    async def main(self):
        loop = asyncio.get_running_loop()
        transport, _ = await loop.create_datagram_endpoint(lambda: self, remote_addr=("store", 1))
        transport.sendto(b"boom")


def test_an_exception_does_not_end_the_hunt():
    nodes = {"store": Fragile(), "pinger": Pinger(3, overlaps=0), "other": Breaker()}
    result = sample(Network(nodes, always=[lambda store: store.count < 3]), examples=50)
    assert len(result.traces) == 2
    assert result.stats.live_examples == result.stats.examples


class Late(Program):
    """Does something only after more steps than the guarded model is shown."""

    def __init__(self, path):
        self.path = path

    async def main(self):
        for _ in range(40):
            await asyncio.sleep(1)
        subprocess.run(["touch", self.path], check=False)


def test_a_refusal_late_in_a_run_ends_the_search(tmp_path):
    with pytest.raises(ModelError, match="subprocesses are not modelled"):
        sample(Network({"a": Late(str(tmp_path / "touched"))}))
    assert not (tmp_path / "touched").exists()


@pytest.mark.parametrize("strategy", sample_rows(STRATEGIES, rows=1))
def test_a_seed_gives_the_same_result_under_any_hash_seed(strategy, tmp_path):
    model = tmp_path / "model.py"
    with open(sampled.__file__, encoding="utf-8") as file:
        model.write_text(
            f"{file.read()}\ndef net():\n"
            "    return calls(crashes=1, partitions=1, always=[lambda caller: caller.replies"
            " != [b'HELLO\\n', b'']])\n"
        )
    command = [sys.executable, "-m", "roamcheck", "hunt", f"{model}:net", "--json", "-"]
    command += ["--strategy", strategy, "--seed", "3", "--seeds", "8", "--first"]
    results = []
    for hash_seed in "12":
        environment = {**os.environ, "PYTHONHASHSEED": hash_seed}
        (folder := tmp_path / hash_seed).mkdir()
        run = subprocess.run(command, env=environment, cwd=folder, capture_output=True, check=False)
        result = json.loads(run.stdout)
        results.append((run.returncode, result["examples"], result["steps"]))
    assert results[0] == results[1]


def test_an_interrupt_ends_a_run_at_its_next_step(monkeypatch):
    steps = []
    advance = live_runs.LiveRuns.advance

    def interrupting(runs, *arguments):
        steps.append(press_ctrl_c())
        return advance(runs, *arguments)

    monkeypatch.setattr(live_runs.LiveRuns, "advance", interrupting)
    with suppress(KeyboardInterrupt):
        sample(pings())
    assert len(steps) == 1
