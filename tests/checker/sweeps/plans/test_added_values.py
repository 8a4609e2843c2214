"""A sweep that is resumed with more values equals a fresh sweep of them all."""

import json
import os
from contextlib import suppress
from itertools import count

import pyarrow.parquet as pq
import pytest

from roamcheck.checker.sweeps.stores.local_store import LocalStore
from roamcheck.checker.sweeps.stores.parquet import to_table
from roamcheck.model.support.formats import SWEEP
from support.commands import roamcheck

MODEL = """
from roamcheck import Inject, Network, Node
class Table(Node):
    rows = 0
    def receive(self, sender, message):
        self.rows += 1
def one_row(table: Table):
    return table.rows <= 1
def postgres(graph={"a": []}, n: int = 2):
    moves = [Inject(min(graph), k) for k in range(n)]
    return Network({name: Table() for name in graph}, graph, moves, always=[one_row])
"""


def sweep(words, out):
    result = roamcheck("sweep", *words.split(), "--master=none", "--workers=1", "--out", out)
    rows = (json.dumps(row | {"seconds": 0, "attempt": 0}) for row in LocalStore(out).rows())
    return result.returncode, sorted(rows), sorted(file.name for file in out.glob("findings/*"))


@pytest.mark.parametrize(
    ("stored", "added"),
    [
        ("db.py --set n=3 --world real", "db.py --set n=1,3 --world both"),
        ("db.py --nodes 2 --seeds 1 --set n=3", "db.py --nodes 2 --seeds 1 --set n=1..3"),
        ("--brokers 2 --seeds 1 --loss 0,0.2", "--brokers 1,2 --seeds 1 --loss 0,0.1,0.2"),
    ],
)
def test_more_values(stored, added, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("POSTGRES_PASSWORD", "postgres")
    (tmp_path / "db.py").write_text(MODEL)
    sweep(stored, tmp_path / "old")
    _, rows, files = resumed = sweep(f"{added} --resume", tmp_path / "old")
    assert resumed == sweep(added, tmp_path / "new")
    assert len(rows) > 2
    assert all(".hidden." in name for name in files)


class Killed(BaseException):
    pass


def test_no_kill_of_a_rewrite_loses_a_row_or_parts_it_from_its_manifest(tmp_path, monkeypatch):
    def kill_at_last(function):
        def call(*arguments, **keywords):
            if next(calls) >= last:
                raise Killed
            return function(*arguments, **keywords)

        return call

    seen = []
    for last in count():
        store = LocalStore(tmp_path / str(last))
        store.replace_manifest({"format": SWEEP, "kind": "network", "asked": {}, "questions": 1})
        path = store.append(to_table([{"job": "a", "number": 0}], store.schema))
        rows = pq.read_table(path)
        moved = to_table([{"job": "a", "number": 1}], store.schema)
        calls = count()
        with monkeypatch.context() as patch, suppress(Killed):
            patch.setattr(store, "tables", lambda _, rows=rows: [(None, rows)])
            for name in "rename", "replace", "unlink", "rmdir":
                patch.setattr(os, name, kill_at_last(getattr(os, name)))
            store.rewrite(lambda _, moved=moved: moved, {"questions": 2})
            break
        store = LocalStore(store.path)
        with store.locked():
            numbers = [
                n for file in store.files() for n in pq.read_table(file)["number"].to_pylist()
            ]
            seen.append((store.manifest()["questions"], *numbers))
    assert {*seen} == {(1, 0), (2, 1)}
