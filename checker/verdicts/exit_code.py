"""The exit codes of the `roamcheck` command."""

from collections.abc import Collection
from enum import IntEnum


class ExitCode(IntEnum):
    """The outcome of a command. 1 means a violation, so no error ever exits with 1."""

    HOLDS = 0
    VIOLATED = 1
    USAGE = 2  # bad input
    UNDECIDED = 3
    DISAGREES = 4  # a trace that does not replay
    FAILED = 70  # an internal or operating system error
    INTERRUPTED = 130


def worst(codes: Collection[ExitCode]) -> ExitCode:
    """Return the most serious of several exit codes, or HOLDS if there are none."""
    order = ("INTERRUPTED", "FAILED", "DISAGREES", "USAGE", "VIOLATED", "UNDECIDED")
    return next((ExitCode[name] for name in order if ExitCode[name] in codes), ExitCode.HOLDS)
