"""Notice an exception that a framework catches, logs, and survives.

A handler that always raises `KeyError` ends no task under uvicorn, which answers 500. Nothing then
happens that a property could object to. All that frameworks have in common is that they report the
exception, so that is where it is noticed, whether or not the report would be shown.

The execution goes on, as it really does, and the verdict gets a warning. A model with FATAL_LOGS
fails at that step instead, which serves to find the warning's trace.
"""

from __future__ import annotations

import errno
import logging
import re
import socket
import ssl
import sys
import traceback
from collections.abc import Callable, Iterator
from types import FrameType
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, location, origin_of, top_level
from roamcheck.nodes.learned import FATAL_LOGS
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .frames import is_program_code, is_users, module_of
from .time.detection import names_stand_in

IS_ENABLED_FOR = logging.Logger.isEnabledFor
PRINT_EXCEPTION = traceback.print_exception
REPORTERS = ("logging", "traceback", "structlog")
NETWORK_ERRORS = (ConnectionError, TimeoutError, EOFError, socket.gaierror, ssl.SSLError)
NETWORK_CODES = (errno.EHOSTUNREACH, errno.ENETUNREACH, errno.ENETDOWN, errno.ENOTCONN)
# The errors of libraries seldom derive from those, as httpx's `TransportError` shows.
NETWORK_NAMES = re.compile(r"Connect(ion|Error)|Disconnect|Timeout|TransportError|ClientPayload")
# The user's own code may log any exception on purpose, but hardly one of these.
MISTAKES = (ArithmeticError, AssertionError, AttributeError, LookupError, NameError, TypeError)
EXEMPT = "{} may log a connection error or timeout, and go on"


def is_enabled_for(program: Any, logger: logging.Logger, level: int) -> bool:
    """Every method that logs asks this first, with its `exc_info` among its `kwargs`."""
    if level >= logging.ERROR:
        method = sys._getframe(2)  # behind the stub's dispatcher
        if module_of(method) == "logging":
            given = method.f_locals.get("kwargs", {}).get("exc_info")
            note_report(program, given[1] if isinstance(given, tuple) else given, method)
    return IS_ENABLED_FOR(logger, level)


def print_exception(program: Any, /, *arguments: Any, **options: Any) -> None:
    given = next((each for each in arguments if isinstance(each, BaseException)), None)
    note_report(program, given, sys._getframe(2))
    PRINT_EXCEPTION(*arguments, **options)


LOG_STUBS: dict[str, Callable[..., Any]] = {
    "logging.Logger.isEnabledFor": is_enabled_for,
    "traceback.print_exception": print_exception,
}


def note_report(program: Any, given: object, reporter: FrameType) -> None:
    """Judge the exception that is `given` to a report, or else the one that is being handled."""
    error = given if isinstance(given, BaseException) else sys.exception()
    if error is None or error.__traceback__ is None:
        return
    while reporter.f_back is not None and top_level(module_of(reporter)) in REPORTERS:
        reporter = reporter.f_back
    catcher = reporter if error is given else error.__traceback__.tb_frame
    if origin_of(catcher.f_globals) is Origin.LIBRARY:
        crashes = [] if is_librarys_own(error) else [*leaves(error)]
    elif is_users(catcher) and "Exception" in catcher.f_code.co_names:  # it catches them all
        crashes = [each for each in leaves(error) if isinstance(each, MISTAKES)]
    else:
        return
    for crash in crashes:
        note_crash(program, crash, reporter)


def note_crash(program: Any, error: Exception, reporter: FrameType) -> None:
    loop = program._loop
    precision = loop.clock.precision
    kind = type(error).__name__
    if is_expected(error, program.expected_exceptions):
        precision.assume(program.name, f"{{}} may log {kind}, and go on (expected_exceptions)")
    elif is_of_network(error):
        precision.assume(program.name, EXEMPT)
    elif names_stand_in(error):  # the checker's own doing
        loop.clock.readings.need_plainer()
    elif FATAL_LOGS in (precision.limits or ()):
        vars(error)["is_logged"] = True
        loop.errors.append(error)
    elif not precision.needed:  # or else the step is going to be repeated
        place = origin_line(error)
        is_library = origin_of(reporter.f_globals) is Origin.LIBRARY
        who = top_level(module_of(reporter)) if is_library else reporter.f_code.co_name
        warning = CodedWarning(
            Code.LOGGED_EXCEPTION,
            f"{program.name} raises {kind} at {place}, which {who} only logs; if that is intended,"
            f" list {kind} in {type(program).__name__}.expected_exceptions",
            subject=kind,
        )
        precision.logged.setdefault((kind, place), warning)


def leaves(error: BaseException) -> Iterator[Exception]:
    """Yield an exception, or the members of a group. A cancellation is no crash."""
    if isinstance(error, BaseExceptionGroup):
        for member in error.exceptions:
            yield from leaves(member)
    elif isinstance(error, Exception):
        yield error


def is_librarys_own(error: BaseException) -> bool:
    """Return whether one function of a library has both raised and caught this, and its cause.

    That is how aiomqtt notices a late SUBACK. But a handler with the wrong parameters or result
    also raises in the function that calls it, and a group holds the errors of other tasks.
    """
    if isinstance(error, TypeError | AttributeError | BaseExceptionGroup):
        return False
    chain = [each for each in (error, error.__cause__, error.__context__) if each is not None]
    frames = {frame for each in chain for frame, _ in traceback.walk_tb(each.__traceback__)}
    return len(frames) == 1 and origin_of(frames.pop().f_globals) is Origin.LIBRARY


def is_expected(error: Exception, expected: Any) -> bool:
    return any(kind in expected or kind.__name__ in expected for kind in type(error).__mro__)


def is_of_network(error: BaseException | None) -> bool:
    """Return whether this is a connection error or a timeout, or only wraps one.

    A `KeyError` in the code that handles a timeout is a bug of its own. But libraries also wrap an
    error in their own class without `from`.
    """
    seen: set[int] = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        kind = type(error)
        if isinstance(error, NETWORK_ERRORS):
            return True
        if isinstance(error, OSError) and error.errno in NETWORK_CODES:
            return True
        if any(NETWORK_NAMES.search(base.__name__) for base in kind.__mro__):
            return True
        is_builtin = kind.__module__ == "builtins"
        error = error.__cause__ or (None if is_builtin else error.__context__)
    return False


def origin_line(error: Exception) -> str:
    """Return the innermost line of the user's that an exception has passed, or of a library."""
    passed = [*traceback.walk_tb(error.__traceback__)]
    own = [each for each in passed if is_users(each[0])]
    shown = own or [each for each in passed if is_program_code(each[0])] or passed
    return location(shown[-1][0].f_code, shown[-1][1]) if shown else "an unknown line"
