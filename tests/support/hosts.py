"""Separate hosts on one Linux machine, for a Spark cluster that shares no disk.

Each host has its own address, name, processes and /tmp, and a route only to the other hosts. Its
namespaces have no names, so they vanish with its first process. That process ends when its standard
input is closed, so even a killed test leaves nothing behind.
"""

from __future__ import annotations

import os
import subprocess
import sys
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

from roamcheck.checker.cluster.gateway import spark_home
from support.spark_cluster import wait_for_log

MASTER_URL = "spark://master:7077"
DISK = "/tmp"  # where each host sees its own disk
UNSHARE = ("unshare", "--net", "--mount", "--uts", "--pid", "--fork", "--mount-proc")
# Runs in the host's disk. Its arguments are the name, and the folders to keep visible in /tmp.
BOOT = """
hostname "$1"
shift
mount --bind hosts /etc/hosts
for folder; do
    mkdir -p ".${folder#/tmp}"
    mount --bind -o ro "$folder" ".${folder#/tmp}"
done
mount --no-canonicalize --rbind . /tmp
ip link set lo up
echo ready
exec cat
"""


def why_unavailable() -> str:
    """Return why this machine cannot make hosts, or an empty string."""
    if sys.platform != "linux" or os.geteuid() != 0:
        return "separate hosts need root on Linux"
    trial = subprocess.run([*UNSHARE, "true"], capture_output=True, text=True, check=False)
    return f"separate hosts need namespaces: {trial.stderr.strip()}" if trial.returncode else ""


class Host:
    """A running host. `disk` is its /tmp, and the working folder of its commands."""

    def __init__(self, name: str, disk: Path, addresses: dict[str, str]) -> None:
        self.name = name
        self.disk = disk
        self.processes: list[subprocess.Popen[bytes]] = []
        disk.mkdir()
        entries = {"localhost": "127.0.0.1", **addresses}
        (disk / "hosts").write_text("".join(f"{ip} {host}\n" for host, ip in entries.items()))
        installation = {Path(__file__).parents[2], Path(sys.prefix), Path(sys.base_prefix)}
        kept = sorted(folder for folder in installation if folder.is_relative_to(DISK))
        self.holder = subprocess.Popen(
            [*UNSHARE, "sh", "-ec", BOOT, "boot", name, *kept],
            cwd=disk,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
        )
        assert self.holder.stdout.readline() == b"ready\n"

    def ip(self, arguments: str) -> None:
        command = ["nsenter", f"--target={self.holder.pid}", "--net", "ip", *arguments.split()]
        subprocess.run(command, check=True)

    def start(self, log: str, *command: str, **variables: str) -> subprocess.Popen[bytes]:
        """Start a command whose output goes to the file `log` on the disk."""
        pid = self.holder.pid
        enter = ["nsenter", f"--target={pid}", "--net", "--mount", "--uts"]
        enter += [f"--pid=/proc/{pid}/ns/pid_for_children", "env", f"--chdir={DISK}"]
        environment = {"PATH": os.environ["PATH"], "HOME": DISK, "LANG": "C.UTF-8", **variables}
        with (self.disk / log).open("wb") as file:
            process = subprocess.Popen(
                [*enter, *command], env=environment, stdout=file, stderr=file
            )
        self.processes.append(process)
        return process

    def start_spark(self, main_class: str, *arguments: str, ready: str) -> None:
        """Start one of Spark's servers, and wait until it logs `ready`."""
        server = self.start(
            "spark.log",
            str(spark_home() / "bin" / "spark-class"),
            f"org.apache.spark.deploy.{main_class}",
            *arguments,
            SPARK_HOME=str(spark_home()),
            JAVA_TOOL_OPTIONS="-XX:TieredStopAtLevel=1 -XX:+UseSerialGC",  # to start sooner
        )
        wait_for_log(server, self.disk / "spark.log", ready)

    def start_master(self) -> None:
        self.start_spark("master.Master", "--host", self.name, ready="elected leader")

    def start_worker(self) -> None:
        options = ("--cores", "1", "--memory", "1g", "--work-dir", f"{DISK}/work")
        self.start_spark("worker.Worker", *options, MASTER_URL, ready="Successfully registered")

    def cut_link(self) -> None:
        """Drop all packets. Unlike after a crash, the other hosts' connections stay open."""
        self.ip("link set eth0 down")

    def crash(self) -> None:
        """End the first process, upon which the kernel kills all others. It may be repeated."""
        self.holder.stdin.close()
        self.holder.stdout.close()
        for process in (*self.processes, self.holder):
            process.wait()


@contextmanager
def separate_hosts(folder: Path, names: Sequence[str]) -> Iterator[list[Host]]:
    """Yield a host for each name, with its disk in `folder`. The first one also has the switch."""
    addresses = {name: f"10.77.0.{number}" for number, name in enumerate(names, 1)}
    with ExitStack() as stack:
        hosts = []
        for name in names:
            hosts.append(Host(name, folder / name, addresses))
            stack.callback(hosts[-1].crash)
        hosts[0].ip("link add name switch up type bridge")
        for host in hosts:
            peer = f"peer name eth0 netns {host.holder.pid}"
            hosts[0].ip(f"link add name to-{host.name} up master switch type veth {peer}")
            host.ip(f"address add {addresses[host.name]}/24 dev eth0")
            host.ip("link set eth0 up")
        yield hosts
