"""Spark options and helpers for the commands that run a sweep or read one."""

from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from pathlib import Path

from roamcheck.app.cli.terminal import report
from roamcheck.checker.questions.sweeps import NO_SPARK as NO_SPARK
from roamcheck.checker.questions.sweeps import Sweep
from roamcheck.checker.sweeps.stores.locations import parse_location
from roamcheck.checker.verdicts.ending import Command

from .common import parse_assignments, reject_unused
from .declared import flags_of

RESUME_HINT = "finished jobs are kept; pass --resume to continue"

spark_options = flags_of(Sweep, "master", "conf")


def spark_properties(master: str | None, conf: tuple[str, ...]) -> dict[str, str]:
    """Parse --conf. Raises UsageError, also if it would have no effect."""
    if master == NO_SPARK:
        reject_unused(["conf"], "with --master none")
    return parse_assignments(conf, "--conf")


@contextmanager
def starting_spark[T](session: AbstractContextManager[T], *, on_spark: bool) -> Iterator[T]:
    """Enter the context `session`, and show a spinner while Spark starts.

    `report.status` would show nothing, since it draws only when it is updated.
    """
    with ExitStack() as stack:
        with ExitStack() as spinner:
            if on_spark and report.has_status_line():
                spinner.enter_context(report.spinner_line())("starting Spark")
            started = stack.enter_context(session)
        yield started


def report_command(folder: str, *options: str) -> Command:
    """Return the `report` command for `folder`."""
    words = [f"./{folder}" if folder.startswith("-") else folder]
    # Leave out --master and --conf, since they may hold a password.
    is_local = isinstance(parse_location(folder), Path)
    purpose = "" if is_local else "with the same --master and --conf, if any"
    return Command.of("report", *words, *options, purpose=purpose)
