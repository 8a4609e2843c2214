"""Measure memory, so that a search stops with its results before the system kills it."""

from __future__ import annotations

import mmap
import os
import re
import sys
from contextlib import suppress
from functools import cache
from math import inf
from pathlib import Path

from roamcheck.nodes.errors import EngineSetupError

DEFAULT_SHARE = 0.75  # the fraction of the machine's or container's memory that a search may use
RESERVED_BYTES = 1 << 26  # memory kept free for reporting the result
OUT_OF_MEMORY = f"no memory is left (a search uses at most {DEFAULT_SHARE:.0%} of the total)"
CGROUP = Path("/sys/fs/cgroup")
OWN_CGROUPS = Path("/proc/self/cgroup")
UNLIMITED = 1 << 62  # for no limit, cgroups v1 shows nearly 2**63, and v2 shows "max"


class MemoryLimitTooLow(EngineSetupError):
    """The memory limit is below what a search needs to start."""


def limit_used_up(limit: int) -> str:
    return (
        f"--max-memory {limit >> 20}M is used up by node and message values, which"
        " cannot move to files; raise the limit or bound the model"
    )


def cgroups(controller: str, root: Path) -> list[Path]:
    """Return the folders of this process's cgroup and its ancestors, whose limits all apply.

    A container has its limits at the root, but systemd and Slurm set theirs further down.
    """
    mounts: dict[Path, list[str]] = {root: [], root / controller: []}  # of v2 and v1
    with suppress(OSError, ValueError):
        for line in os.fsdecode(OWN_CGROUPS.read_bytes()).splitlines():
            _, controllers, path = line.split(":", 2)  # see cgroups(7); v2 lists no controllers
            if not controllers or controller in controllers.split(","):
                mounts[root / controller if controllers else root] = path.split("/")
    folders: set[Path] = set()
    for mount, names in mounts.items():
        if ".." in names:  # the group is outside this namespace
            names.clear()
        # A container may be told the host's path, although only its own subtree is mounted.
        while names and not os.path.isdir(mount.joinpath(*names)):
            del names[0]
        folders.update(mount.joinpath(*names[:depth]) for depth in range(len(names) + 1))
    return sorted(folders)


@cache
def memory_limits(root: Path) -> list[Path]:
    """Return the cgroup files that set a memory limit. It is cached, as searches ask often."""
    files = []
    for folder in cgroups("memory", root):
        for file in (folder / "memory.max", folder / "memory.limit_in_bytes"):  # v2 and v1
            with suppress(OSError, ValueError):
                if 0 < int(file.read_text()) < UNLIMITED:
                    files.append(file)
    return files


def available(group: Path = CGROUP) -> float:
    """Return the bytes that a search without an explicit limit may still allocate."""
    return min(free(group), DEFAULT_SHARE * total(group) - resident())


def is_used_up(limit: int | None) -> bool:
    """Return whether a search in Python must stop, given the user's limit in bytes."""
    if limit:
        return free() < RESERVED_BYTES or resident() > limit
    return available() < RESERVED_BYTES


@cache
def total(group: Path = CGROUP) -> float:
    """Return the least of the machine's memory and its cgroup limits, in bytes; inf if unknown."""
    sizes = [inf]
    with suppress(AttributeError, OSError, ValueError):
        sizes.append(os.sysconf("SC_PHYS_PAGES") * mmap.PAGESIZE)
    for limit in memory_limits(group):
        with suppress(OSError, ValueError):
            sizes.append(int(limit.read_text()))
    return min(size for size in sizes if size > 0)


def free(group: Path = CGROUP) -> float:
    """Return the bytes of free memory, counting the page cache as free; infinity if unknown."""
    sizes = [inf]
    with suppress(OSError, ValueError):
        lines = Path("/proc/meminfo").read_text(encoding="ascii").splitlines()
        sizes += [int(line.split()[1]) << 10 for line in lines if line.startswith("MemAvailable")]
    for limit in memory_limits(group):
        # In v1, only the counters named "total_" include the groups below.
        usage, prefix = ("current", "") if limit.suffix == ".max" else ("usage_in_bytes", "total_")
        with suppress(OSError, ValueError):
            used = int(limit.with_name(f"memory.{usage}").read_text())
            counters = limit.with_name("memory.stat").read_text()
            cached = re.findall(rf"^{prefix}(?:in)?active_file (\d+)", counters, re.M)
            sizes.append(int(limit.read_text()) - used + sum(map(int, cached)))
    return min(sizes)


def resident() -> int:
    """Return this process's resident bytes: current on Linux, else the peak, or 0 if unknown."""
    with suppress(OSError), open("/proc/self/statm", "rb") as file:
        return int(file.read().split()[1]) * mmap.PAGESIZE
    try:
        import resource  # Windows has none
    except ImportError:
        return 0
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    return peak if sys.platform == "darwin" else peak << 10  # bytes on macOS, otherwise KiB


def peak_resident() -> int:
    """Return this process's peak resident bytes. `ru_maxrss` may report its parent's instead."""
    with suppress(OSError):
        if found := re.search(rb"VmHWM:\s*(\d+)", Path("/proc/self/status").read_bytes()):
            return int(found[1]) << 10
    return resident()
