"""Commands that overlap in time keep each other's traces, even if the headers are alike."""

import json
import time
from concurrent.futures import ThreadPoolExecutor
from glob import glob
from threading import Barrier

from roamcheck.checker.counterexamples.traces.stored.folder import TraceFolder


def text(step, **header):
    lines = {"format": "roamcheck-network-trace/1", "network": "m", **header}, {"do": step}
    return "".join(json.dumps(line) + "\n" for line in lines)


def finished(path, content):
    folder = TraceFolder(path)
    name = folder.write(content, "t").name
    folder.close()
    return name


def test_a_later_command_replaces_the_trace_of_the_same_settings(tmp_path):
    names = [finished(tmp_path, each) for each in (text("a"), text("b"), text("b", seed=1))]
    assert names == ["t.jsonl", "t.jsonl", "t.2.jsonl"]
    assert sorted(glob("*", root_dir=tmp_path)) == ["t.2.jsonl", "t.jsonl"]


def test_the_trace_of_a_running_command_is_kept(tmp_path):
    running = TraceFolder(tmp_path)
    running.write(text("a"), "t")
    assert finished(tmp_path, text("b")) == "t.2.jsonl"


def test_a_trace_saved_since_the_command_began_is_kept(tmp_path):
    slow = TraceFolder(tmp_path, started=time.time_ns() - 10**9)
    finished(tmp_path, text("a"))
    assert slow.write(text("b"), "t").name == "t.2.jsonl"


def test_simultaneous_saves_get_a_file_each(tmp_path):
    barrier = Barrier(8)

    def save(number):
        folder = TraceFolder(tmp_path)
        barrier.wait()
        path = folder.write(text(number), "t")
        barrier.wait()
        return path.read_text()

    with ThreadPoolExecutor(8) as pool:
        assert [*pool.map(save, range(8))] == [*map(text, range(8))]


def test_a_withdrawn_trace_is_deleted_unless_another_command_refers_to_it(tmp_path):
    first, second = TraceFolder(tmp_path), TraceFolder(tmp_path)
    shared = first.write(text("a"), "t", is_final=False)
    assert second.write(text("a"), "t") == shared
    for path in shared, first.write(text("a"), "own", is_final=False):
        first.withdraw(path)
    assert glob("*", root_dir=tmp_path) == ["t.jsonl"]
