"""No output has a secret of the environment or of Spark's settings, and traces still replay."""

import json
import re
from pathlib import Path

import pytest

import roamcheck as api
from roamcheck.app.pages.explorer import Explorer
from roamcheck.checker.core.results.replay import Execution
from roamcheck.nodes import masking
from support.commands import roamcheck

SECRET = "Zq81-made-up-Xk47Lp09Vw23Hn65Tb"
NODES = """import os
from roamcheck import Inject, Network, Node

class Client(Node):
    def __init__(self, token):
        self.token = token

    def receive(self, sender, message):
        self.send("server", f"{'pad ' * 12}Bearer {self.token}")

class Server(Node):
    def __init__(self, raises):
        self.seen, self.raises = [], raises

    def receive(self, sender, message):
        if self.raises:
            raise ValueError(message)
        self.seen.append(message)

def quiet(server):
    return not server.seen

def model(raises=False, token=None):
    token = token or os.environ.get("PAY_TOKEN", "test")
    nodes = {"client": Client(token), "server": Server(raises)}
    return Network(nodes, moves=[Inject("client", token)], always=[quiet])
"""
PROGRAMS = r"""import asyncio, os
from roamcheck import Network, Program

class Server(Program):
    def __init__(self):
        self.seen = None

    async def main(self):
        await asyncio.start_server(self.serve, port=80)

    async def serve(self, reader, writer):
        self.seen = await reader.readuntil(b"\r\n\r\n")

class Client(Program):
    async def main(self):
        _, self.writer = await asyncio.open_connection("server", 80)
        token = os.environ.get("PAY" + "_TOKEN", "test")  # as if a library read it
        self.writer.write(f"GET /?t={token} HTTP/1.1\r\nAuthorization: {token}\r\n\r\n".encode())

def quiet(server):
    return server.seen is None

def model():
    return Network({"server": Server(), "client": Client()}, transport="tcp", always=[quiet])
"""


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    (tmp_path / "plain.py").write_text(NODES)
    (tmp_path / "served.py").write_text(PROGRAMS)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(masking, "SECRETS", masking.Secrets())
    monkeypatch.setenv("PAY_TOKEN", SECRET)


def assert_masked(*texts):
    text = "\n".join(texts)
    assert "$PAY_TOKEN" in text
    pieces = (SECRET[start : start + 6] for start in range(len(SECRET) - 5))
    assert not [line for piece in pieces for line in text.splitlines() if piece in line]


def output(*words, code):
    done = roamcheck(*words)
    assert done.returncode == code, done.stderr
    return done.stdout + done.stderr


def written(pattern):
    return [f"{path} {path.read_text()}" for path in Path().glob(pattern)]


@pytest.mark.parametrize(
    "words",
    [
        ["plain.py"],
        ["plain.py", "--set", "raises=True"],
        ["plain.py", "--set", f"token={SECRET}"],
        ["served.py"],
    ],
)
def test_a_check_leaks_nothing_and_its_trace_replays_with_any_value(words, monkeypatch):
    shown = output("check", *words, "--first", "-v", "--pages", "--json", "out.json", code=1)
    assert_masked(shown, *written("roamcheck-traces/*"), *written("out.json"))
    (trace,) = Path().glob("roamcheck-traces/*.jsonl")
    replay = "replay", trace, "--model", words[0]
    for form in ("text", "html", "svg", "shiviz", "mermaid", "itf"):
        shown = output(*replay, "--to", form, code=0)
        assert_masked(shown, "$PAY_TOKEN")
        assert "had another value" not in shown
    monkeypatch.setenv("PAY_TOKEN", "another-made-up-value-0815")
    assert "$PAY_TOKEN had another value" in output(*replay, code=0)
    monkeypatch.delenv("PAY_TOKEN")
    assert "$PAY_TOKEN had another value" in output(*replay, code=0)


def test_a_secret_does_not_excuse_an_edited_model():
    output("check", "plain.py", code=1)
    (trace,) = Path().glob("roamcheck-traces/*.jsonl")
    Path("plain.py").write_text(NODES.replace("Bearer", "Basic"))
    assert "does not replay" in output("replay", trace, "--model", "plain.py", code=4)


