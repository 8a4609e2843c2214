"""Turn the logs of `--mobility` into an axis of a measurement's workloads."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from os import PathLike
from os.path import abspath, commonpath
from pathlib import Path
from typing import Any

from roamcheck.checker.clock import MOVE_KINDS
from roamcheck.checker.delivery import PUBLISHERS
from roamcheck.checker.mobility.timelines import read_logs
from roamcheck.checker.sweeps.jobs import signature
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.quoting import printable, show

from .delivery import SIZE_LIMITS


def named_logs(paths: Sequence[Any]) -> list[dict[str, Any]]:
    """Return the `logged_bounds` of each path, with its name as "mobility". Raises UsageError.

    A name leaves out the folders that all paths share. So it is the same in a copy of the study,
    and from any working directory.
    """
    logged = [*map(logged_bounds, paths)]
    places = [Path(abspath(path)) for path in paths]
    for bounds, place in zip(logged, places, strict=True):
        shared = commonpath(each.parent for each in places if each.drive == place.drive)
        bounds["mobility"] = printable(place.relative_to(shared).as_posix())
    return logged


def logged_bounds(path: object) -> dict[str, Any]:
    """Return the bounds that the logs at `path` set, for `make_workload`. Raises UsageError."""
    if not isinstance(path, str | PathLike) or not path:
        raise UsageError(f"--mobility {show(path)}: expected the path of a log or a folder")
    logs = read_logs(Path(path))
    sizes: dict[str, list[int]] = {"brokers": [], "subscribers": [], "moves": []}
    kinds = set()
    for file, log in logs.items():
        moves = [MOVE_KINDS[action] for _, (action, _, _) in log.steps if action in MOVE_KINDS]
        kinds.update(moves)
        sizes["moves"].append(len(moves))
        for name, nodes in ("brokers", log.parents), ("subscribers", log.clients.keys()):
            count, most = len({*nodes}.difference(PUBLISHERS)), SIZE_LIMITS[name][1]
            if count > most:
                raise UsageError(f"{printable(str(file))}: has {count:,} {name}; keep {most}")
            sizes[name].append(count)
    return {
        **{name: range(min(counts), max(counts) + 1) for name, counts in sizes.items()},
        "kinds": sorted(kinds) or None,
        "files": [printable(file.name) for file in logs],
        "timelines": (*logs.values(),),
    }


def manifest_entries(logged: Iterable[Mapping[str, Any]]) -> dict[str, Any]:
    """Return what a sweep stores about its logs. Seed n takes the file `logs[n % len(logs)]`.

    The checksums cover the nodes and moves, so `--resume` accepts a log that was only saved again.
    """
    entries: dict[str, Any] = {}
    for each in logged:
        trees: Sequence[Mapping[str, str | None]] = [log.parents for log in each["timelines"]]
        draws_trees = any(len(tree) > 1 and not any(tree.values()) for tree in trees)
        about = {"logs": each["files"], "draws_trees": draws_trees}
        entries.setdefault("mobility", {})[each["mobility"]] = about
        entries[f"checksum of the logs in {each['mobility']}"] = signature(repr(each["timelines"]))
    return entries
