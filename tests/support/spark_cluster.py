"""A standalone Spark cluster on loopback, started from the jars that pyspark ships."""

from __future__ import annotations

import os
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from roamcheck.checker.spark.gateway import JVM_FLAGS, LOG4J_CONFIG, find_java, spark_home

STARTUP_TIMEOUT = 60  # seconds for the workers to report to the master
EXECUTOR = "CoarseGrainedExecutorBackend"
# Command-line options for roamcheck.
SMALL_EXECUTORS = ("--conf", "spark.executor.memory=512m", "--conf", "spark.executor.cores=1")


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
            except (OSError, ValueError):  # the process has exited
                continue


@contextmanager
def standalone_cluster(folder: Path, workers: int = 2) -> Iterator[StandaloneCluster]:
    """Run a master and its workers, with their files in `folder`, and stop them on exit."""
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        port = free.getsockname()[1]
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "log4j2.properties").write_text(
        LOG4J_CONFIG.replace("rootLogger.level = error", "rootLogger.level = info"),
        encoding="utf-8",
    )
    with ExitStack() as stack:
        address = f"spark://127.0.0.1:{port}"
        start_jvm(
            stack,
            folder,
            "master",
            "org.apache.spark.deploy.master.Master",
            "--host",
            "127.0.0.1",
            "--port",
            str(port),
            "--webui-port",
            "0",
        )
        deadline = time.monotonic() + STARTUP_TIMEOUT
        while not is_listening(port) and time.monotonic() < deadline:
            time.sleep(0.1)
        running = StandaloneCluster(address)
        for number in range(workers):
            args = (
                "--host",
                "127.0.0.1",
                "--cores",
                "1",
                "--memory",
                "1g",
                "--webui-port",
                "0",
                "--work-dir",
                str(folder / f"work-{number}"),
            )
            running.workers.append(
                start_jvm(
                    stack,
                    folder,
                    f"worker-{number}",
                    "org.apache.spark.deploy.worker.Worker",
                    *args,
                    address,
                )
            )
        while (folder / "master.log").read_text(errors="replace").count(
            "Registering worker"
        ) < workers:
            assert time.monotonic() < deadline, (folder / "master.log").read_text(errors="replace")[
                -2000:
            ]
            time.sleep(0.1)
        yield running


def start_jvm(
    stack: ExitStack, folder: Path, name: str, main_class: str, *args: str
) -> subprocess.Popen[bytes]:
    """Start a JVM that is stopped when `stack` closes."""
    command = [
        find_java(),
        "-cp",
        str(spark_home() / "jars" / "*"),
        "-Xmx256m",
        "-XX:+IgnoreUnrecognizedVMOptions",
        "-XX:TieredStopAtLevel=1",
        *JVM_FLAGS,
        f"-Dlog4j2.configurationFile=file:{folder / 'log4j2.properties'}",
        main_class,
        *args,
    ]
    (scala,) = (spark_home() / "jars").glob("scala-library-*.jar")
    environment = {
        **os.environ,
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


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0
