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
from dataclasses import replace
from pathlib import Path
from typing import Any, cast
from urllib.parse import urlsplit
from uuid import uuid4

lazy from pyspark import SparkConf, SparkContext
lazy from pyspark.sql import SparkSession as SparkSession

from roamcheck.checker.support.extras import install_hint
from roamcheck.checker.support.interrupts import defer_interrupts
from roamcheck.checker.support.storage.scratch import scratch
from roamcheck.checker.support.time_limit import never_forced
from roamcheck.checker.support.windows import refuse_on_windows
from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.errors import EngineSetupError, UsageError
from roamcheck.nodes.masking import hide

from .failures import summarize_error
from .gateway import Gateway, Site, read_site
from .submit_args import VARIABLE, SubmitArgs, note_unused, read_submit_args

DEFAULT_MASTER = "local[*]"
MAX_TASK_ATTEMPTS = 4
CONNECT_TIMEOUT = 5  # seconds
MAX_SOCKET_DIR_LENGTH = 60  # a Unix socket's path is limited to about 100 characters
BASE_PROPERTIES = {
    "spark.ui.enabled": "false",
    "spark.ui.showConsoleProgress": "false",
    "spark.sql.catalogImplementation": "in-memory",
    "spark.sql.artifact.isolation.enabled": "false",
    # If enabled, SQL queries and RDDs would use separate Python workers.
    "spark.sql.execution.pyspark.udf.simplifiedTraceback.enabled": "false",
}
# Python workers in local mode get this variable, and so know that they see the driver's files.
DRIVER_VARIABLE = "ROAMCHECK_DRIVER_ID"
DRIVER_ID = uuid4().hex
CONNECT_SCHEME = "sc://"
DEFAULT_PORTS = {"spark://": "7077", CONNECT_SCHEME: "15002"}
ADDRESS_SETTINGS = {"spark.driver.host", "spark.driver.bindAddress", "SPARK_LOCAL_IP"}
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
    so `master` and `properties` must agree with it. In a new classic session, `properties` override
    PYSPARK_SUBMIT_ARGS, then come Spark's configuration files, and then `defaults`. `fast_start`
    makes the JVM start sooner but run slower.

    Raises EngineSetupError, UsageError. Pass exceptions from inside the block to `summarize_error`.
    """
    refuse_on_windows("Spark")
    # PySpark warns about pandas even if we pass only Arrow tables. A user's `toPandas` still warns.
    warnings.filterwarnings(
        "ignore",
        message="PySpark does not yet fully support pandas",
        module=r"pyspark\.(?!sql\.pandas\.conversion)",
    )
    overrides = dict(properties or {})
    hide({"": f"{master} {os.environ.get('SPARK_REMOTE')}", **overrides})
    named = [master, overrides.pop("spark.master", None), overrides.pop("spark.remote", None)]
    master = next(filter(None, named), "")
    # A Spark Connect URL always gets a new session, even if another is active.
    if session is None and not master.startswith(CONNECT_SCHEME):
        session = active_session()
    if session is not None:
        require_matching_session(session, master, overrides)
        yield session
        return
    has_jvm = GATEWAY_VARIABLES[0] in os.environ  # spark-submit has started and configured it
    submitted = SubmitArgs() if has_jvm else read_submit_args()
    submitted.note_overridden(master, overrides)
    origin, master = named_master(master, submitted)
    site = None
    # A Spark Connect client may have no Spark installation whose configuration we could read.
    if not master.startswith(CONNECT_SCHEME) and not has_jvm:
        site = read_site(submitted.passed)
        hide(site.properties)
        if not master:
            origin, master = site_master(site)
    if master == submitted.master or not master.startswith(CONNECT_SCHEME):
        overrides = {**submitted.properties, **overrides}
    else:
        note_unused("Spark Connect starts no JVM")
    if master:
        validate_master(master, origin)
    if master.startswith(CONNECT_SCHEME):
        opened = connect_session(master, overrides)
    else:
        defaults = {"spark.app.name": name, **(defaults or {})}
        opened = classic_session(master, site, overrides, defaults, fast_start)
    with opened as session:
        yield session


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


def require_matching_session(session: SparkSession, master: str, conf: Mapping[str, str]) -> None:
    """Raise UsageError unless the caller's session is running with this master and properties."""
    if not hasattr(session, "createDataFrame"):
        raise UsageError(f"expected a SparkSession, got {type(session).__name__}")
    if is_stopped(session):
        raise UsageError("the SparkSession has been stopped; pass a running one")
    current = "Spark Connect" if is_connect(session) else str(session.sparkContext.master)
    # Compare in one spelling: "local[2]" and "local[2,4]" (four task attempts) are the same.
    if master and with_retries(master) != with_retries(current):
        raise UsageError(
            f"--master {public_url(master)}: this process has a SparkSession on {current}; omit"
            " the master to use it, or stop it first"
        )
    for key, value in conf.items():
        if session.conf.get(key, None) != value:
            raise UsageError(f"--conf {key}: set it on the SparkSession that is already running")


