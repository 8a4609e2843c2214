"""Files are read the same however they were saved, and the user's text stays text."""

import gzip
import json
import re
import shutil
from pathlib import Path
from xml.etree import ElementTree

import pytest

from roamcheck.app.pages import shiviz
from roamcheck.checker.logs.reader import read_logs
from roamcheck.checker.support.storage.filenames import log_file_name, safe_stem
from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.support.storage.resume import SOURCES, reuse_or_archive
from support.commands import roamcheck

SAMPLES = Path(__file__).parents[3] / "compat" / "samples" / "c5a61bd"
TEXT = "</script>[/x][red] :smile: \x1b[31m\r\x00\x9b\u2028"
MODEL = """
from dataclasses import dataclass
from roamcheck import Network, Inject

@dataclass(frozen=True)
class Node:
    to: str = ""
    got: str = ""

    def receive(self, sender, message):
        return Node(self.to, message), [(self.to, message)] if self.to else []

def model(remark=""):
    def quiet(b):
        return not b.got or TEXT

    quiet.__name__ = "/../../" + TEXT
    return Network({NAME: Node("b"), "b": Node()}, None, [Inject(NAME, TEXT)], always=[quiet])
"""


def write_model(folder, name):
    (folder / "model.py").write_text(f"TEXT, NAME = {TEXT!a}, {name!a}\n{MODEL}")


def reverse_keys(text):
    rows = (json.loads(x, object_pairs_hook=lambda p: dict(p[::-1])) for x in text.splitlines())
    return "".join(json.dumps(row) + "\n" for row in rows)


VARIANTS = {
    "key order": lambda text: reverse_keys(text).encode(),
    "BOM": lambda text: text.encode("utf-8-sig"),
    "CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "no final newline": lambda text: text.rstrip().encode(),
    "blank lines": lambda text: f"\n{text}".replace("\n", "\n \n\n").encode("utf-8-sig"),
    "comment keys": lambda text: text.replace("}\n", ',"x-note":"a\u2028b\x85"}\n').encode(),
    "comment lines": lambda text: f"\n{text}".replace("\n", '\n{"x-note":1}\n').encode(),
}


@pytest.mark.parametrize(
    "sample", ["traces/turn.jsonl", pytest.param("network-trace.jsonl", marks=pytest.mark.slow)]
)
def test_trace_replays_the_same_whatever_its_encoding_and_json_layout(sample, tmp_path):
    options = ["--model", SAMPLES / "cafe.py"] if "network" in sample else []
    expected = roamcheck("replay", SAMPLES / sample, *options).stdout
    for name, save in VARIANTS.items():
        (tmp_path / "t.jsonl").write_bytes(save((SAMPLES / sample).read_text("utf-8")))
        result = roamcheck("replay", tmp_path / "t.jsonl", *options)
        assert (result.returncode, result.stdout) == (0, expected), (name, result.stderr)


@pytest.mark.parametrize("variant", VARIANTS)
@pytest.mark.parametrize("has_end", [True, False])
def test_log_is_read_the_same_whatever_its_encoding_and_json_layout(variant, has_end, tmp_path):
    text = '{"do":"joined","by":"a"}\n' + '{"do":"end"}\n' * has_end
    (tmp_path / "a.NDJSON").write_bytes(VARIANTS[variant](text))
    log = read_logs(tmp_path, {"by": ["a"]})["a"]
    line = log.line(0, 0)
    assert (line.do, line.data["by"]) == ("joined", "a")
    assert log.line(line.next_offset, line.number) is None
    assert (log.ended, log.is_truncated) == (has_end, False)


@pytest.mark.parametrize("variant", VARIANTS)
def test_saved_log_of_a_newer_format_is_refused(variant, tmp_path):
    text = '{"do":"end","x-format":"roamcheck-log/5"}\n'
    (tmp_path / "a.ndjson").write_bytes(VARIANTS[variant](text))
    with pytest.raises(FileError, match="newer version"):
        read_logs(tmp_path, {"by": ["a"]})


@pytest.mark.parametrize("encoding", ["utf-16", "cp1252"])
@pytest.mark.parametrize("end", ["", "\n"])
def test_a_trace_or_log_in_another_encoding_is_refused(encoding, end, tmp_path):
    (tmp_path / "a.ndjson").write_text('{"do":"end","x-by":"José"}' + end, encoding)
    with pytest.raises(FileError, match=r"a\.ndjson:1: .*save it as UTF-8"):
        read_logs(tmp_path, {"by": ["a"]})["a"].line(0, 0)
    result = roamcheck("replay", tmp_path / "a.ndjson")
    assert result.returncode == 2
    assert "a.ndjson: is not UTF-8 text; save it as UTF-8" in result.stderr


def test_two_log_events_on_one_line_are_reported_as_invalid_json_not_truncation(tmp_path):
    (tmp_path / "a.ndjson").write_text('{"do":"detach"}{"do":"end"}')
    with pytest.raises(FileError, match="1: invalid JSON"):
        read_logs(tmp_path, {"by": ["a"]})["a"].line(0, 0)


