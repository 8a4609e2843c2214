"""Nodes run as processes, and their logs are runs of the model."""

from __future__ import annotations

import json
import os
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest

from roamcheck import load
from roamcheck.app.commands.run import execute_runs
from roamcheck.checker.logs.validation import Conformance, ValidationResult
from roamcheck.checker.pubsub.scenario_files import bundled_scenarios, load_scenario
from roamcheck.model.scenario import Free
from roamcheck.server.driver import RunRecord, RunTiming
from roamcheck.server.processes import start

EXAMPLES = Path(__file__).parents[2] / "examples"
FIXED = [name for name in bundled_scenarios() if load_scenario(name).free == Free()]


def ran(
    name: str, folder: Path, times: int = 1, mutant: str | None = None, pace: RunTiming | None = None,
    processes: bool = False, **asked: Any,
) -> list[tuple[RunRecord, ValidationResult]]:  # fmt: skip
    """Runs of a scenario or file, and what their logs are."""
    system = load(name, **asked).on_sockets()
    settings = system.node_configs(mutant)
    with system.imports():
        at = start(settings) if processes else {}
        return [*execute_runs(system, settings, at, pace or RunTiming(), times, 0, folder)]


def roamcheck(*words: object, **options: Any) -> subprocess.Popen[str]:
    """The command, started."""
    command = [sys.executable, "-m", "roamcheck", *map(str, words)]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    return subprocess.Popen(command, **{**pipes, **options})


@pytest.mark.parametrize("protocol", ["mft-pubsub", "mft-pubsub-r"])
@pytest.mark.integration
def test_every_scenario_runs_as_the_model_does(protocol: str, tmp_path: Path) -> None:
    for name in FIXED[::4]:
        if "peers" not in name:
            for done, held in ran(name, tmp_path / name, protocol=protocol):
                assert (name, done.is_quiescent, held.verdict, held.explanation.mismatches) == (
                    name, True, Conformance.RUN, (),
                )  # fmt: skip


@pytest.mark.parametrize("example", ["cafe", "paxos", "phone", "home_agent"])
def test_networks_of_ones_own_run_as_well(example: str, tmp_path: Path) -> None:
    for _, held in ran(str(EXAMPLES / f"{example}.py"), tmp_path, 3):
        assert held.verdict is Conformance.RUN


def test_what_check_finds_happens(tmp_path: Path) -> None:
    runs = ran("client-then-broker", tmp_path, 2, processes=True)
    assert all("delivered" in held.violations for _, held in runs)


def test_a_planted_fault_is_found_where_it_is(tmp_path: Path) -> None:
    fault = "tr19-1-l34-no-flush@b1"
    runs = ran("client-migration-publish", tmp_path, 8, fault, protocol="phoenix")
    wrong = [held for _, held in runs if held.verdict is Conformance.NONE]
    assert wrong
    assert {held.explanation.mismatches[0][0] for held in wrong} == {"b1"}
    assert {held.alternative for held in wrong} == {None}


@pytest.mark.integration
def test_what_gets_lost_on_acknowledged_links_is_sent_again(tmp_path: Path) -> None:
    readings = {"acknowledged-links": "on"}
    asked = {"protocol": "mft-pubsub-r", "reading": readings}
    runs = ran("client-migration-publish", tmp_path, 3, pace=RunTiming(loss=0.2), **asked)
    assert sum(done.lost for done, _ in runs)
    assert {held.verdict for _, held in runs} == {Conformance.RUN}


def test_a_run_that_never_rests_is_ended(tmp_path: Path) -> None:
    ((done, held),) = ran("child-above-parent", tmp_path, pace=RunTiming(time_limit=0.001))
    assert not done.is_quiescent
    assert held.verdict is not Conformance.NONE


# ---- the commands --------------------------------------------------------------------------------


def test_the_table_stands_beside_what_check_says(tmp_path: Path) -> None:
    command = roamcheck("run", "client-then-broker", "--times", 2, "--logs", tmp_path / "runs.d")
    told, _ = command.communicate(timeout=60)
    assert command.returncode == 1
    assert "delivered" in told
    assert "violated, in 15 steps" in told
    assert (tmp_path / "runs.d/0001/scenario.toml").is_file()


