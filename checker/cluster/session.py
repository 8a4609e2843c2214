"""Creates Spark sessions that log nothing, clean up their files and fail with one-line errors."""

from __future__ import annotations

import os
import re
import shutil
import signal
import socket
import sys
import threading
import warnings
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast
from urllib.parse import urlsplit
from uuid import uuid4

from roamcheck.checker.core.storage.scratch import scratch
from roamcheck.checker.core.support.extras import install_hint
from roamcheck.checker.core.support.interrupts import defer_interrupts
from roamcheck.nodes.errors import EngineSetupError, UsageError

from .failures import summarize_error
from .gateway import Gateway, spark_home

if TYPE_CHECKING:
    from pyspark.sql import SparkSession as SparkSession

DEFAULT_MASTER = "local[*]"
MAX_TASK_ATTEMPTS = 4
CONNECT_TIMEOUT = 5  # seconds
MAX_SOCKET_DIR_LENGTH = 60  # a Unix socket's path is limited to about 100 characters
BASE_PROPERTIES = {
    "spark.ui.enabled": "false",
    "spark.ui.showConsoleProgress": "false",
    "spark.sql.catalogImplementation": "in-memory",
    "spark.python.worker.reuse": "true",
    # If enabled, SQL queries and RDDs would use separate Python workers.
    "spark.sql.execution.pyspark.udf.simplifiedTraceback.enabled": "false",
}
DAEMON_MODULE = "roamcheck.checker.cluster.daemon"
# Python workers in local mode get this variable, and so know that they see the driver's files.
DRIVER_VARIABLE = "ROAMCHECK_DRIVER_ID"
DRIVER_ID = uuid4().hex
CONNECT_SCHEME = "sc://"
DEFAULT_PORTS = {"spark://": "7077", CONNECT_SCHEME: "15002"}
GATEWAY_VARIABLES = ("PYSPARK_GATEWAY_PORT", "PYSPARK_GATEWAY_SECRET")


@contextmanager
def spark_session(
    master: str | None = None,
    properties: Mapping[str, str] | None = None,
    name: str = "roamcheck",
    *,
    fast_start: bool = False,
    session: SparkSession | None = None,
    defaults: Mapping[str, str] | None = None,
) -> Iterator[SparkSession]:
    """Yield the caller's session, or a new one on `master` that is stopped afterwards.

    The caller's session is `session`, or else the active one. It is never stopped or reconfigured,
    so `master` and `properties` must agree with it. `defaults` apply only to a new classic session.
    `fast_start` trades the speed of long-running Java code for start-up time.

    Raises EngineSetupError, UsageError. Pass exceptions from inside the block to `summarize_error`.
    """
    overrides = dict(properties or {})
    master = master or overrides.pop("spark.master", None) or overrides.pop("spark.remote", None)
    # A Spark Connect URL always gets a new session, even if another is active.
    if session is None and not (master or "").startswith(CONNECT_SCHEME):
        session = active_session()
    master = master or (os.environ.get("SPARK_REMOTE") if session is None else None)
    with ExitStack() as stack:
        if session is not None:
            require_matching_session(session, master, overrides)
            yield session
        elif master is not None and master.startswith(CONNECT_SCHEME):
            yield stack.enter_context(connect_session(master, overrides))
        else:
            settings = {**(defaults or {}), **overrides}
            yield stack.enter_context(classic_session(master, settings, name, fast_start))


def is_connect(session: object) -> bool:
    """Return whether a session uses Spark Connect, and so has no SparkContext."""
    return any(cls.__module__.startswith("pyspark.sql.connect") for cls in type(session).__mro__)


def is_stopped(session: Any) -> bool:
    """Return whether `stop` was called. A classic session then has no Java context, `_jsc`."""
    return bool(session.is_stopped if is_connect(session) else session.sparkContext._jsc is None)


