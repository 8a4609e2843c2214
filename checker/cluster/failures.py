"""Reduces Spark's Java and Python stack traces to one-line errors, and compares versions."""

from __future__ import annotations

import re
import socket
import sys
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from importlib import metadata

from roamcheck import __version__, native
from roamcheck.checker.support.storage import sources
from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.errors import EngineSetupError, RoamcheckError
from roamcheck.nodes.masking import masked

# These must have the same version on driver and executors, as must Python and roamcheck.
PACKAGES = ("numpy", "pyarrow")
MAX_SUMMARY_LENGTH = 400  # characters
PYTHON_MISMATCH = (
    "the executors have Python {0}, the driver {1}: set PYSPARK_PYTHON, or --conf"
    " spark.pyspark.python=PATH, so that both use the same version; spark.archives can ship one"
)
LONG_SOCKET_PATH = (
    "executors have too long a path for Unix sockets: set"
    " spark.python.unix.domain.socket.enabled=false"
)
BROKEN_PYTHON = "executors have a Python that does not start: {0}"  # its last line of output
JVM_EXITED = "the JVM has exited"
# (pattern in Spark's error text, message with the pattern's groups). The first match applies.
HINTS = (
    (r"\b(ShippingError: [^\n]*)", "{0}"),
    (r"^\[Errno \d+\] Connection re|Java side is empty|the Java server", JVM_EXITED),
    (r'RPC that terminated with:.*?details = "([^\n]*)"', "Spark Connect failed: {0}"),
    (r"^Error while sending or receiving", JVM_EXITED),
    # Py4J's messages when the JVM does not respond at all.
    (r"^An error occurred while calling [^\n]*\Z|does not exist in the JVM\Z", JVM_EXITED),
    (r'Cannot run program "([^"]*)"', "executors have no program {0} that they can run"),
    (r"(?:AF_UNIX|Unix domain) path too long", LONG_SOCKET_PATH),
    (
        r"invalid null input: name",
        "Spark needs a user name for the current UID; add one to /etc/passwd, or run without Spark",
    ),
    (
        r"import of roamcheck\.native\.extension halted|name 'extension' from 'roamcheck\.native'",
        "executors have no usable C extension of roamcheck: install a wheel that is built for"
        " their Python and platform",
    ),
    (
        r"No module named '(roamcheck\.[\w.]+)'",
        "executors have no {0}: install the driver's version of roamcheck there",
    ),
    (
        r"No module named '(roamcheck)'",
        "executors have no {0}: install it there, or ship the wheel: --conf"
        " spark.submit.pyFiles=…whl",
    ),
    (
        r"No module named '([\w.]+)'",
        "executors have no {0}: install the dependencies of roamcheck's spark extra there",
    ),
    (
        r"Python in worker has different version: ([\d.]+) than that in driver: ([\d.]+)",
        PYTHON_MISMATCH,
    ),
    (r"Error from python worker:\n(?:.*?\n)?? *([^\n]*)\s*PYTHONPATH was:", BROKEN_PYTHON),
)


class VersionMismatchError(RuntimeError):
    """An executor's package versions differ from the driver's."""


class ShippingError(EngineSetupError):
    """The model, or something that it needs, cannot be sent to the executors."""


class SparkJobError(RuntimeError):
    """A Spark job failed despite retries. The message is one line."""


def translate_spark_error(error: BaseException) -> Exception:
    """Return an EngineSetupError for misconfigured executors, otherwise a SparkJobError.

    An executor's exception reaches the driver only as text, so its type is recognized by name.
    """
    if isinstance(error, RoamcheckError | SparkJobError):
        return error
    summary = summarize_error(error)
    needed = "{}.{}".format(*sys.version_info)
    if (
        "executors have no roamcheck" in summary
        and (found := executor_python() or needed) != needed
    ):
        summary = PYTHON_MISMATCH.format(found, needed)
    kind, _, message = summary.partition(": ")
    if kind == ShippingError.__name__:
        return ShippingError(message)
    if kind == VersionMismatchError.__name__:
        return EngineSetupError(message)
    # "executors have" occurs in the messages about faults that running again cannot cure.
    is_misconfigured = any(
        marker in summary for marker in (VersionMismatchError.__name__, "executors have")
    )
    return EngineSetupError(summary) if is_misconfigured else SparkJobError(summary)


def executor_python() -> str:
    """Return the version of an executor's Python, which the JVM asks since no worker can start."""
    with suppress(Exception):  # there is no JVM with Spark Connect, or it has failed too
        context = sys.modules["pyspark"].SparkContext._active_spark_context
        (line,) = context._jsc.parallelize([], 1).pipe([context.pythonExec, "-V"]).collect()
        return str(re.findall(r"\d+\.\d+", line)[0])
    return ""


@cache
def package_versions() -> Mapping[str, str]:
    """Return the versions of Python, roamcheck and PACKAGES, and roamcheck's source digest."""
    return {
        "python": "{}.{}".format(*sys.version_info),
        "roamcheck": __version__,
        "roamcheck sources": sources.digest(*roles.VERDICT_PACKAGES),
        # Compared too: without it, an executor is many times slower and nobody sees its warning.
        "roamcheck's C extension": "built" if native.is_built() else "missing",
        **{name: metadata.version(name) for name in PACKAGES},
    }


def require_same_versions(expected: Mapping[str, str]) -> None:
    """Raise VersionMismatchError unless this executor has the driver's package versions."""
    local = package_versions()
    differing = [
        f"{name} {local[name]}, the driver {expected.get(name)}"
        for name in local
        if local[name] != expected.get(name)
    ]
    if differing:
        raise VersionMismatchError(
            f"versions differ: an executor has {'; '.join(differing)}: install the same versions"
            f" on both the driver and {socket.gethostname()}"
        )


def summarize_error(error: BaseException) -> str:
    """Return one line: a known hint, the Python task's exception, or the innermost Java cause."""
    try:
        text = str(error)
    except Exception:  # str() calls into the JVM, which may have exited
        text = JVM_EXITED
    for pattern, hint in HINTS:
        match = re.search(pattern, text, re.DOTALL)
        if match is not None:
            return hint.format(*match.groups())
    # PySpark may wrap the error of a dead JVM in its own, as in "Unable to parse datatype".
    is_wrapper = type(error).__module__.startswith("pyspark.")
    if is_wrapper and error.__context__ and summarize_error(error.__context__) == JVM_EXITED:
        return JVM_EXITED
    # Py4J prints the Java exception after ": ", and then each nested one after "Caused by: ".
    causes = re.findall(r"^(?:\s*Caused by)?: (.*)$", text, re.MULTILINE)
    lines = [line.strip() for line in text.splitlines() if line.strip()]
    summary = (
        python_exception(text)
        or (causes[-1] if causes else "")
        or next((line for line in lines if not line.endswith(":")), type(error).__name__)
    )
    return shorten_message(summary)


def python_exception(text: str) -> str:
    """Return the line of Spark's error text that holds a Python exception, or an empty string."""
    _, heading, last_traceback = text.rpartition("Traceback (most recent call last)")
    if not heading:
        return ""
    # The frames are indented, and the exception is not.
    lines = last_traceback.splitlines()[1:]
    return next((line for line in lines if line and not line[0].isspace()), "")


def shorten_message(text: str) -> str:
    """Strip the package from a leading exception name, and truncate the text."""
    return re.sub(r"^(?:[\w$]+\.)+([A-Z][\w$]*): ", r"\1: ", masked(text.strip()))[
        :MAX_SUMMARY_LENGTH
    ]
