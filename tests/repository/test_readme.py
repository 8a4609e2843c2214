"""The commands of the README print what it quotes."""

from __future__ import annotations

import re

import pytest
from doc_parts.speed import median_of, published_rows

from support.manual import (
    PAGES,
    ROOT,
    SHOWN_COMMAND,
    assert_prints,
    blocks_of,
    follow_guide,
    run_in_shell,
)


def test_the_readme_is_short():
    assert len(PAGES["README.md"].split()) <= 1_100


def test_the_headline_on_the_papers_has_the_counts_of_the_manual():
    """`test_findings.py` repeats the sweep behind these counts."""
    section = PAGES["docs/semantics.md"].partition("\n## All scenarios with two moves\n")[2]
    counts = re.findall(r"(?m)\| (\d+) \|$", section.partition("\n## ")[0])
    _printed, dropped, stored, prose, resending, repair = counts
    assert f"{dropped} can drop an event, and {stored} more can leave" in PAGES["README.md"]
    assert f"prose instead, {prose} fail, or {resending} if" in PAGES["README.md"]
    assert repair == "0"


def test_the_headline_on_speed_has_the_stored_measurements():
    rows = [row for row in published_rows().values() if "spin" in row["runs"]]
    ratios = [median_of(row, "spin", "ratio") for row in rows]
    wins = sum(ratio > 1 for ratio in ratios)
    losses = sum(median_of(row, "spin", "cpu") < median_of(row, "roamcheck", "cpu") for row in rows)
    for page in (PAGES["README.md"], PAGES["docs/performance.md"]):
        assert f" in {wins} of {len(rows)} cases" in page
        assert f"search alone is faster in {losses} of the {len(rows)}" in page
    lost = sorted(f"{ratio:.2f}×" for ratio in ratios if ratio < 1)
    assert f"({' and '.join(lost)})" in PAGES["docs/performance.md"]
    least_win = min(ratio for ratio in ratios if ratio > 1)
    assert f"by {least_win:.2f}× to {max(ratios):.0f}×" in PAGES["docs/performance.md"]


def test_the_readme_has_the_command_of_the_demo():
    (command,) = re.findall(r"/(roamcheck check [^;]*);", (ROOT / "Makefile").read_text("utf-8"))
    assert f"\n$ {command}\n" in PAGES["README.md"]


def readme_commands(language: str) -> list[tuple[str, str]]:
    """Return the commands in the README's blocks of one language, each with its quoted output."""
    return SHOWN_COMMAND.findall("".join(blocks_of("README.md", language)))


def test_the_readme_quotes_its_checks_its_test_and_its_replay(tmp_path):
    follow_guide(PAGES["README.md"], tmp_path)
    commands = readme_commands("text")
    kinds = [command.split()[1] for command, _ in commands]
    assert kinds == ["check", "check", "prove", "-q", "replay"]
    for command, excerpt in commands:
        if " prove " not in command:
            assert_prints(command, excerpt, tmp_path)


def test_the_first_steps_of_the_readme_pass(tmp_path):
    (block,) = blocks_of("README.md", "sh")
    commands = [line for line in block.splitlines() if line.startswith("roamcheck ")]
    assert [run_in_shell(command, tmp_path).returncode for command in commands] == [0, 0]


@pytest.mark.slow
def test_the_readme_quotes_its_proof(tmp_path):
    ((command, excerpt),) = [each for each in readme_commands("text") if " prove " in each[0]]
    assert_prints(command, excerpt, tmp_path)


@pytest.mark.slow
def test_the_repair_passes_the_test_of_the_readme(tmp_path):
    page = PAGES["README.md"].replace('protocol="routes.py")', 'protocol="routes.py:repaired")')
    follow_guide(page, tmp_path)
    assert_prints("pytest -q test_routes.py", "1 passed", tmp_path)


@pytest.mark.slow
def test_the_readme_quotes_its_sweeps_on_spark(tmp_path):
    pytest.importorskip("pyspark")
    follow_guide(PAGES["README.md"], tmp_path)
    (listing, excerpt), *sweeps = readme_commands("console")
    assert excerpt.split("…")[0] in run_in_shell(listing, tmp_path).stderr
    assert len(sweeps) == 2
    for command, excerpt in sweeps:
        assert_prints(command, excerpt, tmp_path)


def test_no_command_of_the_readme_has_more_than_five_options():
    commands = [command for kind in ("text", "console") for command, _ in readme_commands(kind)]
    assert max(command.count(" -") for command in commands) <= 5