def active_session() -> SparkSession | None:
    """Return the session that is running in this process, if any. Does not import pyspark."""
    for name in ("pyspark.sql.session", "pyspark.sql.connect.session"):
        with suppress(Exception):  # not imported, or no session
            session: SparkSession = sys.modules[name].SparkSession.active()
            if not is_stopped(session):
                return session
    with suppress(Exception):  # a SparkContext without a session
        if context := sys.modules["pyspark"].SparkContext._active_spark_context:
            return cast("SparkSession", sys.modules["pyspark.sql"].SparkSession(context))
    return None


def require_matching_session(
    session: SparkSession, master: str | None, properties: Mapping[str, str]
) -> None:
    """Raise UsageError unless the caller's session is running with this master and properties."""
    if not hasattr(session, "createDataFrame"):
        raise UsageError(f"expected a SparkSession, got {type(session).__name__}")
    if is_stopped(session):
        raise UsageError("the SparkSession has been stopped; pass a running one")
    current = "Spark Connect" if is_connect(session) else str(session.sparkContext.master)
    # Compare in one spelling: "local[2]" and "local[2,4]" (four task attempts) are the same.
    if master is not None and with_retries(master) != with_retries(current):
        raise UsageError(
            f"--master {public_url(master)}: this process has a SparkSession on {current}; omit"
            " the master to use it, or stop it first"
        )
    for key, value in properties.items():
        if session.conf.get(key, None) != value:
            raise UsageError(f"--conf {key}: set it on the SparkSession that is already running")


@contextmanager
def connect_session(url: str, properties: Mapping[str, str]) -> Iterator[SparkSession]:
    """Yield a new session on a Spark Connect server. Raises EngineSetupError."""
    validate_master(url)
    with ExitStack() as stack:
        # PySpark's functions dispatch on the first variable, and `stop` deletes both.
        variables = {"SPARK_CONNECT_MODE_ENABLED": "1", "SPARK_REMOTE": url}
        stack.enter_context(temporary_environment(variables))
        try:
            from pyspark.sql.connect.session import SparkSession as ConnectSession
        except ImportError:
            raise EngineSetupError(
                f"Spark Connect needs pyspark[connect]; {install_hint('spark')}"
            ) from None
        try:
            session: Any = ConnectSession(url)
            stack.callback(stop_session, session, owns_gateway=False)
            policies = session.client.get_retry_policies()
            session.client.set_retry_policies([])  # PySpark would retry a wrong port for 10 minutes
            session.conf.get("spark.sql.session.timeZone")  # any request, to test the connection
            session.client.set_retry_policies(policies)
            for key, value in properties.items():
                session.conf.set(key, value)
        except Exception as error:
            raise EngineSetupError(
                f"cannot start a Spark session on {public_url(url)}: {summarize_error(error)}"
            ) from None
        yield session


@contextmanager
def classic_session(
    master: str | None, overrides: Mapping[str, str], name: str, fast_start: bool
) -> Iterator[SparkSession]:
    """Yield a new session on `master` (default: spark-submit's master, or all local cores).

    In local mode, failed tasks are retried and Spark listens on loopback only. Local files go to a
    temporary folder. The caller's SIGINT handler is preserved.

    `overrides` are Spark properties that replace the defaults, and `name` is the application's
    name. `fast_start` trades the JVM's peak speed for start-up time.
    """
    submitted = GATEWAY_VARIABLES[0] in os.environ  # spark-submit has started the JVM
    # None keeps the master that spark-submit was given.
    url = None if submitted and master is None else with_retries(master or DEFAULT_MASTER)
    spark_home()  # reports a missing pyspark first
    if url is not None:
        validate_master(url)
    with ExitStack() as stack:
        folder = stack.enter_context(scratch())
        settings = {**default_properties(url, folder), **overrides}
        # If Spark ships roamcheck, it arrives too late for the daemon to import it.
        if not submitted and not overrides.get("spark.submit.pyFiles"):
            settings.setdefault("spark.python.daemon.module", DAEMON_MODULE)
        default_python = os.environ.get("PYSPARK_PYTHON", sys.executable)
        python = overrides.get("spark.pyspark.python", default_python)
        stack.enter_context(temporary_environment({"PYSPARK_PYTHON": python}))
        gateway = None
        variables = {}
        if not submitted:
            gateway = Gateway(
                {**settings, "spark.master": str(url)},
                folder,
                loopback=is_loopback(url),
                fast_start=fast_start,
            )
            stack.callback(gateway.stop)
            variables = dict(
                zip(GATEWAY_VARIABLES, (str(gateway.port), gateway.secret), strict=True)
            )
        # Set these only briefly: a subprocess that inherited them would assume spark-submit.
        with temporary_environment(variables):
            session = start_session(url, settings, name, gateway)
        stack.callback(stop_session, session, owns_gateway=gateway is not None)
        ship_wheels(session, folder)
        yield session


