"""Every command and engine option either takes a `Program`, or refuses it by name."""

import asyncio
import json
import re
import signal
import subprocess
import sys
from contextlib import closing
from html import unescape
from http.client import HTTPConnection
from pathlib import Path
from threading import Thread
from urllib.parse import urlsplit

import pytest

from roamcheck import Harness, UsageError, check, simulate
from roamcheck.app.cli.group import COMMANDS
from roamcheck.app.pages.server import serve
from roamcheck.checker.support.options import STRATEGIES
from support import endings, programs
from support.commands import roamcheck
from support.contract import FOLDER
from support.programs import Server, echo
from support.sampling import search
from support.tables import sample

pytest_plugins = ["pytester"]

MODEL = programs.__file__
TRACE = "roamcheck-traces/echo.is_answered.jsonl"
SOCKETS = "`run`, `serve` or `validate`"
REFUSED = {
    "run MODEL": SOCKETS,
    "run MODEL --tasks": SOCKETS,
    "serve MODEL server --peers PEERS": SOCKETS,
    "validate . --of MODEL": SOCKETS,
    "simulate MODEL": "`simulate`",
    "check MODEL --engine spark": "--engine spark",
    "check MODEL --checkpoint saved": "--checkpoint",
    "check MODEL --checkpoint saved --resume": "--checkpoint",
    "check MODEL --set symmetric=true": "symmetric=",
    "hunt MODEL --set symmetric=true": "symmetric=",
}
ACCEPTED = {"check", "hunt", "probability", "explore", "replay", "sweep", "report"}
WITHOUT_PYTHON_MODELS = {"init", "list", "scenarios", "evaluate", "compare"}


def run(line):
    paths = {"MODEL": MODEL, "PEERS": FOLDER / "peers.toml"}
    return roamcheck(*(paths.get(word, word) for word in line.split()))


def test_every_command_is_listed():
    """`prove` needs a model with a graph, and has tests of its own."""
    refused = {line.split()[0] for line in REFUSED}
    assert refused | ACCEPTED | WITHOUT_PYTHON_MODELS == COMMANDS.keys() - {"prove"}


@pytest.mark.parametrize(("line", "feature"), REFUSED.items())
def test_refusal_names_the_feature_in_one_line(line, feature, tmp_path):
    result = run(line)
    assert (result.returncode, result.stdout, result.stderr.count("\n")) == (2, "", 1)
    assert f"{feature} cannot take a Program, such as Server: " in result.stderr
    assert not [*tmp_path.iterdir()]


def test_the_api_refuses_too():
    with pytest.raises(UsageError, match="Harness cannot take a Program, such as Server"):
        Harness(Server())
    with pytest.raises(UsageError, match="`simulate` cannot take a Program"):
        simulate(echo())


@pytest.mark.parametrize(
    "options",
    sample(
        [
            "",
            "--engine reference",
            "--workers 2",
            "--max-memory 8G",  # the limit includes what earlier tests have left in this process
            "--debug",
            "--no-reduction --fingerprint-bits 128",
            "--first --open",
            "--audit 100 --counts --pages",
        ],
        rows=1,
    ),
)
def test_check(options, monkeypatch):
    monkeypatch.setattr("webbrowser.open", lambda _: True)
    for gives_up, code in (("true", 1), ("false", 0)):
        result = run(f"check MODEL --set gives_up={gives_up} {options}")
        assert result.returncode == code, result.stdout + result.stderr


@pytest.mark.parametrize("strategy", sample(STRATEGIES, rows=1, seed=1))
def test_search(strategy):
    result = search(echo(), strategy=strategy, examples=30)
    assert result["is_answered"].status == "violated"
    assert not search(echo(gives_up=False), strategy=strategy, examples=10).traces


@pytest.mark.slow
def test_replay_in_every_form_and_in_another_process():
    assert "the client gives up" in run("check MODEL").stderr  # under its step
    for options in ("", "--step 2", "--to mermaid", "--to itf", "--json -"):
        result = run(f"replay {TRACE} --model MODEL {options}")
        assert result.returncode == 0, result.stderr
    result = roamcheck("replay", TRACE, "--model", MODEL, "--interactive", feed="n\nn\np\nq\n")
    assert result.returncode == 0, result.stderr
    command = [sys.executable, "-m", "roamcheck", "replay", TRACE, "--model", MODEL]
    done = subprocess.run(command, capture_output=True, text=True, check=True)
    assert "is_answered is violated" in done.stdout


