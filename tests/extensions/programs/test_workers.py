"""`--workers`: other processes run the executions, and nothing in the result depends on that."""

import asyncio
import logging
import os
import random
import threading
from dataclasses import replace
from pathlib import Path

import pytest
from click.testing import CliRunner

from roamcheck import ModelError, Network, Program, RoamcheckError, check
from roamcheck.app.cli.commands.check import check as check_command
from roamcheck.programs.live.ending import SETTLING
from roamcheck.programs.searches.deviations import gate, workers
from roamcheck.programs.searches.deviations.runner import PlanRunner
from support.tables import sample

from .models.gated import (
    Raising,
    Server,
    Timing,
    at_most_two,
    has_both,
    in_order,
    is_reversed,
    network,
)

MODEL = f"{Path(__file__).parent / 'models' / 'gated.py'}:collector"
REVERSALS = []


class Logging(Server):
    def on_reversed(self):
        try:
            raise KeyError("out of order")
        except KeyError:
            logging.getLogger("server").exception("cannot serve")


class Counting(Server):
    def on_reversed(self):
        REVERSALS.append(1)


class Expiring(Server):
    def on_reversed(self):
        asyncio.get_running_loop().call_later(7200, self.received.append, b"c")


class Spinning(Server):
    def on_reversed(self):
        while True:
            pass


class Tossing(Program):
    overlaps = 0

    async def main(self):
        for _ in range(10):
            random.choice("ab")
            await asyncio.sleep(1)


def never_reversed(server):
    return server.received == [b"a", b"b"]


NETWORKS = {
    "holds": lambda: network(always=[at_most_two], eventually_always=[has_both]),
    "violated": lambda: network(always=[in_order, at_most_two], sometimes=[is_reversed]),
    "exception": lambda: network(Raising(), always=[at_most_two]),
    "logged": lambda: network(Logging(), always=[at_most_two]),
    "global": lambda: network(Counting(), always=[at_most_two]),
    "epilogue": lambda: network(Expiring(beats=True), always=[at_most_two]),
    "unsettled": lambda: network(Server(beats=True), eventually_always=[never_reversed]),
    "crash": lambda: network(crashes={"server": 1}, eventually_always=[has_both]),
    "bound": lambda: network(always=[at_most_two], constraint=in_order),
}


def described(result):
    """All that is printed, with the traces. The steps that were spent may differ."""
    stats = replace(result.stats, seconds=0, transitions=0, depth=0)
    return result.exit_code, str(replace(result, stats=stats)), result.warnings, stats.levels


@pytest.fixture
def own_plans(monkeypatch):
    """The plans that the main process has run itself."""
    plans = []
    execute = PlanRunner.execute

    def counting(runner, plan, *arguments):
        plans.append(plan)
        return execute(runner, plan, *arguments)

    monkeypatch.setattr(PlanRunner, "execute", counting)
    return plans


@pytest.mark.parametrize("name", sample(NETWORKS, rows=1, seed=13))
def test_the_result_does_not_depend_on_the_workers(name, monkeypatch):
    # The server that beats would otherwise get a thousand steps to settle.
    monkeypatch.setattr(SETTLING, "least_steps", 100)
    alone, shared = (check(NETWORKS[name](), deviations=1, workers=n) for n in (1, 3))
    assert described(alone) == described(shared)


def test_the_workers_run_most_of_level_two(own_plans):
    result = check(Network({"a": Tossing()}, always=[lambda a: True]), deviations=2, workers=2)
    assert result.stats.levels.executions == (1, 10, 45)
    assert len(own_plans) < 10


def test_a_refusal_in_a_worker_is_the_usual_one():
    with pytest.raises(ModelError, match="process_time"):
        check(network(Timing(), always=[at_most_two]), deviations=1, workers=2)


@pytest.mark.slow
def test_an_endless_loop_in_a_worker_is_the_usual_error(monkeypatch):
    monkeypatch.setenv("ROAMCHECK_HANDLER_TIMEOUT", "0.4")
    with pytest.raises(ModelError, match="did not return"):
        check(network(Spinning(), always=[at_most_two]), deviations=1, workers=2)


@pytest.fixture
def dying_workers(monkeypatch):
    monkeypatch.setattr(workers.Speculator, "outcome", lambda *_: os._exit(9))


@pytest.mark.usefixtures("dying_workers")
def test_a_worker_that_dies_is_an_error():
    with pytest.raises(RoamcheckError, match="a worker process exited"):
        check(NETWORKS["holds"](), deviations=1, workers=2)


@pytest.mark.usefixtures("dying_workers")
def test_a_worker_that_dies_loses_no_violation():
    model = network(always=[at_most_two, lambda server: not server.received])
    result = check(model, deviations=1, workers=2)
    assert result.exit_code == 1
    assert "a worker process exited" in result["at_most_two"].reason


def test_workers_serve_a_check_in_another_thread():
    results = []
    thread = threading.Thread(
        target=lambda: results.append(check(NETWORKS["holds"](), deviations=1, workers=2))
    )
    thread.start()
    thread.join()
    assert results[0].ok


@pytest.mark.parametrize(
    ("options", "patience", "forks"),
    [
        pytest.param([], 0, True, marks=pytest.mark.slow),
        ([], 600, False),
        pytest.param(["--workers", "1"], 0, False, marks=pytest.mark.slow),
    ],
)
def test_the_command_takes_all_cores_if_it_lasts(options, patience, forks, monkeypatch, tmp_path):
    started = []
    request = workers.ForkedWorker.request
    monkeypatch.setattr(gate, "SECONDS_BEFORE_WORKERS", patience)
    monkeypatch.setattr(gate, "unasked_workers", lambda: 2)
    monkeypatch.setattr(
        workers.ForkedWorker, "request", lambda *a: started.append(a) or request(*a)
    )
    arguments = [MODEL, "--deviations", "1", "--traces", str(tmp_path), *options]
    assert CliRunner().invoke(check_command, arguments).exit_code == 1
    assert bool(started) == forks


def test_the_fixture_takes_workers(roamcheck, own_plans):
    checked = roamcheck(NETWORKS["holds"](), deviations=1, workers=2)
    checked.holds("at_most_two")
    assert len(own_plans) < sum(checked.result.stats.levels.executions) / 2
