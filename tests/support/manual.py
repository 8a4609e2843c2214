"""Read the manual, and follow its examples as a reader would."""

from __future__ import annotations

import re
import shlex
import subprocess
import sys
from pathlib import Path

from doc_parts import asyncio_tutorial

from support.sources import files_in

ROOT = Path(__file__).parent.parent.parent
DOCS = files_in(ROOT / "docs", "**/*.md")
FOLDER_READMES = [ROOT / name / "README.md" for name in ("extensions", "spec", "tests", "traces")]
PAGES = {
    str(page.relative_to(ROOT)): page.read_text(encoding="utf-8")
    for page in [*sorted(ROOT.glob("*.md")), *DOCS, *FOLDER_READMES]
}
MANUAL = {name: PAGES[name] for name in PAGES if name == "README.md" or name.startswith("docs/")}
FENCED = re.compile(r"^```(\w*)\n(.*?)^```$", re.DOTALL | re.MULTILINE)


def run_in_shell(command: str, cwd: Path) -> subprocess.CompletedProcess[str]:
    """Run a documented command through a shell, which handles its comment and redirection."""
    return subprocess.run(
        f"{shlex.quote(sys.executable)} -m {command}",
        shell=True,
        capture_output=True,
        text=True,
        cwd=cwd,
        stdin=subprocess.DEVNULL,
        check=False,
    )


def blocks_of(page: str, language: str) -> list[str]:
    return [text for kind, text in FENCED.findall(PAGES[page]) if kind == language]


def assert_prints(command: str, excerpt: str, folder: Path) -> None:
    process = run_in_shell(command, folder)
    assert process.stdout or excerpt.strip(), process.stderr
    output = process.stderr + process.stdout
    printed = " ".join(output.split())
    for part in excerpt.split("…"):
        assert " ".join(part.split()) in printed, f"$ {command}\n{output}"


def copy_example(name: str, folder: Path) -> None:
    (folder / name).write_bytes((ROOT / "examples" / "classes" / name).read_bytes())


SHOWN_COMMAND = re.compile(r"^\$ (.*)\n((?:[^$].*\n|\n)*)", re.MULTILINE)


def follow_guide(text: str, folder: Path) -> None:
    """Save and edit the files as the text tells its reader to."""
    saved = re.findall(r"Save this as `(\S+)`:\n\n```\w*\n(.*?)```", text, re.DOTALL)
    for name, code in saved:
        (folder / name).write_text(code, encoding="utf-8")
    for name, diff in asyncio_tutorial.EDIT.findall(text):
        asyncio_tutorial.apply_edit(folder / name, diff)
