"""Read the closing block of a command's output, a printed result or a failed test."""

import re
import shlex
from typing import NamedTuple

VERDICT = re.compile(r"^(?:E +)?(PASSED|FAILED|UNDECIDED|NOT PASSED|MEASURED)  ", re.MULTILINE)
COMMAND = re.compile(r"^  help: +(?:(.*):\n +)?(.*)$", re.MULTILINE)


class Closing(NamedTuple):
    word: str
    text: str  # all of the block, with single spaces
    command: list[str]


def flat(text):
    return " ".join(text.split())


def closing(text):
    """Return the last block."""
    verdicts = [*VERDICT.finditer(text)]
    assert verdicts, f"there is no verdict in:\n{text}"
    block = text[verdicts[-1].start() :]
    return Closing(verdicts[-1][1], flat(block), next(iter(suggested(block).values()), []))


def suggested(text):
    """Return the words of each suggested command, by its purpose. A plain replay has none."""
    return {purpose: shlex.split(line) for purpose, line in COMMAND.findall(text)}