@contextmanager
def connect_session(url: str, properties: Mapping[str, str]) -> Iterator[SparkSession]:
    """Yield a new session on a Spark Connect server. Raises EngineSetupError."""
    with ExitStack() as stack:
        # PySpark's functions dispatch on the first variable, and `stop` deletes both.
        variables = {"SPARK_CONNECT_MODE_ENABLED": "1", "SPARK_REMOTE": url}
        stack.enter_context(temporary_environment(variables))
        try:
            # Its dependencies may be missing.
            from pyspark.sql.connect.session import SparkSession as ConnectSession
        except ImportError:
            raise EngineSetupError(
                f"Spark Connect needs pyspark[connect]; {install_hint('spark')}"
            ) from None
        try:
            session: Any = ConnectSession(url)
            stack.callback(stop_session, session)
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
    master: str,
    site: Site | None,
    overrides: Mapping[str, str],
    defaults: Mapping[str, str],
    fast_start: bool,
) -> Iterator[SparkSession]:
    """Yield a new session. Without a `site`, spark-submit has started and configured the JVM."""
    if site is None:
        SparkContext._ensure_initialized()  # connects, so that SparkConf sees the JVM's properties
    given = {**(site.properties if site else dict(SparkConf().getAll())), **overrides}
    environment = site.environment if site else os.environ
    master = with_retries(master or given.get("spark.master", DEFAULT_MASTER))
    python = environment.get("PYSPARK_PYTHON")  # `start_session` lets a property override it
    with ExitStack() as stack:
        folder = stack.enter_context(scratch())
        defaults = {**default_properties(master, given, folder), **defaults}
        # Listen only on loopback, unless the user has set an address.
        if is_loopback(master) and not ADDRESS_SETTINGS & {*given, *environment}:
            defaults |= {"spark.driver.host": "127.0.0.1", "spark.driver.bindAddress": "127.0.0.1"}
            environment = {**environment, "SPARK_LOCAL_IP": "127.0.0.1"}
        # If Spark ships roamcheck, it arrives too late for the daemon to import it.
        if site and not given.get("spark.submit.pyFiles"):
            defaults["spark.python.daemon.module"] = roles.SPARK_DAEMON
        settings = {key: value for key, value in defaults.items() if key not in given}
        settings |= {**overrides, "spark.master": master}
        gateway = None
        variables = {"PYSPARK_PYTHON": python or sys.executable, "SPARK_REMOTE": None}
        if site:
            settings.setdefault("spark.submit.deployMode", "client")  # this process is the driver
            gateway = Gateway(replace(site, environment=environment), settings, folder, fast_start)
            stack.callback(gateway.stop)
            stack.callback(reset_gateway)
            variables |= zip(GATEWAY_VARIABLES, (str(gateway.port), gateway.secret), strict=True)
            # spark-submit has applied the `spark.*` settings and resolved their paths. Keep those.
            settings = {key: settings[key] for key in settings if not key.startswith("spark.")}
        # Set these only briefly: a subprocess that inherited them would assume spark-submit.
        with temporary_environment(variables):
            session = start_session(master, settings, gateway)
        stack.callback(stop_session, session)
        ship_wheels(session, folder)
        yield session


@never_forced()  # a session that is half started cannot be stopped
def start_session(master: str, settings: dict[str, Any], gateway: Gateway | None) -> SparkSession:
    """Create the session on `gateway`, or else on spark-submit's JVM. Raises EngineSetupError.

    This may set PYSPARK_PYTHON, which the caller restores.
    """
    try:
        with defer_interrupts(), preserve_sigint_handler(), warnings.catch_warnings():
            warnings.simplefilter("ignore")
            SparkContext._ensure_initialized()
            conf = SparkConf().setAll(list(settings.items()))
            if python := substituted_property(conf, "spark.pyspark.python"):
                os.environ["PYSPARK_PYTHON"] = python  # PySpark reads only the variable
            session = SparkSession.builder.config(map=settings).getOrCreate()
    except Exception as error:  # Py4J and PySpark raise many types
        summary = summarize_error(error)
        if gateway is not None and (logged := gateway.first_error()):
            summary += f" ({logged})"
        raise EngineSetupError(f"cannot start a Spark session on {master}: {summary}") from None
    # Silence the traceback that PySpark's accumulator server prints when the JVM dies. The next
    # call to Spark reports that failure. The attribute is private, and may disappear.
    with suppress(AttributeError):
        server = session.sparkContext._accumulatorServer
        server.handle_error = lambda *_: None  # type: ignore[method-assign]
    # A JVM that this process started already has a quiet logging configuration.
    if gateway is None:
        session.sparkContext.setLogLevel("ERROR")
    return session


