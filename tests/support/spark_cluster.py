"""A standalone Spark cluster and a Spark Connect server on loopback, from pyspark's jars."""

from __future__ import annotations

import os
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from roamcheck.checker.cluster.gateway import (
    FAST_START_FLAGS,
    LOG4J_CONFIG,
    find_java,
    spark_home,
)

STARTUP_TIMEOUT = 180  # seconds
OPENED_PACKAGES = (  # JDK internals that Spark accesses by reflection
    "java.lang",
    "java.lang.invoke",
    "java.lang.reflect",
    "java.io",
    "java.net",
    "java.nio",
    "java.util",
    "java.util.concurrent",
    "java.util.concurrent.atomic",
    "jdk.internal.ref",
    "sun.nio.ch",
    "sun.nio.cs",
    "sun.security.action",
    "sun.util.calendar",
)
JVM_FLAGS = (
    *(f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in OPENED_PACKAGES),
    "--add-opens=java.security.jgss/sun.security.krb5=ALL-UNNAMED",
    "-Djdk.reflect.useDirectMethodHandle=false",
    "-Dio.netty.tryReflectionSetAccessible=true",
    "--sun-misc-unsafe-memory-access=allow",
    "--enable-native-access=ALL-UNNAMED",
)
SLOTS = 6
EXECUTOR = "CoarseGrainedExecutorBackend"
EXECUTOR_PROPERTIES = {
    "spark.executor.memory": "640m",
    "spark.executor.extraJavaOptions": " ".join(FAST_START_FLAGS),
}
# The same, as command-line options for roamcheck.
SMALL_EXECUTORS = tuple(
    part for key, value in EXECUTOR_PROPERTIES.items() for part in ("--conf", f"{key}={value}")
)
# Each slot starts a Python worker, which imports roamcheck and compiles its own models.
TWO_SLOT_EXECUTOR = (*SMALL_EXECUTORS, "--conf", "spark.cores.max=2")


@dataclass(frozen=True)
class StandaloneCluster:
    """A master's address, and the processes of its workers."""

    master: str
    workers: list[subprocess.Popen[bytes]] = field(default_factory=list)

    def executors(self) -> list[int]:
        """Return the PIDs of the executors, which are children of the workers."""
        worker_pids = {worker.pid for worker in self.workers}
        return sorted(
            pid for pid, parent, args in processes() if parent in worker_pids and EXECUTOR in args
        )


def processes() -> Iterator[tuple[int, int, str]]:
    """Yield the PID, parent PID and command line of every process."""
    for entry in Path("/proc").iterdir():
        if entry.name.isdigit():
            try:
                parent = int((entry / "stat").read_text().rpartition(")")[2].split()[1])
                yield int(entry.name), parent, (entry / "cmdline").read_text()
            except OSError, ValueError:  # the process has exited
                continue


@contextmanager
def standalone_cluster(folder: Path) -> Iterator[StandaloneCluster]:
    """Run a master and a worker with SLOTS cores, with their files in `folder`."""
    port, common = free_port(), ("--host", "127.0.0.1", "--webui-port", "0")
    address, package = f"spark://127.0.0.1:{port}", "org.apache.spark.deploy"
    with ExitStack() as stack:
        args = (*common, "--port", str(port))
        master = start_jvm(stack, folder, "master", f"{package}.master.Master", *args)
        wait_for_log(master, folder / "master.log", "Successfully started service 'sparkMaster'")
        args = (
            *common,
            "--cores",
            str(SLOTS),
            "--memory",
            "2g",
            "--work-dir",
            str(folder / "work"),
        )
        worker = start_jvm(stack, folder, "worker", f"{package}.worker.Worker", *args, address)
        wait_for_log(worker, folder / "worker.log", "Successfully registered with master")
        yield StandaloneCluster(address, [worker])


@contextmanager
def connect_server(folder: Path) -> Iterator[str]:
    """Run a Spark Connect server with two slots, and yield its URL."""
    port = free_port()
    properties = {
        "spark.master": "local[2]",
        "spark.connect.grpc.binding.address": "127.0.0.1",
        "spark.connect.grpc.binding.port": port,
        "spark.connect.progress.reportInterval": "200ms",
        "spark.driver.host": "127.0.0.1",
        "spark.ui.enabled": "false",
    }
    args = [part for key, value in properties.items() for part in ("--conf", f"{key}={value}")]
    args += ["--class", "org.apache.spark.sql.connect.service.SparkConnectServer", "spark-internal"]
    with ExitStack() as stack:
        server = start_jvm(stack, folder, "connect", "org.apache.spark.deploy.SparkSubmit", *args)
        wait_for_log(server, folder / "connect.log", "Spark Connect server started")
        yield f"sc://127.0.0.1:{port}"


def free_port() -> int:
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        return free.getsockname()[1]


def wait_for_log(process: subprocess.Popen[bytes], log: Path, text: str) -> None:
    deadline = time.monotonic() + STARTUP_TIMEOUT
    while text not in (content := log.read_text(errors="replace")):
        assert process.poll() is None, content[-2000:]
        assert time.monotonic() < deadline, content[-2000:]
        time.sleep(0.1)


def start_jvm(
    stack: ExitStack, folder: Path, name: str, main_class: str, *args: str
) -> subprocess.Popen[bytes]:
    """Start a JVM that is stopped when `stack` closes."""
    (folder / "log4j2.properties").write_text(LOG4J_CONFIG.replace("= error", "= info", 1))
    command = [
        find_java(),
        "-cp",
        str(spark_home() / "jars" / "*"),
        "-Xmx1g",
        "-XX:+IgnoreUnrecognizedVMOptions",
        "-Dspark.master.rest.enabled=false",
        *FAST_START_FLAGS,
        *JVM_FLAGS,
        f"-Dlog4j2.configurationFile=file:{folder / 'log4j2.properties'}",
        main_class,
        *args,
    ]
    (scala,) = (spark_home() / "jars").glob("scala-library-*.jar")
    environment = {
        **os.environ,
        "PYSPARK_PYTHON": sys.executable,
        "SPARK_HOME": str(spark_home()),
        "SPARK_LOCAL_IP": "127.0.0.1",
        "SPARK_LOCAL_DIRS": str(folder / "local"),
        # normally set by Spark's shell scripts
        "SPARK_SCALA_VERSION": ".".join(scala.stem.split("-")[-1].split(".")[:2]),
    }
    log = stack.enter_context((folder / f"{name}.log").open("wb"))
    process = subprocess.Popen(
        command, stdout=log, stderr=log, env=environment, cwd=folder, start_new_session=True
    )

    def stop() -> None:
        process.terminate()
        try:
            process.wait(15)
        except subprocess.TimeoutExpired:
            process.kill()
            process.wait()

    stack.callback(stop)
    return process
