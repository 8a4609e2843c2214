"""Make the file of `--json` agree with the exit code, however a command ends.

A command writes its records before the exit code is final, and none if it is refused or stopped
early. So an earlier result is emptied before the command starts, and the file is corrected after
the command has ended. The option is read from the raw arguments, since click may refuse them.
"""

from __future__ import annotations

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from itertools import pairwise, takewhile
from pathlib import Path

from roamcheck.checker.support.interrupts import defer_interrupts
from roamcheck.checker.support.storage.files import FileError
from roamcheck.checker.support.storage.jsonlines import encode_line, parse_object
from roamcheck.checker.support.storage.outputs import RESULTS, may_replace
from roamcheck.checker.support.storage.writing import write_file
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.model.support.formats import RESULT

VERDICTS = (ExitCode.HOLDS, ExitCode.VIOLATED, ExitCode.UNDECIDED)
NO_RESULT = "the command ended without a result; standard error says why"


@contextmanager
def agreeing_json(arguments: Sequence[str]) -> Iterator[None]:
    """Keep the file of `--json` in step with the `SystemExit`, if any, that ends the block."""
    path = json_path(arguments)
    if path and holds_only_results(path) and path.exists():
        with suppress(FileError):  # the command refuses a file that it cannot write
            write_file(path, "")
    try:
        yield
    except SystemExit as ending:
        # The exit code is final, so neither an error nor a late stop may change it.
        with suppress(FileError, OSError, KeyboardInterrupt), defer_interrupts():
            if path and isinstance(ending.code, int) and holds_only_results(path):
                record_exit_code(path, int(ending.code))
        raise


def json_path(arguments: Sequence[str]) -> Path | None:
    """Return the file of `--json`, unless another argument names the file."""
    options = [*takewhile(lambda each: each != "--", arguments)]
    words = [word for each in options for word in each.split("=", each.startswith("--json="))]
    names = [name for flag, name in pairwise(words) if flag == "--json"]
    if not names or names[-1] in ("", "-") or names[-1].startswith("--"):
        return None
    path = os.path.realpath(names[-1])  # a model may change the working directory
    others = (word for flag, word in pairwise(words) if flag != "--json")
    is_input = any(os.path.realpath(word.rpartition("=")[2]) == path for word in others)
    return None if is_input else Path(path)


def holds_only_results(path: Path) -> bool:
    """Return whether the file may be rewritten with results. A pipe or device cannot be."""
    return (os.path.isfile(path) or not os.path.exists(path)) and may_replace(path, RESULTS)


def record_exit_code(path: Path, code: int) -> None:
    """Put `code` into the file's last record, unless the records already agree with `code`."""
    if path.exists():
        lines = path.read_text(encoding="utf-8-sig", errors="replace").splitlines()
    elif code == ExitCode.USAGE:  # the name may be mistyped too, so create no file
        return
    else:
        lines = []
    records = (parse_object(line) or {} for line in lines if '"exit_code"' in line)
    codes = {record["exit_code"] for record in records if "exit_code" in record}
    # Records without an exit code state verdicts, which cannot show a refusal or a stop.
    if code in (codes or (VERDICTS if lines else [ExitCode.HOLDS])):
        return
    last = parse_object(lines.pop()) if lines else None
    lines.append(
        encode_line((last or {"error": NO_RESULT, "format": RESULT}) | {"exit_code": code})
    )
    write_file(path, "".join(line + "\n" for line in lines))
