"""The examples in the pages on a user's own protocol run as quoted."""

from __future__ import annotations

from pathlib import Path

import pytest

from roamcheck import check, load
from support.manual import (
    FENCED,
    PAGES,
    ROOT,
    SHOWN_COMMAND,
    assert_prints,
    copy_example,
    follow_guide,
)

_, CAFE, ROUTING, PROOFS, PUBSUB = PAGES["docs/tutorial.md"].split("\n## ")


def transcripts_in(section: str) -> list[tuple[str, str]]:
    """Return each block of commands with their output, after the text that precedes it."""
    blocks = [block for block in FENCED.finditer(section) if block[2].startswith("$ ")]
    return [(section[: block.start()], block[2]) for block in blocks]


@pytest.mark.parametrize(
    ("section", "example"),
    [(ROUTING, "babel"), (PUBSUB, "pubsub"), (PROOFS, "aodvv2")],
    ids=["routing", "pubsub", "proofs"],
)
def test_the_tutorial_quotes_the_code_of_its_example(section, example):
    source = (ROOT / "examples" / "classes" / f"{example}.py").read_text(encoding="utf-8")
    before_readers_files, _ = section.split("Save this as", 1)
    excerpts = [text for kind, text in FENCED.findall(before_readers_files) if kind == "python"]
    assert excerpts
    for excerpt in excerpts:
        assert " ".join(excerpt.split()) in " ".join(source.split())


def test_the_tutorial_quotes_the_code_of_its_repair():
    source = (ROOT / "examples" / "classes" / "cafe_repaired.py").read_text(encoding="utf-8")
    _, excerpt = (text for kind, text in FENCED.findall(CAFE) if kind == "python")
    assert excerpt in source


def assert_reader_sees(transcript: str, before: str, example: str, folder: Path) -> None:
    if "roamcheck init" not in transcript:
        copy_example(example, folder)
    follow_guide(before, folder)
    for command, excerpt in SHOWN_COMMAND.findall(transcript):
        assert_prints(command, excerpt, folder)


@pytest.mark.parametrize(
    "command",
    [
        "roamcheck check",
        "roamcheck hunt",
        pytest.param("roamcheck sweep", marks=pytest.mark.slow),
        pytest.param("pytest", marks=pytest.mark.slow),
    ],
)
def test_the_tutorial_on_pubsub_quotes_its_output(command, folder):
    shown = [(before, text) for before, text in transcripts_in(PUBSUB) if f"$ {command} " in text]
    assert shown
    for before, transcript in shown:
        assert_reader_sees(transcript, before, "pubsub.py", folder)


@pytest.mark.parametrize(
    ("before", "transcript"),
    [
        pytest.param(before, transcript, id=str(number), marks=[pytest.mark.slow] if number else [])
        for number, (before, transcript) in enumerate(transcripts_in(ROUTING))
    ],
)
def test_the_tutorial_on_routing_quotes_its_output(before, transcript, tmp_path):
    assert_reader_sees(transcript, before, "babel.py", tmp_path)


@pytest.mark.parametrize(
    "number",
    [
        pytest.param(number, marks=[pytest.mark.slow] if "$ pytest" in transcript else [])
        for number, (_, transcript) in enumerate(transcripts_in(PROOFS))
    ],
)
def test_the_tutorial_on_proofs_quotes_its_output(number, tmp_path):
    before, transcript = transcripts_in(PROOFS)[number]
    assert_reader_sees(transcript, before, "aodvv2.py", tmp_path)


def test_retry_example_violates_at_most_once_unless_its_state_is_durable() -> None:
    model = ROOT / "examples" / "retry.py"
    check(model).assert_violated("at_most_once").assert_holds("completes")
    assert check(load(model, params={"durable": True})).ok
