"""Pass an exception from a Spark task to the driver, as part of the task's result (its report).

If the task raised the exception, Spark would retry it. That cannot help with errors such as a
corrupt file or a bug in the model.
"""

from __future__ import annotations

import pickle
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from roamcheck.checker.engines.compiled.storage.store import StoreError
from roamcheck.checker.verdicts.failures import UserCodeError, format_error
from roamcheck.nodes.errors import RebuildModel, RoamcheckError

from .codec import CorruptDataError

FORWARDED = (CorruptDataError, StoreError, RebuildModel, RoamcheckError)


def error_report(partition: int, error: Exception) -> dict[str, Any]:
    """Return the report of a task that raised one of FORWARDED. Reports are never stored."""
    return {"part": partition, "error": pickle.dumps((type(error), error.args, vars(error))).hex()}


def raise_reported(reports: Iterable[Mapping[str, Any]]) -> None:
    """Raise the first exception that `error_report` has put in one of the reports, if any."""
    for report in reports:
        if "error" in report:
            cls, args, attributes = pickle.loads(bytes.fromhex(report["error"]))
            # Unpickling the error itself would call `cls(*args)`, which not every class accepts.
            error = cls.__new__(cls, *args)
            vars(error).update(attributes)
            raise error


@contextmanager
def as_model_error() -> Iterator[None]:
    """Turn an exception in a property or state constraint into a ModelError with its traceback."""
    try:
        yield
    except (*FORWARDED, MemoryError):
        raise
    except (Exception, SystemExit) as error:
        raise UserCodeError(format_error(error)) from error
