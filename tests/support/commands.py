"""Run the `roamcheck` command in the test process.

Tests of signals, pipes, start-up and Spark use a subprocess instead.
"""

import gc
import io
import logging
import signal
import subprocess
import sys
from contextlib import ExitStack, chdir
from pathlib import Path
from subprocess import CompletedProcess
from unittest.mock import patch

from roamcheck.app.cli import main
from roamcheck.checker.support.interrupts import STOP_SIGNALS
from roamcheck.nodes.guards.barrier import uncontained


def roamcheck(*args, cwd=None, feed=None):
    """Return the exit code and output of `roamcheck ARGS`; `feed` is its standard input."""
    argv = ["roamcheck", *map(str, args)]
    stdin, stdout, stderr = io.StringIO(feed or ""), io.StringIO(), io.StringIO()
    with ExitStack() as stack:
        stack.enter_context(chdir(cwd or "."))
        stack.enter_context(
            patch.multiple(
                sys, argv=argv, stdin=stdin, stdout=stdout, stderr=stderr, path=[*sys.path]
            )
        )
        for logger in (logging.getLogger(), logging.getLogger("roamcheck")):
            stack.enter_context(patch.object(logger, "handlers", []))
        for number in STOP_SIGNALS:
            stack.callback(signal.signal, number, signal.getsignal(number))
        stack.callback(gc.set_threshold, *gc.get_threshold())
        try:
            main()
            code = 0
        except SystemExit as exited:
            code = int(exited.code or 0)
    return CompletedProcess(argv, code, stdout.getvalue(), stderr.getvalue())


def briefly(words):
    """Return a suggested command, with few runs if it is a hunt that has the default of 2,000."""
    is_long = words[0] == "hunt" and not {"--seeds", "--seconds"} & {*words}
    return [*words, "--seeds=100"] if is_long else words


@uncontained()
def press_ctrl_c():
    """Interrupt a check from a patched method, which the barrier takes for code under test."""
    signal.raise_signal(signal.SIGINT)


def start_command(*args: str, cwd: Path) -> subprocess.Popen[str]:
    return subprocess.Popen(
        [sys.executable, "-m", "roamcheck", *args],
        cwd=cwd,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )
