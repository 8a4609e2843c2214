"""Nodes run over TCP, and their logs conform to the model."""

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
from roamcheck.app.cli.commands.run import execute_runs
from roamcheck.checker.logs.validation import Conformance, ValidationResult
from roamcheck.checker.papers.scenario_files import bundled_scenarios, load_scenario
from roamcheck.model.papers.scenario import Free
from roamcheck.server.driver import RunRecord, RunTiming
from roamcheck.server.processes import start
from support.tables import sample

EXAMPLES = Path(__file__).parents[3] / "examples"
WITHOUT_FREE_MOVES = [name for name in bundled_scenarios() if load_scenario(name).free == Free()]


def run_model(
    name: str,
    folder: Path,
    times: int = 1,
    mutant: str | None = None,
    timing: RunTiming | None = None,
    processes: bool = False,
    **options: Any,
) -> list[tuple[RunRecord, ValidationResult]]:
    """Return the runs of a scenario or model file, each with the validation of its logs."""
    system = load(name, **options).on_sockets()
    configs = system.deployment.node_configs(mutant)
    with system.imports():
        addresses = start(configs) if processes else {}
        return [*execute_runs(system, configs, addresses, timing or RunTiming(), times, 0, folder)]


def roamcheck(*args: object, **options: Any) -> subprocess.Popen[str]:
    """Start the command as a subprocess."""
    command = [sys.executable, "-m", "roamcheck", *map(str, args)]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    return subprocess.Popen(command, **{**pipes, **options})


@pytest.mark.parametrize("protocol", ["mft-pubsub", "mft-pubsub-r"])
def test_tcp_runs_of_bundled_scenarios_conform_to_the_model(protocol: str, tmp_path: Path) -> None:
    for name in WITHOUT_FREE_MOVES[::4]:
        if "peers" not in name:
            for record, validation in run_model(name, tmp_path / name, protocol=protocol):
                assert validation.explanation.mismatches == (), name
                assert (record.is_quiescent, validation.verdict) == (True, Conformance.RUN), name


@pytest.mark.parametrize("example", ["cafe", "paxos", "phone", "home_agent"])
def test_tcp_runs_of_example_networks_conform_to_the_model(example: str, tmp_path: Path) -> None:
    for _, validation in run_model(str(EXAMPLES / f"{example}.py"), tmp_path, 3):
        assert validation.verdict is Conformance.RUN


def test_tcp_run_reproduces_a_violation_found_by_model_checking(tmp_path: Path) -> None:
    runs = run_model("client-then-broker", tmp_path, 2, processes=True)
    assert all("delivered" in validation.violations for _, validation in runs)


def test_log_validation_blames_the_node_that_runs_mutated_code(tmp_path: Path) -> None:
    fault = "tr19-1-l34-no-flush@b1"
    runs = run_model("client-migration-publish", tmp_path, 8, fault, protocol="phoenix")
    rejected = [validation for _, validation in runs if validation.verdict is Conformance.NONE]
    assert rejected
    assert {validation.explanation.mismatches[0][0] for validation in rejected} == {"b1"}
    assert {validation.alternative for validation in rejected} == {None}


def test_acknowledged_links_retransmit_lost_messages(tmp_path: Path) -> None:
    readings = {"acknowledged-links": "on"}
    options = {"protocol": "mft-pubsub-r", "reading": readings}
    runs = run_model("client-migration-publish", tmp_path, 3, timing=RunTiming(loss=0.2), **options)
    assert sum(record.lost for record, _ in runs)
    assert {validation.verdict for _, validation in runs} == {Conformance.RUN}


def test_tcp_run_is_cut_off_at_its_time_limit(tmp_path: Path) -> None:
    ((record, validation),) = run_model(
        "child-above-parent", tmp_path, timing=RunTiming(time_limit=0.001)
    )
    assert not record.is_quiescent
    assert validation.verdict is not Conformance.NONE


# ---- Commands ------------------------------------------------------------------------------------


def test_run_command_summary_includes_the_model_checking_verdicts(tmp_path: Path) -> None:
    command = roamcheck("run", "client-then-broker", "--seeds", 2, "--logs", tmp_path / "runs.d")
    output, _ = command.communicate(timeout=60)
    assert command.returncode == 1
    assert "delivered" in output
    assert "violated, in 15 steps" in output
    assert (tmp_path / "runs.d/0001/scenario.toml").is_file()


