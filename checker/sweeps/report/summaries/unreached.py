"""Finds the code in a user's variant that no check of a sweep has run."""

from __future__ import annotations

import json
from collections.abc import Collection, Iterable
from dataclasses import replace
from os.path import basename

import pyarrow as pa

from roamcheck.checker.support.storage.damage import reporting_damage
from roamcheck.checker.sweeps.stores.store import Store
from roamcheck.checker.verdicts.unreached import Unreached
from roamcheck.nodes.warning_codes import Code


def unreached_code(store: Store, protocols: Collection[str]) -> dict[str, list[Unreached]]:
    """Return, by protocol, the code that all its exhaustive jobs report as unreached.

    An unfinished job reports none, so its protocol is omitted.
    """
    common: dict[str, list[Unreached]] = {}
    if all("+" not in name for name in protocols):  # only a variant's name has a "+"
        return common
    with reporting_damage(store.location):
        for part in store.summarize(distinct_lists, ("protocol", "seed", "outcome", "result")):
            for protocol, entries in part:
                common[protocol] = [e for e in common.get(protocol, entries) if e in entries]
    return {protocol: common[protocol] for protocol in sorted(common) if common[protocol]}


def distinct_lists(tables: Iterable[pa.Table]) -> set[tuple[str, tuple[Unreached, ...]]]:
    lists = set()
    for table in tables:
        for row in table.filter(table["seed"].is_null()).to_pylist():
            record = json.loads(row["result"] or "{}")
            ran_nothing = Code.UNUSED_FUNCTION in record.get("warning_codes", ())
            if ran_nothing or row["outcome"] == "not-applicable":
                continue
            entries = (Unreached(**each) for each in record.get("unreached", ()))
            # Each executor of a cluster has the file in a folder of its own.
            entries = (replace(each, file=each.file and basename(each.file)) for each in entries)
            lists.add((row["protocol"], tuple(entries)))
    return lists
