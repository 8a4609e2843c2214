"""The options of the commands that run or read a sweep: its folder and session."""

from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from importlib.util import find_spec
from pathlib import Path
from typing import TypeVar

from roamcheck.app.flags import flags_of
from roamcheck.checker.core.storage.files import require_writable_folder
from roamcheck.checker.core.support.extras import install_hint
from roamcheck.checker.core.support.windows import refuse_on_windows
from roamcheck.checker.core.verdicts.ending import Command
from roamcheck.checker.core.verdicts.gate import Gate
from roamcheck.checker.questions.sweeps import NO_SPARK as NO_SPARK
from roamcheck.checker.questions.sweeps import Sweep
from roamcheck.checker.sweeps.stores.locations import parse_location
from roamcheck.nodes.errors import EngineSetupError, UsageError

from . import report
from .options import parse_assignments, warn_unused

T = TypeVar("T")
RESUME_HINT = "finished jobs are kept; pass --resume to continue"

spark_options = flags_of(Sweep, "master", "conf")


def require_extra(folder: str, *, on_spark: bool) -> None:
    """Raise EngineSetupError if a package is missing, and name the smallest extra that will do."""
    if on_spark:
        refuse_on_windows("Spark", f"pass --master {NO_SPARK}")
    has_pyarrow = find_spec("pyarrow") is not None
    if on_spark and find_spec("pyspark") is None:
        advice = install_hint("spark")
        if isinstance(parse_location(folder), Path):  # only Spark can open a URI
            condition = "" if has_pyarrow else ", which needs only the extra `sweeps`"
            advice = f"pass --master {NO_SPARK}{condition}, or {advice}"
        raise EngineSetupError(f"pyspark is not installed: {advice}")
    if not has_pyarrow:
        advice = install_hint("spark" if on_spark else "sweeps")
        raise EngineSetupError(f"pyarrow is not installed: {advice}")


def local_folder(option: str, value: str | None) -> Path | None:
    """Return the writable folder that a path or a `file:` URI names. Raises RoamcheckError."""
    if value is None:
        return None
    if not isinstance(location := parse_location(value), Path):
        raise UsageError(f"{option} must be a folder on this machine, got {value}")
    # Keep a plain path as the user spelled it, since it is printed.
    path = Path(value) if Path(value).absolute() == location else location
    require_writable_folder(path)
    return path


def spark_properties(master: str | None, conf: tuple[str, ...]) -> dict[str, str]:
    """Parse --conf, and warn if it has no effect. Raises UsageError."""
    if master == NO_SPARK:
        warn_unused(["conf"], "with --master none")
    return parse_assignments(conf, "--conf")


@contextmanager
def starting_spark(session: AbstractContextManager[T], *, on_spark: bool) -> Iterator[T]:
    """Enter `session` behind a spinner. `report.status` would not do: nothing updates it here."""
    with ExitStack() as stack:
        with ExitStack() as spinner:
            if on_spark and report.has_status_line():
                spinner.enter_context(report.spinner_line())("starting Spark")
            started = stack.enter_context(session)
        yield started


def report_command(folder: str, gate: Gate, *options: str) -> Command:
    """Return the command that reports on the sweep in `folder`, and judges it by `gate`."""
    words = [f"./{folder}" if folder.startswith("-") else folder]
    if gate.is_strict:
        words.append("--strict")
    for label in gate.accept:
        words += ["--accept", label]
    # A session's options are not repeated, since they may hold a password.
    is_local = isinstance(parse_location(folder), Path)
    purpose = "" if is_local else "with the same --master and --conf, if any"
    return Command.of("report", *words, *options, purpose=purpose)
