"""`replay` shows a program's trace, and all that it prints, as `check` does."""

import pytest

from roamcheck import check
from roamcheck.checker.core.audit.rerun import output_of
from roamcheck.programs.runtime import discarded
from support.commands import roamcheck
from support.one_program import OneProgram

GARBAGE = """
    ring = Ring()
    ring.next = ring
    self.watched = weakref.ref(ring)
    del ring
    for number in range(4):
        await asyncio.sleep(1)
        print("round", number)
    await asyncio.sleep(1)
    self.result = " ".join(["word"] * 15)
"""


@pytest.fixture
def path(tmp_path):
    return OneProgram(GARBAGE, "not subject.result", "class Ring: pass").write(tmp_path)


def test_no_collection_cuts_the_output_short(path, monkeypatch):
    trace = check(path).traces["as_expected"]
    monkeypatch.setattr(discarded, "COPIES_PER_COLLECTION", 0)
    output = output_of(trace)
    assert output.count("round") == 4
    assert "not available" not in output


@pytest.mark.parametrize("form", ["text", "steps"])
def test_a_replay_is_wrapped(form, path, tmp_path, monkeypatch):
    check(path).traces["as_expected"].save(tmp_path / "trace.jsonl")
    monkeypatch.setenv("COLUMNS", "60")
    done = roamcheck("replay", "trace.jsonl", "--model", path, "--to", form, cwd=tmp_path)
    assert "word word" in done.stdout, done.stderr
    assert max(map(len, done.stdout.splitlines())) <= 60