@pytest.mark.parametrize(
    ("args", "message"),
    sample(
        [
            (["broker-migration", "--fault", "loss=0.1"], "the model allows no losses"),
            (["broker-migration", "--fault", "rain=1"], "expected one of half-open=200ms"),
            (["broker-migration", "--mutant", "none@b1"], "unknown mutant 'none'"),
            (
                ["broker-migration", "--mutant", "tr19-1-l34-no-flush@b9"],
                "the scenario has no node b9",
            ),
            (["broker-migration", "--protocol", "phoenix"], "phoenix does not support migrate"),
            (
                [str(EXAMPLES / "cafe.py"), "--protocol", "phoenix"],
                "--protocol applies only to TOML scenarios",
            ),
        ],
        rows=2,
    ),
)
def test_run_command_reports_bad_input_in_one_line_and_exits_2(
    args: list[str], message: str
) -> None:
    command = roamcheck("run", *args)
    output, _ = command.communicate(timeout=60)
    assert (command.returncode, output.count("\n")) == (2, 1)
    assert message in output


def test_node_processes_exit_when_the_command_is_killed() -> None:
    command = roamcheck("run", "broker-migration", "--seeds", 1_000_000, stdout=subprocess.DEVNULL)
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
    deadline = time.monotonic() + 10
    while any(Path(f"/proc/{child}").exists() for child in children):
        assert time.monotonic() < deadline, "a node outlived the command"
        time.sleep(0.05)


def write_deployment(folder: Path) -> tuple[Path, Path, dict[str, int]]:
    """Write a scenario and a peers file with free ports; return their paths and the ports."""
    ports, peers, scenario = dict[str, int](), folder / "peers.toml", folder / "two.toml"
    for name in ("b1", "p1", "s1"):
        with socket.create_server(("127.0.0.1", 0)) as free:
            ports[name] = free.getsockname()[1]
    peers.write_text("".join(f'{name} = "127.0.0.1:{port}"\n' for name, port in ports.items()))
    scenario.write_text(SCENARIO)
    return scenario, peers, ports


def test_run_command_drives_nodes_started_by_the_serve_command(tmp_path: Path) -> None:
    scenario, peers, ports = write_deployment(tmp_path)
    nodes = [roamcheck("serve", scenario, name, "--peers", peers) for name in ports]
    for node in nodes:
        assert node.stdout is not None
        assert "listens" in node.stdout.readline()
    command = roamcheck("run", scenario, "--peers", peers, "--seeds", 2)
    output, _ = command.communicate(timeout=60)
    for node in nodes:
        node.kill()
        node.communicate()
    assert (command.returncode, "s1: e1" in output) == (0, True), output


def test_served_broker_accepts_plain_socket_clients(tmp_path: Path) -> None:
    scenario, peers, ports = write_deployment(tmp_path)
    address = "127.0.0.1", ports["b1"]
    command = roamcheck("serve", scenario, "b1", "--peers", peers, "--log", tmp_path)
    assert command.stdout is not None
    assert "b1 listens" in command.stdout.readline()
    with socket.create_connection(address) as s1, socket.create_connection(address) as p1:
        s1.sendall(b'{"hello": "s1"}\n')
        assert json.loads(s1.makefile().readline()) == {"welcome": "b1"}
        p1.sendall(b'{"hello": "p1"}\n{"kind": "PUB", "event": "e1", "sent_for": []}\n')
        assert json.loads(s1.makefile().readline())["event"] == "e1"
    with socket.create_connection(address) as stranger:
        stranger.sendall(b'{"hello": "nobody"}\n')
        assert "another node" in json.loads(stranger.makefile().read())["$error"]
    command.send_signal(signal.SIGINT)
    command.communicate(timeout=20)
    assert command.returncode == 0
    log = (tmp_path / "b1.ndjson").read_text()
    assert '"do":"take","from":"p1"' in log
    assert "a client: expected the name of another node" in log
    assert log.endswith('{"do":"end"}\n')


SCENARIO = """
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
