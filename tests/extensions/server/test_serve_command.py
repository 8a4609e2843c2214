"""`serve` as a process: its secret, its log, and restarts."""

from __future__ import annotations

import json
import signal
import socket
import subprocess
import sys
import time
from contextlib import ExitStack

import pytest

from roamcheck.app.cli.commands import run
from roamcheck.checker.logs.writer import LogWriter
from roamcheck.server.secret import VARIABLE
from support.commands import roamcheck

MODEL, NODES = "hot-and-cold", ("b1", "b2", "b3", "s1", "s2", "p1")
PUB = b'{"kind":"PUB","event":"e1","sent_for":[]}\n'


class Deployment(ExitStack):
    def __init__(self, folder):
        super().__init__()
        self.logs, self.peers, self.ports = folder / "logs", folder / "peers.toml", {}
        for name in NODES:  # a bound socket reserves the port, yet lets `serve` listen on it
            reserved = self.enter_context(socket.socket())
            reserved.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            reserved.bind(("127.0.0.1", 0))
            self.ports[name] = reserved.getsockname()[1]
        self.peers.write_text("".join(f'{n} = "127.0.0.1:{p}"\n' for n, p in self.ports.items()))

    def start(self, name, *options):
        command = [sys.executable, "-m", "roamcheck", "serve", MODEL, name, *options]
        command += ["--peers", self.peers, "--log", self.logs]
        pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
        process = self.enter_context(subprocess.Popen(command, **pipes))
        self.callback(process.kill)
        assert "listens" in process.stdout.readline()
        return process

    def client(self, name, broker, lines=b""):
        with socket.create_connection(("127.0.0.1", self.ports[broker]), 120) as client:
            client.sendall(b'{"hello":"%s"}\n%s' % (name.encode(), lines))
            replies = self.enter_context(client.makefile())
        assert "welcome" in replies.readline()
        return replies

    def events(self, name):
        lines = (self.logs / f"{name}.ndjson").read_text().split("\n")[:-1]
        return [json.loads(line).get("do") for line in lines]


@pytest.fixture
def deployment(tmp_path, monkeypatch):
    monkeypatch.delenv(VARIABLE, raising=False)
    with Deployment(tmp_path) as deployment:
        yield deployment


def test_delivery_and_log_continue_after_a_broker_restarts(deployment):
    _, broker, _ = map(deployment.start, NODES[:3])
    subscriber, deadline = deployment.client("s2", "b3"), time.monotonic() + 300
    for restarts, number in enumerate((signal.SIGTERM, signal.SIGKILL, signal.SIGTERM)):
        broker = deployment.start("b2") if restarts else broker
        while deployment.events("b3").count("migrate") < restarts:
            assert time.monotonic() < deadline, "b3 did not redial"
            time.sleep(0.02)
        assert "no event" in deployment.client("p1", "b2", PUB.replace(b"e1", b"e9")).read()
        deployment.client("p1", "b2", PUB)
        assert any('"e1"' in line for line in subscriber)
        broker.send_signal(number)
        errors = broker.communicate(timeout=120)[1]
        assert ("warning: no secret" in errors, "Traceback" in errors) == (True, False)
        assert (deployment.logs / "b2.ndjson").read_text().count('"from":"p1"') == restarts + 1
    events = deployment.events("b2")
    assert (broker.returncode, events.count("crash")) == (0, 2)
    assert events.index("end") == len(events) - 1


def test_driver_needs_the_secret_and_served_nodes_log_its_runs(deployment, tmp_path, monkeypatch):
    secret, key = "correct horse battery", tmp_path / "key"
    key.write_text(secret)
    command = "run", MODEL, "--peers", deployment.peers, "--seeds", 2, "--logs", tmp_path / "runs"
    assert "cannot connect to b1" in roamcheck(*command).stderr
    for name in NODES:
        deployment.start(name, "--secret-file", key)
    for reason in ("a secret is required", "the secrets differ"):
        result = roamcheck(*command)
        assert (result.returncode, reason in result.stderr) == (2, True), result.stderr
        monkeypatch.setenv(VARIABLE, secret.upper())
    assert "2 runs" in roamcheck(*command, "--secret-file", key).stdout
    for name in NODES:
        assert deployment.events(f"0001/{name}") == deployment.events(f"../runs/0001/{name}")
    assert not any(secret in path.read_text() for path in tmp_path.rglob("*.ndjson"))


def test_node_stops_if_its_log_cannot_be_written(deployment):
    broker = deployment.start("b2")
    (deployment.logs / "b2.ndjson").unlink()
    deployment.logs.rmdir()
    with socket.create_connection(("127.0.0.1", deployment.ports["b2"])) as client:
        client.sendall(b'{"hello":"p1"}\n' + PUB)
        errors = broker.communicate(timeout=120)[1]
    assert broker.returncode == 2
    assert "cannot write the log" in errors.splitlines()[-1]


def test_each_run_command_gives_its_nodes_a_fresh_secret(monkeypatch):
    secrets, start = set(), run.start_tasks
    monkeypatch.setattr(
        run, "start_tasks", lambda nodes, key: secrets.add(key) or start(nodes, key)
    )
    for _ in range(2):
        assert "1 runs" in roamcheck("run", MODEL, "--tasks", "--seeds", 1).stdout
    assert [*map(len, secrets)] == [32, 32]


@pytest.mark.parametrize("ending", ["", "\n", '\n{"do":"ta', '\n{"do": "end"}\r\n'])
def test_log_is_continued_after_any_ending(tmp_path, ending):
    path = tmp_path / "a.ndjson"
    path.write_text('{"do":"detach","x-format":"roamcheck-log/1"}' + ending)
    writer = LogWriter(path, b'{"do":"restart"}\n')
    for event in (b"left", b"left", b"act", b"left"):
        writer.write(b'{"do":"%s"}\n' % event)
    writer.close()
    lines = [*map(json.loads, path.read_text().splitlines())]
    assert " ".join(line["do"] for line in lines) == "detach restart left left act left end"
    assert lines[0]["x-format"] == "roamcheck-log/4"


def test_restart_is_logged_after_a_kill_before_the_first_step(tmp_path):
    path = tmp_path / "a.ndjson"
    LogWriter(path, b'{"do":"restart"}\n').file.close()
    LogWriter(path, b'{"do":"restart"}\n').close()
    assert [json.loads(line)["do"] for line in path.read_text().splitlines()] == ["restart", "end"]
