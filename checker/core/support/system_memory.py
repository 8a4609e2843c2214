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

DEFAULT_SHARE = 0.75  # of the machine's or container's memory
RESERVED_BYTES = 1 << 26  # for reporting the result
OUT_OF_MEMORY = f"no memory is left (a search uses at most {DEFAULT_SHARE:.0%} of the total)"
CGROUP = Path("/sys/fs/cgroup")


class MemoryLimitTooLow(EngineSetupError):
    """The memory limit is below what a search needs to start."""


def limit_used_up(limit: int) -> str:
    return (
        f"--max-memory {limit >> 20}M is used up by node and message values, which"
        " cannot move to files; raise the limit or bound the model"
    )


def available(group: Path = CGROUP) -> float:
    """Return the bytes that a search without an explicit limit may still allocate."""
    return min(free(group), DEFAULT_SHARE * total(group) - resident())


@cache
def total(group: Path = CGROUP) -> float:
    """Return the bytes of the machine or the container, whichever is less; infinity if unknown."""
    sizes = [inf]
    with suppress(AttributeError, OSError, ValueError):
        sizes.append(os.sysconf("SC_PHYS_PAGES") * mmap.PAGESIZE)
    for name in ("memory.max", "memory/memory.limit_in_bytes"):  # cgroup v2 and v1
        with suppress(OSError, ValueError):  # "max" means no limit
            sizes.append(int((group / name).read_text()))
    return min(size for size in sizes if size > 0)


def free(group: Path = CGROUP) -> float:
    """Return the bytes that no process uses, including the page cache; infinity if unknown."""
    sizes = [inf]
    with suppress(OSError, ValueError):
        lines = Path("/proc/meminfo").read_text(encoding="ascii").splitlines()
        sizes += [int(line.split()[1]) << 10 for line in lines if line.startswith("MemAvailable")]
    with suppress(OSError, ValueError):
        limit, used = (int((group / f"memory.{name}").read_text()) for name in ("max", "current"))
        cached = re.findall(r"^(?:in)?active_file (\d+)", (group / "memory.stat").read_text(), re.M)
        sizes.append(limit - used + sum(map(int, cached)))
    return min(sizes)


def resident() -> int:
    """Return this process's resident bytes: current on Linux, else the peak, or 0 if unknown."""
    with suppress(OSError), open("/proc/self/statm", "rb") as file:
        return int(file.read().split()[1]) * mmap.PAGESIZE
    try:
        import resource
    except ImportError:  # Windows
        return 0
    peak = resource.getrusage(resource.RUSAGE_SELF).ru_maxrss
    return peak if sys.platform == "darwin" else peak << 10  # bytes on macOS, otherwise KiB


def peak_resident() -> int:
    """Return the most bytes that this process has had. `ru_maxrss` may be those of its parent."""
    with suppress(OSError):
        if found := re.search(rb"VmHWM:\s*(\d+)", Path("/proc/self/status").read_bytes()):
            return int(found[1]) << 10
    return resident()
