"""The asyncio examples and library models have their documented verdicts.

Some libraries are development dependencies. `make check-libraries` runs the other cases.
"""

import subprocess
import sys
from pathlib import Path

import pytest

from roamcheck import check, load, replay
from support.libraries import last_words, require

ROOT = Path(__file__).parents[2]
EXAMPLES = ROOT / "examples" / "programs"
MODELS = ROOT / "benchmarks" / "programs"


@pytest.mark.slow
def test_the_streams_example_charges_twice_with_a_replayable_trace(tmp_path):
    model = EXAMPLES / "payment.py"
    trace = check(model, first=True).assert_violated("charged_once")["charged_once"].trace
    trace.save(tmp_path / "trace.jsonl")
    assert replay(tmp_path / "trace.jsonl", model).length == trace.length


@pytest.mark.slow
def test_the_web_service_charges_twice_and_another_process_replays_that(tmp_path):
    model = EXAMPLES / "checkout.py"
    command = [sys.executable, "-m", "roamcheck"]
    done = subprocess.run([*command, "check", model, "--first", "--traces", tmp_path])
    assert done.returncode == 1
    assert replay(tmp_path / "checkout.charged_once.jsonl", model).violation


@pytest.mark.slow
def test_the_fixed_web_service_passes_the_gate():
    assert check(load(EXAMPLES / "checkout.py", params={"version": 2})).passes_strict


CACHED_URL = """
import asyncio
from yarl import URL
from roamcheck import Network, Program

class Client(Program):
    path = None

    async def main(self):
        url = URL("http://server/cached")
        await asyncio.sleep(1)
        self.path = url.raw_path_qs

def has_no_path(client):
    return client.path is None

def model():
    return Network({"client": Client()}, always=[has_no_path])
"""


def test_a_trace_replays_in_a_process_whose_library_caches_differ(tmp_path):
    yarl = pytest.importorskip("yarl")
    assert yarl.URL("http://server/cached").raw_path_qs  # the shared URL now stores this
    model, path = tmp_path / "cached_url.py", tmp_path / "trace.jsonl"
    model.write_text(CACHED_URL)
    check(model, first=True)["has_no_path"].trace.save(path)
    command = [sys.executable, "-m", "roamcheck", "replay", path, "--model", model]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def test_the_redis_example_gets_the_wrong_reply():
    require("redis==4.5.3")
    check(EXAMPLES / "redis_reply.py", first=True).assert_violated("own_reply")


@pytest.mark.parametrize(
    ("release", "model", "params", "violated"),
    [
        pytest.param("aiohttp==3.14.5", "aiohttp_pool", {}, "finishes", marks=pytest.mark.slow),
        ("aiomysql==0.3.2", "aiomysql_pool", {}, "finishes"),
        ("aiomcache==0.8.2", "aiomcache_cancel", {}, "own_reply"),
        ("aiosmtplib==5.1.3", "aiosmtplib_cancel", {}, "own_reply"),
        ("aiosmtplib==5.1.3", "aiosmtplib_cancel", {"cancels": False}, None),
        ("async-lru==2.5.0", "async_lru_cancel", {}, None),
        ("aiolimiter==1.3.0", "aiolimiter_cancel", {}, None),
        ("nats-py==2.17.0", "nats_reconnect", {}, None),
        ("anyio==4.16.0", "anyio_streams", {}, None),
        ("anyio==4.16.0", "anyio_streams", {"native": True}, "delivered"),
        pytest.param("httpx==0.29.0", "httpx_pool", {}, "no_exception", marks=pytest.mark.slow),
    ],
    ids=str,
)
def test_a_library_has_its_documented_verdict(release, model, params, violated):
    require(release)
    result = check(load(MODELS / f"{model}.py", params=params), first=True)
    if violated:
        result.assert_violated(violated)
    else:
        result.assert_holds()


@pytest.mark.parametrize("repaired", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_one_deviation_hangs_aiohttp_unless_the_wake_up_is_passed_on(repaired):
    require("aiohttp==3.14.5")
    model = load(MODELS / "aiohttp_pool.py", params={"repaired": repaired})
    result = check(model, deviations=1, first=True)
    assert (result.ok, result["finishes"].failed) == (repaired, not repaired)


@pytest.mark.parametrize(
    ("release", "script", "right", "wrong"),
    [
        ("aiohttp==3.14.5", "aiohttp_hang", "finishes", "hangs"),
        ("httpx==0.29.0", "httpx_hang", "200", "PoolTimeout"),
        ("aiomysql==0.3.2", "aiomysql_hang", "finishes", "hangs"),
        ("aiomcache==0.8.2", "aiomcache_reply", "b'b'", "None"),
        ("aiosmtplib==5.1.3", "aiosmtplib_reply", "b", "a"),
        ("anyio==4.16.0", "anyio_item", "kept", "lost"),
    ],
)
def test_a_script_fails_only_with_its_cancellation(release, script, right, wrong):
    require(release)
    assert last_words(script) == [right, wrong]


@pytest.mark.parametrize(
    ("release", "model"),
    [
        ("raftos==0.2.6", "raftos_log"),
        ("mqttools==0.50.0", "mqttools_reconnect"),
        ("amqtt==0.12.1", "amqtt_sessions"),
        ("kademlia==2.2.3", "kademlia_store"),
        ("swim-protocol==0.6.3", "swim_metadata"),
        pytest.param(None, "own_brokers", marks=pytest.mark.slow),
    ],
)
def test_a_distributed_system_can_be_searched(release, model, tmp_path):
    if release:
        require(release)
    command = [sys.executable, "-m", "roamcheck", "hunt", MODELS / f"{model}.py"]
    done = subprocess.run([*command, "--seeds", "1", "--steps", "3"], cwd=tmp_path, check=False)
    assert done.returncode in (0, 3)


@pytest.mark.parametrize(
    ("release", "script", "outcomes"),
    [
        ("raftos==0.2.6", "raftos_leaders", "1 2"),
        ("mqttools==0.50.0", "mqttools_deaf", "received lost"),
        ("amqtt==0.12.1", "amqtt_lost", "received missing missing AttributeError"),
        ("kademlia==2.2.3", "kademlia_set", "True ValueError"),
    ],
)
def test_a_script_fails_only_with_its_fault(release, script, outcomes):
    require(release)
    assert last_words(script) == outcomes.split()
