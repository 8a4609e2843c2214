"""Keep the logs of earlier releases valid.

Every version of the log format only adds events or keys, so one reader serves them all.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from mmap import mmap
from typing import Any

from roamcheck.model.compiler.layout import NodeLayout
from roamcheck.model.runtime.log import LogCodec
lazy from roamcheck.model.papers.layout import ScenarioLayout

# Version 4 added these keys to the messages of the repair, by the kind of a message.
LIST_KEYS = {"SUB": "others", "UNS": "others", "FILTERS": "t"}
# Finds one of those keys in a log: a list of filters' names, or `t` in FILTERS.
LIST_KEY = re.compile(rb'"others"\s*:\s*\[\s*"|"FILTERS"[^{}]*"t"\s*:|"t"\s*:[^{}]*"FILTERS"')
BY_TABLE = 'return-to = "table"'


def former_codec(
    codec: LogCodec, layout: NodeLayout, logs: Iterable[bytes | mmap]
) -> LogCodec | None:
    """Return a codec that omits `LIST_KEYS` if these logs of the repair lack them, or else None.

    The logs are searched for the keys, since a user's own logs may have no marker with a version.
    """
    has_lists = isinstance(layout, ScenarioLayout) and layout.family.rules.lists_filters
    if not has_lists or any(map(LIST_KEY.search, logs)):
        return None
    return codec._replace(encode=lambda value: without_lists(codec.encode(value)))


def without_lists(data: Any) -> Any:
    """Return JSON data without the `LIST_KEYS` of its messages."""
    if isinstance(data, list):
        return [without_lists(item) for item in data]
    if not isinstance(data, dict):
        return data
    added = LIST_KEYS.get(str(data.get("kind")))
    return {key: without_lists(value) for key, value in data.items() if key != added}


def former_readings(manifest: str) -> dict[str, str]:
    """Return the readings in a log folder's scenario that apply even if the user names another.

    `return-to = "table"` was the default up to release 0.15, and decides what a logged PUB holds.
    """
    return {"return-to": "table"} if BY_TABLE in manifest.splitlines() else {}
