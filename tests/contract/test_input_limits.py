"""Every reader refuses input beyond its limits in one line, and the manual lists those limits."""

import json
import re
from pathlib import Path
from threading import Thread
from urllib.error import HTTPError
from urllib.request import ProxyHandler, build_opener

import pyarrow as pa
import pytest

from roamcheck import check
from roamcheck.app.pages import condition, server
from roamcheck.checker.core.loading import projects
from roamcheck.checker.graphs.readers import reading, size_limit
from roamcheck.checker.logs import lines, reader
from roamcheck.checker.support.storage import files
from roamcheck.checker.sweeps.stores import parquet
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support import parsing, toml
from roamcheck.server import auth, cluster, secret, wire
from roamcheck.server.broker import content, service
from support.commands import roamcheck

MANUAL = Path(__file__).parents[2] / "docs/verdicts.md"
UNITS = {"": 1, "KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30}
MAX_REQUEST_BYTES = 64 << 10  # of the standard library's server
ROWS = {
    "Scenario or peers file": [toml.MAX_TOML_BYTES, toml.MAX_TOML_NESTING],
    "Python file": [projects.MAX_SOURCE_BYTES],
    "Graph": [
        *(size_limit.MAX_GIVEN_NODES, size_limit.MAX_CHARACTERS),
        *(size_limit.MAX_ROW_CHARACTERS, size_limit.MAX_NESTING),
    ],
    "Other JSON": [parsing.MAX_JSON_NESTING],
    "Trace": [files.MAX_TRACE_BYTES],
    "Logs of one run": [reader.MAX_TOTAL_BYTES, lines.MAX_LINE_BYTES],
    "Sweep or checkpoint": [files.MAX_MANIFEST_BYTES, parquet.MAX_UNPACKED_BYTES],
    "Secret": [secret.MAX_BYTES],
    "Network line": [
        *(wire.MAX_LINE_BYTES, service.MAX_LIST_LINE_BYTES),
        *(auth.MAX_HANDSHAKE_BYTES, cluster.MAX_REPLY_BYTES),
    ],
    "Broker's client": [
        *(content.MAX_EVENT_BYTES, content.MAX_PAYLOAD_DEPTH),
        *(content.MAX_FILTERS, content.MAX_FILTER_BYTES),
    ],
    "Request to `explore`": [MAX_REQUEST_BYTES, condition.MAX_LENGTH],
}
MODEL = """
from roamcheck import Network, Node

class Idle(Node):
    def receive(self, sender, message):
        pass

def net(graph={"a": ["b"], "b": ["a"]}):
    return Network({name: Idle() for name in graph}, links=[("a", "b")])
"""
HUNT = "hunt idle.py --seeds 1 --workers 1 --graph"
SERVE = "serve idle.py a --peers"
READERS = {  # the command that reads each file
    "g.csv": f"{HUNT} g.csv",
    "g.json": f"{HUNT} g.json",
    "g.gml": f"{HUNT} g.gml",
    "g.graphml": f"{HUNT} g.graphml",
    "s.toml": "check s.toml",
    "peers.toml": f"{SERVE} peers.toml",
    "m.py": "check m.py",
    "t.jsonl": "replay t.jsonl",
    "logs/a.ndjson": "validate logs --of idle.py",
    "saved/checkpoint.json": "check idle.py --checkpoint saved",
    "out/sweep.json": "report out",
}
DEEP = "[" * 100_000 + "]" * 100_000
NESTED = "nested too deeply"
KEY = ".".join("a" * 20_000)
BEYOND = {  # a file, its text, and words of the refusal
    "graph of JSON": ("g.json", f'{{"links": {"[" * 100}{"]" * 100}}}', NESTED),
    "GML": ("g.gml", "graph [" + " a [" * 100, NESTED),
    "GraphML": ("g.graphml", "<graphml>" + "<a>" * 100, NESTED),
    "entity": ("g.graphml", '<!DOCTYPE g [<!ENTITY a "b">]><graphml/>', "entities"),
    "default": ("g.graphml", '<!DOCTYPE g [<!ATTLIST a b CDATA "c">]><graphml/>', "entities"),
    # These two never end, so they are refused before they are parsed.
    "nodes of GML": ("g.gml", "graph [" + " node [ id 1 ]" * 5_001, "5,001 nodes"),
    "nodes of GraphML": (
        "g.graphml",
        "<graphml><graph>" + "".join(f'<node id="{k}"/>' for k in range(5_001)),
        "5,001 nodes",
    ),
    "row": ("g.csv", "a b\n" + "a," * 70_000, "a line has over"),
    "dotted key": ("peers.toml", f"{KEY} = 1", NESTED),
    "quoted key": ("peers.toml", " . ".join(["'#'", '"\\""'] * 10_000) + " = 1", NESTED),
    "header": ("s.toml", f"[[{KEY}]]", NESTED),
    "inline key": ("s.toml", f'x = {{ y = """a"""", {KEY} = 1 }}', NESTED),
    "array": ("peers.toml", f"a = {DEEP}", NESTED),
    "sum": ("m.py", "x = " + "1 + " * 100_000 + "1", NESTED),
    "signs": ("m.py", "x = " + "-" * 100_000 + "1", NESTED),
    "trace": ("t.jsonl", DEEP, NESTED),
    "log": ("logs/a.ndjson", DEEP + "\n", NESTED),
    "checkpoint": ("saved/checkpoint.json", DEEP, "damaged"),
    "sweep": ("out/sweep.json", DEEP, "cannot be read"),
}


@pytest.fixture
def create(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("idle.py").write_text(MODEL)

    def create(name):
        Path(name).parent.mkdir(exist_ok=True)
        return Path(name).open("wb")

    return create


def refusal(name):
    done = roamcheck(*READERS[name].split())
    assert done.returncode == 2, done
    (line,) = done.stderr.splitlines()
    assert Path(name).name in line or Path(name).parent.name + ":" in line
    return line


@pytest.mark.parametrize("row", ROWS)
def test_the_manual_has_the_limits_of_the_code(row):
    (cell,) = re.findall(rf"(?m)^\| {re.escape(row)} \|(.*)\|$", MANUAL.read_text("utf-8"))
    sizes = re.findall(r"(\d[\d,]*) ?([KMG]iB)?", cell)
    assert [int(number.replace(",", "")) * UNITS[unit] for number, unit in sizes] == ROWS[row]


@pytest.mark.parametrize("name", READERS)
def test_a_huge_file_is_refused(name, create):
    with create(name) as file:
        file.truncate(5 << 30)  # sparse
    assert re.search("at most|has over", refusal(name))


@pytest.mark.parametrize("case", BEYOND)
def test_a_small_file_beyond_a_limit_is_refused(case, create):
    name, text, words = BEYOND[case]
    with create(name) as file:
        file.write(text.encode())
    assert words in refusal(name)


@pytest.mark.parametrize("before", ["", "{}\n", '{"do":"detach"}\n'])
@pytest.mark.parametrize("after", ["", "\n", '\n{"do":"end"}\n'])
def test_a_long_line_is_refused_anywhere_in_a_log(before, after, create, monkeypatch):
    monkeypatch.setattr(lines, "MAX_LINE_BYTES", 50)

    def read(length):
        with create("logs/a.ndjson") as file:
            file.write((before + '{"x-a":1}'.ljust(length) + after).encode())
        return [*reader.read_logs(Path("logs"), {"by": ["a"]})["a"].lines()]

    assert len(read(50)) == before.count("detach")
    with pytest.raises(UsageError, match="a line has over 50 bytes"):
        read(51)


def test_input_at_the_limits_is_read():
    assert parsing.parse_json("[" * 100 + "1" + "]" * 100, levels=100)
    assert parsing.parse_json(json.dumps(["[" * 5_000]))
    assert toml.parse_toml(".".join("a" * 16) + " = 1.5")
    for quote in ("'", '"', "'''", '"""'):
        assert toml.parse_toml(f"a = {quote}{KEY}{quote} # {KEY}") == {"a": KEY}
    assert toml.parse_toml(f"a = [{'1.5, ' * 5_000}]")
    graph = '<graphml><graph><node id="a"/></graph></graphml>'
    assert [*reading.parse(f'<!DOCTYPE graphml SYSTEM "graphml.dtd">{graph}', ".xml")] == ["a"]


def test_a_parquet_file_is_limited_by_its_uncompressed_size(tmp_path, monkeypatch):
    path = tmp_path / "rows.parquet"
    parquet.write_table(path, pa.table({"text": ["a" * 100_000]}))
    monkeypatch.setattr(parquet, "MAX_UNPACKED_BYTES", 50_000)
    assert path.stat().st_size < 50_000
    with pytest.raises(UsageError, match="uncompressed bytes"):
        parquet.read_table(path)


def test_the_explorer_refuses_a_long_request(create):
    listener, url = server.serve(check("idle.py"), 0)
    with listener:
        Thread(target=listener.handle_request).start()
        with pytest.raises(HTTPError, match="414") as caught:
            build_opener(ProxyHandler({})).open(f"{url}?run={'0' * MAX_REQUEST_BYTES}")
        caught.value.close()