def substituted_property(conf: Any, key: str) -> str | None:
    """Return a property of a SparkConf as Spark itself reads it, or None if it is not set.

    Spark replaces `${env:NAME}`, `${system:NAME}` and `${spark.KEY}` in the properties that it
    declares, but `conf.get` returns the text as it was written. Only the JVM knows all the values.
    """
    value = conf._jconf.getWithSubstitution(key)
    return str(value.get()) if value.isDefined() else None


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
    """Ship the wheels in spark.submit.pyFiles as .zip files. Raises EngineSetupError."""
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


def stop_session(session: SparkSession) -> None:
    """Stop the session, so that this process can start another."""
    with suppress(Exception), warnings.catch_warnings():  # the JVM may have exited
        warnings.simplefilter("ignore")
        session.stop()


def reset_gateway() -> None:
    """Drop PySpark's cached connection to the JVM."""
    with suppress(Exception):
        if SparkContext._gateway is not None:
            SparkContext._gateway.shutdown()
    SparkContext._gateway = SparkContext._jvm = None


def default_properties(master: str, given: Mapping[str, str], scratch: Path) -> dict[str, str]:
    """Return default Spark properties that fit the user's `given` ones. Files go to `scratch`."""
    properties = {**BASE_PROPERTIES, "spark.local.dir": str(scratch)}
    properties["spark.sql.warehouse.dir"] = str(scratch / "warehouse")
    if master.startswith("local"):
        properties[f"spark.executorEnv.{DRIVER_VARIABLE}"] = DRIVER_ID
        # The workers start in the user's folder, whose files must not hide Python's modules.
        properties["spark.executorEnv.PYTHONSAFEPATH"] = "1"
        # Unix sockets make tasks cheaper. They need a short path, which we know only in local mode.
        sockets = "spark.python.unix.domain.socket"
        folder = os.fsencode(given.get(f"{sockets}.dir", scratch))
        has_reference = b"${" in folder  # Spark will replace it by a text of any length
        if len(folder) <= MAX_SOCKET_DIR_LENGTH and not has_reference:
            properties |= {f"{sockets}.enabled": "true", f"{sockets}.dir": str(scratch)}
    return properties


# ---- the master ----------------------------------------------------------------------------------


def named_master(master: str, submitted: SubmitArgs) -> tuple[str, str]:
    """Return the name and value of the setting that overrides the installation's master, if any.

    `master` is roamcheck's own option. Without it, raises UsageError if the variables disagree.
    """
    remote = os.environ.get("SPARK_REMOTE", "")
    if master:
        return "--master", master
    if not submitted.master:
        return "SPARK_REMOTE", remote
    if remote not in ("", submitted.master):
        raise UsageError(f"SPARK_REMOTE and {VARIABLE} name different masters; pass --master")
    return f"{VARIABLE}: --master", submitted.master


def site_master(site: Site) -> tuple[str, str]:
    """Return the name and value of the setting that gives the Spark installation's master."""
    settings = {**site.environment, **site.properties}
    for name in ("spark.remote", "SPARK_REMOTE", "spark.master", "MASTER"):
        if settings.get(name):
            return name, settings[name]
    return "--master", DEFAULT_MASTER


def is_loopback(master: str) -> bool:
    """Return whether the whole cluster is on this machine."""
    return re.fullmatch(r"local.*|spark://(127\.[\d.]+|localhost)(:\d+)?", master) is not None


def with_retries(master: str) -> str:
    """Rewrite `local[2]` as `local[2,4]`, the only way to enable task retries in local mode."""
    match = re.fullmatch(r"local(?:\[(\d+|\*)\])?", master)
    return master if match is None else f"local[{match[1] or 1},{MAX_TASK_ATTEMPTS}]"


def public_url(master: str) -> str:
    """Return the URL without Spark Connect's parameters, which may include a token."""
    return master.partition(";")[0].rstrip("/") if ";" in master else master


def validate_master(master: str, origin: str = "--master") -> None:
    """Raise EngineSetupError if the URL is malformed or unreachable. Spark would retry for long."""
    master = public_url(master)
    if not re.match(r"(local($|\[|-cluster\[)|spark://|sc://|yarn$|k8s://)", master):
        raise EngineSetupError(
            f"{origin} {master}: invalid Spark master; expected local[*], local[N],"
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
        f"{origin} {master}: cannot connect ({detail}); check the address and that the master is"
        " running"
    )


@contextmanager
def temporary_environment(values: Mapping[str, str | None]) -> Iterator[None]:
    """Set environment variables, or unset them for None, and restore them on exit."""
    before = {name: os.environ[name] for name in values if name in os.environ}
    for name in before:
        del os.environ[name]
    os.environ.update({name: value for name, value in values.items() if value is not None})
    try:
        yield
    finally:
        for name in values:
            os.environ.pop(name, None)
        os.environ.update(before)