def test_explore_takes_steps_that_the_search_has_not():
    server, address = serve(check(echo(), max_states=2, reduce=False), 0)
    path = urlsplit(address).path
    with server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        try:
            for _ in range(4):
                with closing(HTTPConnection("127.0.0.1", server.server_port, timeout=30)) as client:
                    client.request("GET", path)
                    page = client.getresponse().read().decode()
                path = unescape(re.findall(r'<li><a href="([^"]*)"><b>\+', page)[0])
        finally:
            server.shutdown()
    assert "After 3 steps" in page


def test_sweep_and_its_report():
    result = run("sweep MODEL --set gives_up=true,false --master none --out out --json -")
    assert result.returncode == 1, result.stderr
    rows = [json.loads(line) for line in result.stdout.splitlines()]
    assert sorted(row["exit_code"] for row in rows) == [0, 1]
    assert "is_answered" in run("report out --master none").stdout


@pytest.mark.parametrize("engine", ["tabled", "hunt"])
def test_the_fixture_inside_a_running_loop_leaves_that_loop_working(roamcheck, engine):
    async def answer(reader, writer):
        writer.write(await reader.readline())
        writer.close()

    async def test():
        loop = asyncio.get_running_loop()
        async with await asyncio.start_server(answer, "127.0.0.1", 0) as server:
            reader, writer = await asyncio.open_connection(*server.sockets[0].getsockname())
            waiting = asyncio.create_task(reader.readline())
            await asyncio.sleep(0)
            tasks = {*asyncio.all_tasks()}
            current = asyncio.current_task()
            roamcheck(echo(), engine=engine).violated("is_answered")
            assert (asyncio.get_running_loop(), asyncio.current_task()) == (loop, current)
            assert tasks == {*asyncio.all_tasks()}
            writer.write(b"real\n")
            reply = await asyncio.wait_for(waiting, 30)
            writer.close()
            await writer.wait_closed()
            return reply

    assert asyncio.run(test()) == b"real\n"


def test_a_pytest_run_with_programs_between_asyncio_tests_has_no_warning(pytester):
    pytester.makepyfile(
        model=Path(MODEL).read_text(),
        test_mixed="""
        import asyncio, gc, pytest, unittest
        from model import echo

        @pytest.mark.roamcheck(echo(), violated="is_answered")
        def test_marker():
            pass

        class TestReal(unittest.IsolatedAsyncioTestCase):
            async def test_real(self):
                gc.collect()
                assert await asyncio.to_thread(int, "1") == 1
                await asyncio.sleep(0.001)

        def test_fixture(roamcheck):
            roamcheck(echo(gives_up=False)).holds()

        def test_failure(roamcheck):
            roamcheck(echo()).holds()
        """,
    )
    result = pytester.runpytest_subprocess("-W", "error")
    result.assert_outcomes(passed=3, failed=1, warnings=0)
    assert "is_answered is violated" in result.stdout.str()
    assert result.stderr.str() == ""


INTERRUPTED = """
import asyncio
from roamcheck import Network, Program

class Counter(Program):
    count = 0

    async def main(self):
        while True:
            await asyncio.sleep(1)
            self.count += 1

def is_small(a):
    return a.count < 2

def is_natural(a):
    return a.count >= 0

def model():
    return Network({"a": Counter()}, always=[is_small, is_natural])
"""


@pytest.mark.parametrize(
    "command",
    ["check", pytest.param("hunt --seeds 10000000 --strategy random", marks=pytest.mark.slow)],
)
def test_ctrl_c_keeps_the_violation_found(command, tmp_path):
    (tmp_path / "counter.py").write_text(INTERRUPTED)
    arguments = [sys.executable, "-m", "roamcheck", *command.split(), "counter.py"]
    with subprocess.Popen(
        arguments, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True
    ) as process:
        try:
            assert process.stderr.readline().startswith("is_small: ")  # perhaps not yet confirmed
            process.send_signal(signal.SIGINT)
            output, errors = process.communicate(timeout=60)
        finally:
            process.kill()
    assert "is_small is violated" in output
    assert (endings.closing(output).word, process.returncode) == ("FAILED", 130)
    assert "interrupted" in endings.closing(output).text
    assert "Traceback" not in errors


def test_a_model_without_programs_imports_neither_them_nor_asyncio():
    script = """
import contextlib, sys
from roamcheck.app.cli import main
for line in ("check", "check --max-states 5", "hunt --strategy swarm --seeds 5", "simulate"):
    sys.argv[1:] = [*line.split(), "roamcheck.examples.classes.phone"]
    with contextlib.suppress(SystemExit):
        main()
sys.exit(str([name for name in sys.modules if "asyncio" in name or "programs" in name]))
"""
    done = subprocess.run([sys.executable, "-c", script], capture_output=True, text=True)
    assert "error" not in done.stderr
    assert done.stderr.splitlines()[-1] == "[]"
