"""The row `protocol` names only the functions that the user has edited."""

import re
from functools import partial

import pytest

from roamcheck import check, variant
from roamcheck.checker.papers.variants.starter import starter
from roamcheck.checker.papers.variants.variant import load_variant
from roamcheck.spec.algorithms import alg6_bmig
from roamcheck.spec.protocols import ALGORITHMS
from support.commands import roamcheck

TEST = "return h <= i.stamp(s).h"


def loaded(folder, text):
    (folder / "mine.py").write_text(text, encoding="utf-8")
    return load_variant(str(folder / "mine.py"))


def line_of(text, part):
    return text[: text.index(part)].count("\n") + 1


@pytest.mark.parametrize("module", ALGORITHMS)
def test_a_starter_has_no_edits(tmp_path, module):
    assert loaded(tmp_path, starter(module)).summary(only_edits=True).endswith("no function edited")


@pytest.mark.parametrize(
    ("new", "changed"),
    [
        ("# why\n\n    return (\n h<=i.stamp( s ).h )  # more", None),
        (f'"""A remark."""\n    {TEST}', None),
        ("return h < i.stamp(s).h", "return h < "),
        ("return (\n h <=\n i.stamp(s).t)", "i.stamp(s).t)"),
        (f"h += 1\n    {TEST}", "h += 1"),
        (f"{TEST}\n    assert h", "assert h"),
    ],
)
def test_an_edit_is_named_with_its_first_line(tmp_path, new, changed):
    assert starter("alg6_bmig").count(TEST) == 1
    text = starter("alg6_bmig").replace(TEST, new.replace("\n    ", "\n" + " " * 12))
    expected = [("is_closer", str(line_of(text, changed)))] if changed else []
    summary = loaded(tmp_path, text).summary(only_edits=True)
    assert re.findall(r"(\w+) \(mine\.py:(\d+)\)", summary) == expected
    assert "on_bmig" not in summary


def test_a_copy_that_calls_an_edited_helper_is_edited(tmp_path):
    text = starter("alg6_bmig").replace(TEST, "return True")
    text = text.replace("        alg6_bmig.is_closer: is_closer,\n", "")
    line = line_of(text, "if is_closer(")
    assert f"on_bmig (mine.py:{line})" in loaded(tmp_path, text).summary(only_edits=True)


def test_a_replacement_without_source_is_listed():
    protocol = variant("mft-pubsub", {alg6_bmig.is_closer: partial(alg6_bmig.is_closer)})
    assert protocol.summary(only_edits=True) == "mft-pubsub with is_closer replaced"


def test_only_the_shown_heading_omits_the_copies(tmp_path):
    protocol = loaded(tmp_path, starter("alg6_bmig").replace(TEST, "return True"))
    system = check("subscribe-then-unsubscribe", protocol=protocol).system
    assert "(mft-pubsub with is_closer (mine.py:" in " ".join(system.heading())
    assert "(mft-pubsub with is_closer, on_bmig replaced)" in " ".join(system.stored_heading())


def test_a_sweep_of_scopes_omits_the_copies(tmp_path):
    (tmp_path / "mine.py").write_text(starter("alg6_bmig").replace(TEST, "return True"), "utf-8")
    words = "--brokers=1", "--concurrent-moves=1", "--protocol", tmp_path / "mine.py"
    done = roamcheck("sweep", *words, "--master=none", "--out", tmp_path / "d")
    for text in done.stdout, roamcheck("report", tmp_path / "d").stdout:
        assert "is_closer (mine.py:" in text
        assert "on_bmig replaced" not in text
