"""Command output and source files, as Markdown code blocks."""

import os
import re
import shlex
import sys
from pathlib import Path
from tempfile import TemporaryDirectory
from unittest.mock import patch

from roamcheck.checker.questions.entries import Entry
from roamcheck.checker.questions.question import COMMAND, PYTHON
from support.commands import roamcheck

from .tables import ROOT

TABLED_FUNCTIONS = ("check", "hunt", "sweep")  # api.md has their keywords


def run(*arguments: str, cwd: str = ".") -> str:
    """Run roamcheck and return its standard output. Exit if there is none."""
    with patch.dict(os.environ, COLUMNS="80", NO_COLOR="1"):
        process = roamcheck(*arguments, cwd=cwd)
    if not process.stdout:
        sys.exit(f"roamcheck {shlex.join(arguments)} printed nothing:\n{process.stderr}")
    return process.stdout.rstrip()


def reproducible(output: str) -> str:
    """Remove what differs between runs or machines: the elapsed time and Python's version."""
    output = re.sub(r"\bon Python \d\S*$", "on Python …", output, flags=re.MULTILINE)
    return re.sub(r";\s+\d+\.\d+\s+s *$", "", output, flags=re.MULTILINE)


def transcript(program: str, *arguments: str) -> str:
    """Return a command and its output, without the elapsed time."""
    assert program == "roamcheck", program
    with TemporaryDirectory() as scratch:
        for folder in ("traces", "examples"):
            Path(scratch, folder).symlink_to(ROOT / folder)
        output = reproducible(run(*arguments, cwd=scratch))
    return f"```\n$ roamcheck {shlex.join(arguments)}\n{output}\n```"


def keyword_table() -> str:
    """Return each function's keywords, and the meanings of those that no command's help has."""
    rows = ["| Function | Keywords |", "|---|---|"]
    without_flag = {}
    for verb in TABLED_FUNCTIONS:
        texts, flags = Entry(verb, PYTHON).help(), Entry(verb, COMMAND).options()
        rows.append(f"| `{verb}` | {', '.join(f'`{name}`' for name in sorted(texts))} |")
        without_flag |= {name: text for name, text in texts.items() if name not in flags}
    meanings = (f"* `{name}` has no flag. {text}" for name, text in sorted(without_flag.items()))
    return "\n".join([*rows, "", *meanings])


def source_file(path: str) -> str:
    """Return a Python file with single blank lines between its definitions."""
    text = (ROOT / path).read_text(encoding="utf-8").rstrip().replace("\n\n\n", "\n\n")
    return f"```python\n{text}\n```"