def start_session(
    master: str | None, settings: Mapping[str, str], name: str, gateway: Gateway | None
) -> SparkSession:
    """Create the session on a running JVM. Raises EngineSetupError.

    `gateway` is the JVM that this process started, or None if spark-submit started it. A `master`
    of None keeps the one that spark-submit was given.
    """
    from pyspark.sql import SparkSession

    builder = SparkSession.builder.appName(name)
    for key, value in settings.items():
        builder = builder.config(key, value)
    if master is not None:
        builder = builder.master(master)
    try:
        with defer_interrupts(), preserve_sigint_handler(), warnings.catch_warnings():
            warnings.simplefilter("ignore")
            session = builder.getOrCreate()
    except Exception as error:  # Py4J and PySpark raise many types
        summary = summarize_error(error)
        if gateway is not None and (logged := gateway.first_error()):
            summary += f" ({logged})"
        reset_gateway()
        raise EngineSetupError(
            f"cannot start a Spark session on {master or 'the master of spark-submit'}: {summary}"
        ) from None
    # Silence the traceback that this private server prints when the JVM dies. The next call to
    # Spark reports the failure, so nothing is lost if the attribute disappears.
    with suppress(AttributeError):
        server = session.sparkContext._accumulatorServer
        server.handle_error = lambda *_: None  # type: ignore[method-assign]
    # A JVM that this process started already has a quiet logging configuration.
    if gateway is None:
        session.sparkContext.setLogLevel("ERROR")
    return session


@contextmanager
def preserve_sigint_handler() -> Iterator[None]:
    """Restore the SIGINT handler on exit, because PySpark installs its own."""
    # Only the main thread may set a signal handler.
    is_main_thread = threading.current_thread() is threading.main_thread()
    before = signal.getsignal(signal.SIGINT) if is_main_thread else None
    try:
        yield
    finally:
        if before is not None:
            signal.signal(signal.SIGINT, before)


def ship_wheels(session: SparkSession, scratch: Path) -> None:
    """Ship the wheels in spark.submit.pyFiles as .zip files, so that executors import them.

    Raises EngineSetupError.
    """
    context = session.sparkContext
    for url in context.getConf().get("spark.submit.pyFiles", "").split(","):
        path = Path(urlsplit(url).path)
        if path.suffix == ".whl":
            try:
                context.addPyFile(shutil.copyfile(path, scratch / f"{path.name}.zip").as_posix())
            except OSError as error:
                raise EngineSetupError(
                    f"spark.submit.pyFiles: {path}: {error.strerror or error}"
                ) from None


def stop_session(session: SparkSession, owns_gateway: bool) -> None:
    """Stop the session, so that this process can start another.

    `owns_gateway` says that this process started the JVM, so PySpark must forget its connection.
    """
    with suppress(Exception), warnings.catch_warnings():  # the JVM may have exited
        warnings.simplefilter("ignore")
        session.stop()
    if owns_gateway:
        reset_gateway()


