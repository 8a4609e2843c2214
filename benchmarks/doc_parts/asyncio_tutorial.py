"""The reader of the asyncio tutorial edits its example, so its transcripts follow the same edits.

The edits are the page's own `diff` blocks. A block that no longer applies is an error.
"""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path
from tempfile import TemporaryDirectory

from .tables import ROOT
from .transcripts import reproducible, run

PAGE = ROOT / "docs" / "tutorial-asyncio.md"
EDIT = re.compile(r"^```diff\n--- (\S+)\n(.*?)^```$", re.DOTALL | re.MULTILINE)
WARNING = re.compile(r"^roamcheck: warning: .*\n(?:  .*\n)*", re.MULTILINE)
# The labelled rows of a closing block, which may also stand above its verdict.
LIMITS = re.compile(r"(?:^  (?!violated)[a-z][a-z ]{8}  \S.*\n(?: {13}.*\n)*)+", re.MULTILINE)
# What a step does, unless the server waits or changes its state.
STEP_DETAIL = re.compile(
    r"^ {8}(?!server: (?:handle\S* waits|\+ global)|server =)\S.*\n", re.MULTILINE
)


def write_example(folder: Path, edits: int) -> None:
    """Write the example as it is after the first `edits` edits."""
    run("init", "--example", "payment", cwd=str(folder))
    for name, diff in EDIT.findall(PAGE.read_text(encoding="utf-8"))[:edits]:
        apply_edit(folder / name, diff)


def apply_edit(file: Path, diff: str) -> None:
    lines = diff.splitlines(keepends=True)
    old = "".join(line[1:] for line in lines if not line.startswith("+"))
    new = "".join(line[1:] for line in lines if not line.startswith("-"))
    text = file.read_text(encoding="utf-8")
    assert text.count(old) == 1, f"the edit of {file.name} does not apply:\n{diff}"
    file.write_text(text.replace(old, new), encoding="utf-8")


def transcript(edits: str, *command: str) -> str:
    """Return a command with its warnings and its shortened output."""
    with TemporaryDirectory() as scratch:
        write_example(Path(scratch), int(edits))
        process = subprocess.run(
            [sys.executable, "-m", *command],
            cwd=scratch,
            env={**os.environ, "COLUMNS": "80", "NO_COLOR": "1"},
            capture_output=True,
            encoding="utf-8",
            check=False,
        )
    assert process.stdout, process.stderr
    output = reproducible(process.stdout.rstrip())
    trace, word, ending = LIMITS.sub("  …\n", output).partition("\nFAILED")
    output = STEP_DETAIL.sub("", trace) + word + ending
    warnings = "".join(WARNING.findall(process.stderr))  # notes depend on the machine's speed
    return f"```\n$ {shlex.join(command)}\n{warnings}{output}\n```"