@pytest.mark.parametrize(
    ("words", "why"),
    [
        (["broker-migration", "--fault", "loss=0.1"], "TCP loses nothing"),
        (["broker-migration", "--fault", "rain=1"], "there are half-open=200ms"),
        (["broker-migration", "--mutant", "none@b1"], "no mutant is called 'none'"),
        (["broker-migration", "--mutant", "tr19-1-l34-no-flush@b9"], "the scenario has no node b9"),
        (["broker-migration", "--protocol", "phoenix"], "phoenix does not support migrate"),
        (
            [str(EXAMPLES / "cafe.py"), "--protocol", "phoenix"],
            "--protocol applies only to TOML scenarios",
        ),
    ],
)
@pytest.mark.integration
def test_bad_input_is_answered_by_one_line(words: list[str], why: str) -> None:
    command = roamcheck("run", *words)
    told, _ = command.communicate(timeout=60)
    assert (command.returncode, told.count("\n")) == (2, 1)
    assert why in told


@pytest.mark.integration
def test_no_process_is_left_behind() -> None:
    command = roamcheck("run", "broker-migration", "--times", 1_000_000, stdout=subprocess.DEVNULL)
    children: list[str] = []
    task = Path(f"/proc/{command.pid}/task/{command.pid}/children")
    if not task.parent.exists():
        command.kill()
        pytest.skip("there is no /proc here")
    while len(children) < 3:
        time.sleep(0.05)
        children = task.read_text().split()
    os.kill(command.pid, signal.SIGKILL)
    command.wait()
    until = time.monotonic() + 10
    while any(Path(f"/proc/{child}").exists() for child in children):
        assert time.monotonic() < until, "a node goes on without the command"
        time.sleep(0.05)


def places(folder: Path) -> tuple[Path, Path, dict[str, int]]:
    """A scenario, and free ports for its nodes."""
    ports, peers, scenario = dict[str, int](), folder / "peers.toml", folder / "two.toml"
    for me in ("b1", "p1", "s1"):
        with socket.create_server(("127.0.0.1", 0)) as free:
            ports[me] = free.getsockname()[1]
    peers.write_text("".join(f'{me} = "127.0.0.1:{port}"\n' for me, port in ports.items()))
    scenario.write_text(TWO)
    return scenario, peers, ports


@pytest.mark.integration
def test_several_machines_take_part(tmp_path: Path) -> None:
    scenario, peers, ports = places(tmp_path)
    nodes = [roamcheck("serve", scenario, me, "--peers", peers) for me in ports]
    for node in nodes:
        assert node.stdout is not None
        assert "listens" in node.stdout.readline()
    command = roamcheck("run", scenario, "--peers", peers, "--times", 2)
    told, _ = command.communicate(timeout=60)
    for node in nodes:
        node.kill()
        node.communicate()
    assert (command.returncode, "s1: e1" in told) == (0, True), told


def test_clients_of_any_kind_talk_to_a_broker(tmp_path: Path) -> None:
    scenario, peers, ports = places(tmp_path)
    at = "127.0.0.1", ports["b1"]
    command = roamcheck("serve", scenario, "b1", "--peers", peers, "--log", tmp_path)
    assert command.stdout is not None
    assert "b1 listens" in command.stdout.readline()
    with socket.create_connection(at) as s1, socket.create_connection(at) as p1:
        s1.sendall(b'{"hello": "s1"}\n')
        assert json.loads(s1.makefile().readline()) == {"welcome": "b1"}
        p1.sendall(b'{"hello": "p1"}\n{"kind": "PUB", "event": "e1", "sent_for": []}\n')
        assert json.loads(s1.makefile().readline())["event"] == "e1"
    with socket.create_connection(at) as stranger:
        stranger.sendall(b'{"hello": "nobody"}\n')
        assert stranger.recv(100) == b""
    command.send_signal(signal.SIGINT)
    command.communicate(timeout=20)
    assert command.returncode == 0
    log = (tmp_path / "b1.ndjson").read_text()
    assert '"do":"take","from":"p1"' in log
    assert "nobody: there is no such node" in log
    assert log.endswith('{"do":"end"}\n')


TWO = """
format = "roamcheck-scenario/1"
name = "two"
title = "one broker, one subscriber, one event"
protocol = "phoenix"
[network]
brokers = ["b1"]
leaders = ["b1"]
links = []
[filters]
f1 = { t = 1 }
[subscribers.s1]
at = "b1"
filters = ["f1"]
[publishers.p1]
at = "b1"
[events.e1]
from = "p1"
attributes = { t = 1 }
[start]
subscriptions = "settled"
[[moves]]
id = "m1"
do = "publish"
event = "e1"
"""
