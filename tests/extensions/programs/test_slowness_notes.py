"""A counterexample that a slow peer explains says so, and the cure that it names works."""

import asyncio
import json
import shlex

import pytest

from roamcheck import Network, Program, check
from support.commands import roamcheck
from support.tables import sample


class Server(Program):
    overlaps = 0

    def __init__(self, start, work):
        self.start_up = start
        self.work = work

    async def main(self):
        if self.start_up == "job":
            await asyncio.to_thread(int)
        elif self.start_up == "sleep":
            await asyncio.sleep(1)
        await asyncio.start_server(self.serve, port=80)

    async def serve(self, reader, writer):
        await asyncio.sleep(self.work)
        writer.write(b"hello\n")
        writer.close()


class Client(Program):
    overlaps = 0

    def __init__(self, timeout, port, patient):
        self.seconds = timeout
        self.port = port
        self.patient = patient

    async def main(self):
        async with asyncio.timeout(self.seconds):
            reader, writer = await asyncio.open_connection("server", self.port)
            await reader.readline()
            writer.close()


def hello(timeout=None, start=None, work=0, port=80, patient=False, latency=None, early=0):
    nodes = {"client": Client(timeout, port, patient), "server": Server(start, work)}
    return Network(nodes, transport="tcp", latency=latency, early_timeouts=early)


def failure(**settings):
    return check(hello(**settings), first=True)["no_exception"].trace


@pytest.mark.parametrize(
    ("settings", "fact"),
    sample(
        [
            ({"timeout": 300}, "beats client's dial to server"),
            ({"timeout": 300, "work": 1, "patient": True}, "beats server's 1 s timer"),
            ({"start": "job"}, "server is not listening yet: it waits for its job int"),
            ({"start": "sleep"}, "server is not listening yet: it waits for its 1 s timer"),
        ],
        rows=2,
        seed=1,
    ),
)
def test_the_advised_level_passes(settings, fact):
    trace = failure(**settings)
    (note,) = trace.notes
    level = trace.system.presenter.advised_deviations(trace)
    assert fact in note
    assert f"--deviations {level}" in note
    assert check(hello(**settings), deviations=level).ok


@pytest.mark.parametrize("deviations", [None, 1])
def test_a_client_that_cannot_outwait_the_start_needs_a_retry(deviations):
    model = hello(start="sleep", timeout=0.5, patient=True)
    (note,) = check(model, first=True, deviations=deviations)["no_exception"].trace.notes
    assert note.endswith("To look past this, let client retry a refused dial")


def test_a_timeout_within_one_deviation_is_cured_by_a_latency():
    (note,) = failure(timeout=5).notes
    assert "latency=0.25" in note
    assert "--deviations" not in note
    assert check(hello(timeout=5, latency=0.25)).ok


@pytest.mark.parametrize(
    "settings",
    [
        {"timeout": 1},
        {"port": 81},
        {"timeout": 30, "work": 60, "patient": True},
        {"timeout": 30, "latency": 30},
    ],
)
def test_an_ordinary_failure_gets_no_note(settings):
    assert failure(**settings).notes == []


def test_an_early_timeout_names_the_programs_timer():
    trace = failure(timeout=300, patient=True, early=1)
    assert str(trace.steps[-1]).startswith("client: the 300 s timer from test_slowness_notes.py")
    assert "fires early" in str(trace.steps[-1])
    assert trace.notes == []


def test_the_offered_command_keeps_the_settings_and_passes():
    arguments = ["check", f"{__file__}:hello", "--set", "timeout=300"]
    output = roamcheck(*arguments, "--json", "-").stdout
    offered = shlex.split(json.loads(output)["next_command"])
    assert offered == ["roamcheck", *arguments, "--deviations", "1"]
    assert roamcheck(*offered[1:], "--json", "-").returncode == 0