def reset_gateway() -> None:
    """Drop PySpark's cached connection to the JVM."""
    from pyspark import SparkContext

    with suppress(Exception):
        if SparkContext._gateway is not None:
            SparkContext._gateway.shutdown()
    SparkContext._gateway = SparkContext._jvm = None


def default_properties(master: str | None, scratch: Path) -> dict[str, str]:
    """Return the Spark properties that apply unless the user overrides them.

    `scratch` is the temporary folder for Spark's local files.
    """
    properties = {
        **BASE_PROPERTIES,
        "spark.local.dir": str(scratch),
        "spark.sql.warehouse.dir": str(scratch / "warehouse"),
        "spark.sql.artifact.isolation.enabled": "false",
    }
    # This variable tells the Python workers that they can read the driver's files directly.
    if is_local(master):
        properties[f"spark.executorEnv.{DRIVER_VARIABLE}"] = DRIVER_ID
    if is_loopback(master):
        properties |= {"spark.driver.host": "127.0.0.1", "spark.driver.bindAddress": "127.0.0.1"}
    # The sockets are created in that folder, and the length of their paths is limited.
    if len(str(scratch)) <= MAX_SOCKET_DIR_LENGTH:
        properties["spark.python.unix.domain.socket.enabled"] = "true"  # lowers per-task overhead
    return properties


# ---- the master ----------------------------------------------------------------------------------


def is_local(master: str | None) -> bool:
    """Return whether `master` selects local mode."""
    return master is not None and master.startswith("local")


def is_loopback(master: str | None) -> bool:
    """Return whether the whole cluster is on this machine."""
    return is_local(master) or (
        master is not None
        and re.fullmatch(r"spark://(127\.[\d.]+|localhost)(:\d+)?", master) is not None
    )


def with_retries(master: str) -> str:
    """Rewrite `local[2]` as `local[2,4]`, the only way to enable task retries in local mode."""
    match = re.fullmatch(r"local(?:\[(\d+|\*)\])?", master)
    return master if match is None else f"local[{match[1] or 1},{MAX_TASK_ATTEMPTS}]"


def public_url(master: str) -> str:
    """Return the URL without Spark Connect's parameters, which may include a token."""
    return master.partition(";")[0].rstrip("/") if ";" in master else master


def validate_master(master: str) -> None:
    """Raise EngineSetupError if the master URL is malformed or unreachable.

    Spark itself would retry for a minute or more.
    """
    master = public_url(master)
    if not re.match(r"(local($|\[|-cluster\[)|spark://|sc://|yarn$|k8s://)", master):
        raise EngineSetupError(
            f"--master {master}: invalid Spark master; expected local[*], local[N],"
            " spark://HOST:PORT, sc://HOST:PORT, yarn or k8s://HOST:PORT"
        )
    # The other masters, local mode and YARN, have no address to try.
    scheme = re.match(r"spark://|sc://|k8s://(?:https?://)?", master)
    if scheme is None:
        return
    # Kubernetes, the only other scheme, uses the HTTPS port.
    default_port = DEFAULT_PORTS.get(scheme[0], "443")
    detail = ""
    for address in master[scheme.end() :].rstrip("/").split(","):  # one reachable master suffices
        host, _, port = address.rpartition(":") if ":" in address else (address, "", default_port)
        try:
            with socket.create_connection((host.strip("[]"), int(port)), CONNECT_TIMEOUT):
                return
        except (OSError, ValueError) as error:
            detail = f"{address}: {getattr(error, 'strerror', None) or error}"
    raise EngineSetupError(
        f"--master {master}: cannot connect ({detail}); check the address and that the master is"
        " running"
    )


@contextmanager
def temporary_environment(values: Mapping[str, str]) -> Iterator[None]:
    """Set environment variables, and restore them on exit."""
    before = {name: os.environ.get(name) for name in values}
    os.environ.update(values)
    try:
        yield
    finally:
        for name, value in before.items():
            if value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = value