def test_a_secret_that_the_model_does_not_use_leaves_no_mark(monkeypatch):
    monkeypatch.delenv("PAY_TOKEN")
    before = api.check("plain.py").traces["quiet"].dumps()
    monkeypatch.setenv("OTHER_TOKEN", SECRET)
    assert api.check("plain.py").traces["quiet"].dumps() == before


@pytest.mark.parametrize("params", [{}, {"raises": True}])
def test_results_in_python_are_masked(params):
    result = api.check("plain.py", params=params)
    (trace,) = result.traces.values()
    with pytest.raises(AssertionError) as caught:
        result.assert_holds()
    values = [result, trace, *trace.steps, *result.properties.values(), caught.value]
    explorer = Explorer(result, "prefix")
    assert_masked(
        *map(repr, values),
        *map(str, values),
        result._repr_html_(),
        json.dumps(result.to_json()),
        explorer.respond(explorer.page, Execution((), 0), ""),
    )


def test_a_sweep_stores_no_secret_and_resumes():
    parquet = pytest.importorskip("pyarrow.parquet")
    sweep = "sweep", "plain.py", "--set", f"token={SECRET}", "--set", "raises=False,True"
    sweep += "--master", "none", "--workers", 1, "--out", "s.d"
    texts = [output(*sweep, code=1), output(*sweep, "--resume", code=1)]
    texts.append(output("report", "s.d", "--html", "s.html", code=1))
    texts += (str(parquet.read_table(path).to_pylist()) for path in Path().glob("s.d/*/*.parquet"))
    assert_masked(*texts, *written("s.html"), *written("s.d/**/*.json*"))


def test_a_secret_that_is_one_of_our_words_changes_nothing(monkeypatch):
    monkeypatch.setenv("PAY_TOKEN", "delivered")
    assert "$PAY_TOKEN" not in output("check", "client-then-broker", code=1)
    (trace,) = Path().glob("roamcheck-traces/*.delivered.jsonl")
    monkeypatch.delenv("PAY_TOKEN")
    output("replay", trace, code=0)


@pytest.mark.parametrize(
    "words",
    [
        ["--conf", "spark.hadoop.fs.s3a.secret.key=made-up-value"],
        ["--conf=spark.driver.extraJavaOptions=-Dpassword=made-up-value"],
        ["--master", "sc://localhost/;token=made-up-value"],
    ],
)
def test_an_error_does_not_repeat_a_spark_secret(words):
    twice = [word.replace("made-up", "other-made-up") for word in words]
    shown = output("check", "plain.py", "--engine", "spark", *words, *twice, code=2)
    assert "$" in shown
    assert "made-up" not in shown


def test_a_secret_that_names_a_node_changes_no_verdict(monkeypatch):
    pytest.importorskip("pyarrow")
    Path("served.py").write_text(re.sub(r"\bserver\b", "zebrahorse", PROGRAMS))
    Path("plain.py").write_text(
        NODES.replace("server", "zebrahorse").replace("quiet", "zebraquiet")
    )
    monkeypatch.setenv("DB_PASSWORD", "zebrahorse")
    monkeypatch.setenv("DB_SECRET", "zebraquiet")
    local = "--master", "none", "--workers", 1
    output("sweep", "served.py", "--deviations", 1, *local, "--out", "d.d", code=1)
    output("sweep", "plain.py", "--set", "raises=False", *local, "--out", "s.d", code=1)
    output("report", "s.d", "--html", "s.html", code=1)
    output("check", "plain.py", code=1)
    (trace,) = Path().glob("roamcheck-traces/*.jsonl")
    for name in ("DB_PASSWORD", "DB_SECRET"):
        assert "had another value" not in output("replay", trace, "--model", "plain.py", code=0)
        monkeypatch.delenv(name)
    output("replay", trace, "--model", "plain.py", code=0)


@pytest.mark.parametrize(
    "line",
    [
        "run plain.py --tasks --seeds 1 --logs kept",
        "check plain.py --checkpoint kept --max-states 2",
        "sweep served.py --deviations 1 --master none --out kept",
    ],
)
def test_only_the_owner_can_read_what_keeps_real_values(line):
    roamcheck(*line.split())
    patterns = "*/*.ndjson", "*.bin", "checkpoint.json", "jobs"
    kept = [path for pattern in patterns for path in Path("kept").glob(pattern)]
    assert {path.stat().st_mode & 0o077 for path in kept} == {0}
