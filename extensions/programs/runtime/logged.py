"""Warn of exceptions that a checked program, or its framework, catches and only logs.

If a request handler always raises `KeyError`, uvicorn logs the error and answers 500. No task
fails, so the check could pass. All frameworks report such exceptions, so this module intercepts
`logging` and `traceback`, even if the report would not be shown.

The execution goes on, and the verdict gets a warning. To find a trace for that warning, the checker
sets `FATAL_LOGS`, which makes the step fail instead.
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
# A library's network errors, such as httpx's `TransportError`, seldom derive from `NETWORK_ERRORS`.
# So class names are matched too.
NETWORK_NAMES = re.compile(r"Connect(ion|Error)|Disconnect|Timeout|TransportError|ClientPayload")
# Exceptions that suggest a bug. If the user's own code logs any other, that may be on purpose.
MISTAKES = (ArithmeticError, AssertionError, AttributeError, LookupError, NameError, TypeError)
EXEMPT = "{} may log a connection error or timeout, and go on"


def is_enabled_for(program: Any, logger: logging.Logger, level: int) -> bool:
    """Stand for `Logger.isEnabledFor`, and note the exception if an error is being logged.

    Every logging method calls this first, and has `exc_info` in its `kwargs`.
    """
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
    """Report a logged exception through `note_crash`, unless it seems to be caught on purpose.

    If `given` is no exception, the one that is being handled is used.
    """
    error = given if isinstance(given, BaseException) else sys.exception()
    if error is None or error.__traceback__ is None:
        return
    while reporter.f_back is not None and top_level(module_of(reporter)) in REPORTERS:
        reporter = reporter.f_back
    catcher = reporter if error is given else error.__traceback__.tb_frame
    if origin_of(catcher.f_globals) is Origin.LIBRARY:
        crashes = [] if is_librarys_own(error) else [*leaves(error)]
    elif is_users(catcher) and "Exception" in catcher.f_code.co_names:  # a catch-all handler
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
    elif names_stand_in(error):  # caused by our substitute for a clock's float
        loop.clock.readings.need_plainer()
    elif FATAL_LOGS in (precision.limits or ()):
        vars(error)["is_logged"] = True
        loop.errors.append(error)
    elif not precision.needed:  # skip a step that will be rerun in a more detailed model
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
    """Return whether one library function has both raised and caught `error` and its cause.

    That is normal control flow: aiomqtt detects a late reply that way. `TypeError` and
    `AttributeError` never count, since they may mean that a user's handler has the wrong parameters
    or result. Exception groups never count either, since they hold other tasks' errors.
    """
    if isinstance(error, TypeError | AttributeError | BaseExceptionGroup):
        return False
    chain = [each for each in (error, error.__cause__, error.__context__) if each is not None]
    frames = {frame for each in chain for frame, _ in traceback.walk_tb(each.__traceback__)}
    return len(frames) == 1 and origin_of(frames.pop().f_globals) is Origin.LIBRARY


def is_expected(error: Exception, expected: Any) -> bool:
    return any(kind in expected or kind.__name__ in expected for kind in type(error).__mro__)


def is_of_network(error: BaseException | None) -> bool:
    """Return whether `error` is a connection error or a timeout, or only wraps one.

    Libraries often wrap an error without `from`, so `__context__` is followed too. It is not
    followed from a built-in exception: a `KeyError` while handling a timeout is a bug of its own.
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
    """Return the innermost line of user code in an exception's traceback, or else of a library."""
    passed = [*traceback.walk_tb(error.__traceback__)]
    own = [each for each in passed if is_users(each[0])]
    shown = own or [each for each in passed if is_program_code(each[0])] or passed
    return location(shown[-1][0].f_code, shown[-1][1]) if shown else "an unknown line"
