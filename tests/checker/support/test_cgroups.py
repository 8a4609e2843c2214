"""The tightest limit applies, wherever it is between a process's cgroup and the root."""

import os

import pytest

from roamcheck.checker.support import forks, system_memory


def v1(group, size):
    return {
        f"cpu/{group}/cpu.cfs_quota_us": size or -1,
        f"cpu/{group}/cpu.cfs_period_us": 400,
        f"memory/{group}/memory.limit_in_bytes": size or 2**63 - 4096,
        f"memory/{group}/memory.usage_in_bytes": 900,
        f"memory/{group}/memory.stat": "active_file 7\ntotal_active_file 50\n",
    }


def v2(group, size):
    return {
        f"{group}/cpu.max": f"{size or 'max'} 400",
        f"{group}/memory.max": size or "max",
        f"{group}/memory.current": 900,
        f"{group}/memory.stat": "active_file 50\n",
    }


MEMBERSHIP = {v1: "5:cpu,cpuacct:{0}\n4:memory:{0}\n3:cpuset:/other\n0::/\n", v2: "0::{0}\n"}
LAYOUTS = {
    "systemd": ("/a.slice/b:c.service", {"a.slice": 2000, "a.slice/b:c.service": 1000}),
    "slurm": ("/job/step/task", {"job": 1000, "job/step": 2000, "job/step/task": None}),
    "container": ("/", {".": 1000}),
    "path of the host": ("/docker/id", {".": 1000, "docker": 1}),
    "nested in a container": ("/docker/id/job", {".": 2000, "job": 1000}),
    "outside the namespace": ("/../other", {".": 1000}),
    "no /proc": (None, {".": 1000}),
}


@pytest.mark.parametrize("version", [v1, v2])
@pytest.mark.parametrize("layout", LAYOUTS)
def test_the_tightest_limit_applies(version, layout, tmp_path, monkeypatch):
    own, sizes = LAYOUTS[layout]
    for group, size in {**sizes, "other": 1}.items():
        for name, value in version(group, size).items():
            (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
            (tmp_path / name).write_text(str(value))
    if own is not None:
        (tmp_path / "own").write_text(MEMBERSHIP[version].format(own))
    monkeypatch.setattr(system_memory, "OWN_CGROUPS", tmp_path / "own")
    monkeypatch.setattr(os, "sched_getaffinity", lambda _: range(64), raising=False)
    monkeypatch.setattr(os, "cpu_count", lambda: 64)
    assert forks.usable_cores(tmp_path) == 3
    assert (system_memory.total(tmp_path), system_memory.free(tmp_path)) == (1000, 150)
