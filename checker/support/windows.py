"""What differs on Windows: the features that are refused there, and the syntax of its shell."""

from __future__ import annotations

import os
import re
import shlex
import signal
import sys
from typing import NoReturn
lazy from glob import escape, glob
lazy from subprocess import Popen

from roamcheck.nodes.errors import UsageError

IS_WINDOWS = sys.platform == "win32"
# Words that PowerShell needs no quotes for. It would split a word like -a.b in two.
PLAIN_WORD = r"(?!-[^-].*[.:])[\w./\\:=+-]+"
SINGLE_QUOTES = "['\u2018-\u201b]"  # PowerShell takes the typographic ones for quotes too


def refuse_on_windows(feature: str, alternative: str = "") -> None:
    """Raise UsageError on Windows. `alternative` is what the user can do there instead."""
    if IS_WINDOWS:
        advice = f"{alternative}, or use WSL" if alternative else "use WSL"
        raise UsageError(f"{feature} is unavailable on Windows; {advice}")


def relative_path(path: str | os.PathLike[str], start: str | os.PathLike[str] = ".") -> str:
    """Return the path from `start`, or the absolute one if it is on another drive."""
    try:
        return os.path.relpath(path, start)
    except ValueError:
        return os.path.abspath(path)


def run_instead(command: list[str], environment: dict[str, str]) -> NoReturn:
    """Run a command, and exit with its code. On Windows, `os.execve` would exit at once with 0."""
    child = Popen(command, env=environment, close_fds=False)
    signal.signal(signal.SIGINT, signal.SIG_IGN)  # the console sends Ctrl-C to the child too
    sys.exit(child.wait())


def powershell_word(word: str) -> str:
    """Quote an argument, if PowerShell would not pass it on as it is."""
    return word if re.fullmatch(PLAIN_WORD, word) else powershell_string(word)


def powershell_string(text: str) -> str:
    return "'" + re.sub(SINGLE_QUOTES, r"\g<0>\g<0>", text) + "'"


def program_command(words: list[str], **variables: str) -> str:
    """Return the command, for this platform, that runs a program given by its name or its path."""
    if not IS_WINDOWS:
        settings = [f"{name}={shlex.quote(value)}" for name, value in variables.items()]
        return " ".join([*settings, shlex.join(words)])
    command = " ".join(map(powershell_word, words))
    if not re.fullmatch(PLAIN_WORD, words[0]):
        command = f"& {command}"  # a quoted path alone is only a string
    settings = [f"$env:{name}={powershell_string(value)}" for name, value in variables.items()]
    return "; ".join([*settings, command])


def expand_wildcards(arguments: list[str]) -> list[str]:
    """Replace each argument that contains `*` by the matching files, since Windows shells do not.

    This is safe because no Windows file name contains `*`. Click's own expansion is not used, since
    it would also change `~`, `$x` and `[1]`.
    """
    expanded = []
    for argument in arguments:
        pattern = "*".join(map(escape, argument.split("*")))
        matches = sorted(glob(pattern)) if "*" in argument else []
        expanded += matches or [argument]
    return expanded
