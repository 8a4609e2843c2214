"""The commands of the README print what it quotes."""

from __future__ import annotations

import re

import pytest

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
    assert len(PAGES["README.md"].split()) <= 1_150


def test_the_readme_has_the_command_of_the_demo():
    (command,) = re.findall(r"/(roamcheck check [^;]*);", (ROOT / "Makefile").read_text("utf-8"))
    assert f"\n$ {command}\n" in PAGES["README.md"]


def readme_commands(language: str) -> list[tuple[str, str]]:
    """Return the commands in the README's blocks of one language, each with its quoted output."""
    return SHOWN_COMMAND.findall("".join(blocks_of("README.md", language)))


def test_the_readme_quotes_its_checks_its_test_and_its_replay(tmp_path):
    follow_guide(PAGES["README.md"], tmp_path)
    (demo, excerpt), *others = readme_commands("text")
    printed = run_in_shell(demo, tmp_path).stdout
    assert printed.split("\nFAILED")[-1].split() == excerpt.split("\nFAILED")[-1].split()
    kinds = [command.split()[1] for command, _ in others]
    assert kinds == ["check", "prove", "-q", "replay", "check"]
    for command, excerpt in others:
        if " prove " not in command:
            assert_prints(command, excerpt, tmp_path)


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
