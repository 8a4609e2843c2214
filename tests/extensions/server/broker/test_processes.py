"""Brokers as processes: the example, its model, and SIGKILL."""

import shutil
import subprocess
import sys
from pathlib import Path

from support.brokers import NAMES, Brokers, in_event_loop, publish, take
from support.commands import roamcheck

EXAMPLE = Path(__file__).parents[4] / "examples" / "brokers" / "migrating.py"


def test_example_delivers_each_matching_event_exactly_once(tmp_path):
    assert len(EXAMPLE.read_text().splitlines()) <= 40
    with Brokers(tmp_path, parents=""):
        command = [sys.executable, shutil.copy(EXAMPLE, tmp_path)]
        result = subprocess.run(command, capture_output=True, text=True, timeout=300)
    assert "each of the 4,990 matching events exactly once" in result.stdout, result.stderr
    assert "Traceback" not in result.stderr


def test_configuration_of_the_example_passes_check():
    result = roamcheck("check", EXAMPLE.with_suffix(".toml"))
    assert result.returncode == 0, result.stdout
    assert "acknowledged-links" in result.stdout


@in_event_loop
async def test_delivery_resumes_after_each_broker_is_killed_and_restarted(brokers, monkeypatch):
    monkeypatch.setenv("ROAMCHECK_SECRET", "s" * 16)
    serve = [sys.executable, "-m", "roamcheck", "serve", "--peers", brokers.path, "mft-pubsub-r"]
    processes = {name: subprocess.Popen([*serve, name]) for name in NAMES}
    try:
        clients = [await brokers.client(name, {}) for name in NAMES]
        for victim in NAMES:
            processes[victim].kill()
            processes[victim].wait()
            processes[victim] = subprocess.Popen([*serve, victim])
            for client in clients:
                await client.wait_for_brokers()
            for n, client in enumerate(clients):
                await publish(client, [[victim, n]])
            for client in clients:
                assert sorted(await take(client, 3)) == [[victim, n] for n in range(3)]
    finally:
        for process in processes.values():
            process.terminate()
        codes = [process.wait() for process in processes.values()]
    assert codes == [0, 0, 0]
