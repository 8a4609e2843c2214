"""The `help:` of each kind of result runs, and does what it promises."""

import shlex

import pytest

from roamcheck import Timing, load, simulate
from support.commands import roamcheck
from support.endings import closing

MODELS = '''
import asyncio

from roamcheck import IN_RANGE, Inject, Network, Node, Program

class Sender(Node):
    """Gives up after five transmissions."""

    def __init__(self):
        self.sent = 0

    def start(self):
        self.timeout("sink")

    def timeout(self, name):
        if self.sent < 5:
            self.sent += 1
            self.send("sink", "reading")
            self.set_timer("sink", 1)

    def receive(self, sender, message):
        self.cancel_timer("sink")

class Sink(Node):
    def __init__(self):
        self.last = None

    def receive(self, sender, message):
        self.last = message
        if sender:
            self.send(sender, "ack")

def arrives(sink):
    return sink.last is not None

def retries(losses=2):
    nodes = {"sender": Sender(), "sink": Sink()}
    return Network(nodes, losses=losses, early_timeouts=0, when_quiescent=[arrives])

def is_early(sink):
    return sink.last != 11

def script():
    moves = [Inject("sink", number) for number in range(12)]
    return Network({"sink": Sink()}, moves=[moves], always=[is_early])

class Peer(Node):
    def __init__(self):
        self.heard = 0

    def start(self):
        self.send(IN_RANGE, "hello")

    def receive(self, sender, message):
        self.heard += 1

def peers(graph, most=9):
    def is_quiet(peer: Peer):
        return peer.heard <= most

    return Network({name: Peer() for name in graph}, graph, always=[is_quiet])

def larger_peers(graph):
    if len(graph) < 4:
        raise ValueError("too small")
    return peers(graph)

class Camera(Program):
    async def main(self):
        loop = asyncio.get_running_loop()
        address = "screen", 9000
        endpoint = loop.create_datagram_endpoint(asyncio.DatagramProtocol, remote_addr=address)
        transport, _ = await endpoint
        transport.sendto(b"picture")

class Screen(Program):
    async def main(self):
        pass

def datagram():
    return Network({"camera": Camera(), "screen": Screen()})
'''
VARIANT = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4

def on_mig(i, z, m, rules):
    return alg4.on_mig(i, z, m, rules)

protocol = variant("mft-pubsub", replace={alg4.on_mig: on_mig})
"""
SAMPLE = "--strategy random --seeds 2"
HUNT = f"{SAMPLE} --workers 1"

# The command, its exit code, a part of its advice, and the exit code of that advice.
ADVICE = [
    ("check m.py:retries", 0, "-v", 0),
    ("check m.py:retries --checkpoint saved", 0, "--resume", 0),
    ("check m.py:retries --checkpoint=saved --resume", 0, "-v", 0),
    ("check m.py:retries --world both", 0, "-v", 0),
    ("check m.py:retries --losses 5", 1, "replay", 0),
    ("check m.py:retries --losses 5 --world both", 1, "replay", 0),
    ("check m.py:retries --losses 5 --checkpoint saved", 1, "replay", 0),
    ("check m.py:retries --losses 5 --max-states 2", 3, "hunt", 0),
    ("check m.py:retries --losses 5 --max-states 2 --world both", 3, "hunt", 0),
    ("check m.py:peers --nodes 2 --set most=0", 1, "replay", 0),
    ("check m.py:datagram --deviations 0 --workers 1", 0, "--deviations 1", 0),
    ("check client-migration --protocol same.py --world both", 0, "--world real", 0),
    (f"hunt m.py:retries {SAMPLE}", 0, "--seeds 20", 0),
    (f"hunt client-migration-publish {SAMPLE} --steps 5", 3, "--steps 50", 0),
    (f"hunt m.py:script {SAMPLE}", 1, "replay", 0),
    (f"hunt m.py:peers {HUNT} --nodes 2-3", 0, "check m.py:peers --nodes 3", 0),
    (f"hunt m.py:peers {HUNT} --nodes 2", 0, "--seeds 20", 0),
    (f"hunt m.py:peers {HUNT} --nodes 2 --set most=0", 1, "replay", 0),
    (f"hunt m.py:larger_peers {HUNT} --nodes 3-4", 0, "--seeds 20", 0),
    ("hunt m.py:peers --nodes 2 --set most=0 --loss 1%", 2, "hunt", 1),
    ("hunt m.py:retries --loss 1%", 2, "hunt", 0),
    ("probability m.py:retries --loss 50%", 1, "--losses 5", 1),
    ("probability m.py:retries --loss 100% --world both", 1, "--losses 5", 1),
    ("probability m.py:retries --loss sender=0.1 --at-most 1e-9", 1, "--losses 5", 1),
    ("probability m.py:retries --max-states 2", 3, "probability", 1),
    ("simulate m.py:retries --seeds 20", 0, "check", 0),
    ("simulate m.py:retries --seeds 20 --loss 80%", 0, "--losses 1000", 1),
    ("simulate m.py:retries --seeds 20 --loss 80% --losses 1", 0, "--losses 1000", 1),
    ("simulate m.py:retries --seeds 20 --loss 80% --set losses=0", 2, "--losses 1000", 1),
    ("simulate m.py:retries --seeds 20 --loss 80% --losses 1000", 1, "--traces", 1),
    ("simulate m.py:retries --seeds 20 --loss 80% --losses 1000 --traces t", 1, "replay", 0),
]


@pytest.fixture(autouse=True)
def project(tmp_path, monkeypatch):
    (tmp_path / "m.py").write_text(MODELS)
    (tmp_path / "same.py").write_text(VARIANT)
    monkeypatch.chdir(tmp_path)


@pytest.mark.parametrize(("line", "code", "part", "next_code"), ADVICE, ids=[r[0] for r in ADVICE])
def test_the_advice_does_what_it_promises(line, code, part, next_code):
    done = roamcheck(*shlex.split(line))
    assert done.returncode == code, done
    if code == 2:
        _, *words = shlex.split(done.stderr.partition("run: ")[2])
    else:
        _, *words = closing(done.stdout).command
    assert part in " ".join(words), done
    if words[0] == "hunt" and "--seeds" not in words:  # its default takes many seconds
        words += shlex.split(HUNT)
    followed = roamcheck(*words)
    assert followed.returncode == next_code, followed


@pytest.mark.parametrize(("losses", "rate", "capped"), [(2, 1, 5), (2, 0, 0), (1000, 0.8, 0)])
def test_a_simulation_counts_the_runs_that_spent_their_losses(losses, rate, capped):
    system = load("m.py:retries", params={"losses": losses})
    result = simulate(system, runs=5, timing=Timing(loss=rate))
    assert result.capped_runs == capped
    assert ("spent a budget" in str(result)) == bool(capped)


def test_a_verdict_assumes_that_datagrams_are_undamaged():
    block = closing(roamcheck("check", "m.py:datagram").stdout).text
    assert "each datagram from camera that arrives is whole and undamaged" in block