def test_validate_detects_missing_log_events_when_the_end_marker_has_extra_keys(tmp_path):
    logs = shutil.copytree(SAMPLES / "network-logs", tmp_path / "logs")
    results = []
    for end in ('{"do":"end"}\n', '{"x-time":1,"do":"end"}\n\n'):
        (logs / "b1.ndjson").write_text(end)
        results.append(roamcheck("validate", logs, "--of", SAMPLES / "cafe.py"))
    assert [result.returncode for result in results] == [1, 1]
    assert all("under another assumption? no" in result.stdout for result in results)


def test_every_node_name_has_its_own_log_file(tmp_path):
    names = ["rack/1", "rack%2F1", "rack-1", "../x", "..", "C:\\x", TEXT, "é" * 300, "é" * 301]
    for name in names:
        assert (tmp_path / safe_stem(name)).resolve().parent == tmp_path
        (tmp_path / log_file_name(name)).touch()
    assert sorted(read_logs(tmp_path, {"by": names})) == sorted(names)


def test_run_command_keeps_logs_in_the_log_folder_when_a_node_name_is_a_path(tmp_path):
    write_model(tmp_path, "../x")
    result = roamcheck("run", "model.py", "--tasks", "--seeds", 1, "--logs", "out", cwd=tmp_path)
    assert result.returncode == 1, result.stderr
    assert [path.parent.name for path in tmp_path.rglob("*.ndjson")] == ["0000", "0000"]


def test_control_characters_and_markup_from_a_model_are_escaped_in_output(tmp_path):
    write_model(tmp_path, TEXT)

    def output(*args):
        result = roamcheck(*args, cwd=tmp_path)
        assert ":smile:" in result.stdout, (args, result.stderr)
        assert (result.stdout + result.stderr).replace("\n", "").isprintable(), args
        return result.stdout

    assert r"[/x][red] :smile: \x1b[31m\r" in output("check", "model.py")
    (trace,) = (tmp_path / "roamcheck-traces").glob("[!.]*")
    assert len(trace.read_text("utf-8").splitlines()) == 3
    record = json.loads(output("check", "model.py", "--json", "-"))
    assert [*record["properties"]] == ["/../../" + TEXT]
    output("simulate", "model.py")
    sweep = ("sweep", "model.py", "--set", "remark=a\u2028b", "--out", "grid", "--master", "none")
    assert output(*sweep) == output(*sweep, "--resume")
    assert (tmp_path / "grid" / "grid.jsonl").read_bytes().count(b"\n") == 1
    replay = ("replay", trace, "--model", "model.py", "--to")
    for form in ("text", "html", "mermaid", "shiviz"):
        output(*replay, form)
    assert TEXT in json.loads(output(*replay, "itf"))["vars"]
    assert ElementTree.fromstring(output(*replay, "svg")).tag.endswith("svg")


def test_shiviz_export_is_parsed_by_the_regex_in_its_header(tmp_path):
    write_model(tmp_path, "b {x}")
    roamcheck("check", "model.py", cwd=tmp_path)
    (trace,) = tmp_path.rglob("*.jsonl")
    result = roamcheck("replay", trace, "--model", tmp_path / "model.py", "--to", "shiviz")
    parser, delimiter, log = result.stdout.split("\n", 2)
    events = re.finditer(parser.replace("(?<", "(?P<"), log)
    assert delimiter == ""
    assert [(event["host"], json.loads(event["clock"])) for event in events] == [
        ("b%20{x}", {"b%20{x}": 1}),
        ("b", {"b%20{x}": 1, "b": 1}),
    ]
    assert not re.match(r"\S* {.*}", shiviz.event_text("b {x} crashes"))


@pytest.mark.parametrize(
    ("scenario", "sources", "expected"),
    [
        (None, {"a": "1", "b": "2"}, "module b has changed"),
        (None, {"a": "1", "c": "1"}, "module b has been removed and module c has been added"),
        ("figure-3", {"a": "1", "b": "2"}, "the scenario has changed"),
    ],
)
def test_error_on_resuming_a_sweep_names_the_changed_module_or_scenario(
    scenario, sources, expected, tmp_path
):
    old = {"scenario": scenario, SOURCES: {"a": "1", "b": "1"}}
    new = old | {SOURCES: sources}
    with pytest.raises(FileError, match=f": {expected} since this sweep was saved"):
        reuse_or_archive(tmp_path, old, new, kind="sweep", files=(), resume=True)


@pytest.mark.parametrize("name", ["b.ndjson.gz", "b.NDJSON.ZST", "b.ndjson.zip", "b.ndjson.1"])
def test_a_packed_log_is_refused_until_it_is_unpacked(name, tmp_path):
    for each in "a.ndjson", ".a.ndjson.swp", name:
        (tmp_path / each).touch()
    with pytest.raises(FileError, match=f"{name}: is a compressed"):
        read_logs(tmp_path, {"by": ["a", "b"]})
    (tmp_path / name).with_suffix("").touch()  # some tools keep the archive
    assert [*read_logs(tmp_path, {"by": ["a", "b"]})] == ["a", "b"]


def test_a_compressed_variant_is_refused_as_such(tmp_path):
    (tmp_path / "mine.py.gz").write_bytes(gzip.compress(b"protocol = None"))
    result = roamcheck("check", "client-then-broker", "--protocol", tmp_path / "mine.py.gz")
    assert result.returncode == 2
    assert "mine.py.gz: is compressed" in result.stderr
