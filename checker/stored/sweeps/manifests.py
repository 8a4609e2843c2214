"""Complete the manifest of an old sweep, so that it has today's keys and says what was checked."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from copy import deepcopy
from typing import Any

from roamcheck.checker.counterexamples.wording.closing import LABEL_WIDTH
from roamcheck.checker.stored.variant_files import split_values
from roamcheck.checker.stored.wording import current_heading
from roamcheck.checker.support.facts import phrases_of
from roamcheck.checker.support.text import ITEM
from roamcheck.model.support import formats
from roamcheck.spec.protocols import PROTOCOLS
from roamcheck.spec.readings import REPAIRED

from . import NEWEST, version_of

Record = dict[str, Any]
# How delivery was measured before version 10, unless a user's model took part.
FORMER_RULES = {
    "publisher_links": "lossy",
    "publisher_loss": "a publisher's link loses events too, as in releases before 0.13.0",
    "rejoins_anywhere": True,
}


def upgraded_manifest(stored: Record, job_key: Callable[..., str]) -> Record:
    """Return a manifest in today's form. `job_key` hashes the inputs of a job.

    A damaged manifest raises LookupError, TypeError, ValueError or AttributeError.
    """
    version = version_of(stored)
    if version == NEWEST:
        return stored
    # Version 1 has no "kind", since it could sweep only scenarios.
    manifest = {"kind": "scenarios", **deepcopy(stored), "format": formats.SWEEP}
    kind = manifest["kind"]
    asked = manifest["asked"]
    if version == 13 and kind == "scenarios":
        files = (split_values(str(name))[0] for name in asked.get("protocols", ()))
        asked["protocols"] = [*dict.fromkeys(files)]
    if kind not in ("hunt", "closure", "delivery"):
        return manifest
    for entry in asked["configurations"]:
        if "nodes" not in asked and not entry.get("is_model"):
            _add_readings(entry, asked.get("reading") or {})
        if kind == "closure" and "nodes" not in asked:
            _correct_scope_bounds(entry)
        if kind == "hunt":
            entry.setdefault("curve", entry["label"])
        if kind != "delivery" and "facts" not in entry:
            entry["facts"] = [*parsed_facts(entry["bounds"], default="bounds")]
    if kind == "delivery" and "publisher_links" not in asked:
        asked |= {"publisher_links": "reliable"} if "pause" in asked else FORMER_RULES
    if kind == "delivery":
        shapes = asked.get("shapes") or [""] * len(asked["rates"])
        asked["keyed"] = [*map(_rates_by_key, asked["rates"], shapes)]
    if version == 7:  # it has no "planned", but records each configuration's key
        keys = [entry["key"] for entry in asked["configurations"]]
        if kind == "closure":
            keys = [job_key(key, scope) for key in keys for scope in asked["scopes"]]
        manifest.setdefault("planned", {"keys": keys, "settings": []})
    return manifest


def _rates_by_key(first_rate: float, shape: str) -> dict[str, float]:
    """Return the rates of a loss that was stored as text: "loss of PUB, REP=20%, bursts of 4"."""
    if not shape.startswith("loss of "):
        return {}
    first, *others = shape.removeprefix("loss of ").split(", ")
    pairs = (each.removesuffix("%").split("=") for each in others if "=" in each)
    return {first: first_rate} | {key: float(percent) / 100 for key, percent in pairs}


def _add_readings(entry: Record, given: Mapping[str, str]) -> None:
    """Give a configuration from before release 0.13 the `reading_values` that a report mentions.

    The default was return-to=table up to release 0.15, so the `given` options do not name it. The
    repair gets no values, since nothing says whether it had acknowledged links.
    """
    if not entry.get("reading_values") and not entry["protocol"].startswith(REPAIRED):
        is_default = entry["readings"] == "printed" and "return-to" not in given
        entry["reading_values"] = {"return-to": "table"} if is_default else {}


def _correct_scope_bounds(entry: Record) -> None:
    """Make the bounds of a configuration of scopes say what release 0.15 or earlier checked.

    A loss counted as a move then, and the default reading was return-to=table.
    """
    base = PROTOCOLS.get(entry["protocol"].partition("+")[0])
    is_table = entry.get("reading_values", {}).get("return-to") == "table"
    returns_by_table = is_table and base is not None and base.queues

    def corrected(line: str) -> str:
        is_protocol = line.startswith(f"protocol {entry['protocol']} (")
        if is_protocol and "return-to" not in line and returns_by_table:
            has_exceptions = "except for" in current_heading(line)
            return f"{line}, {'' if has_exceptions else 'except for '}return-to=table"
        return line.replace("any number of messages", "messages only within the bound on moves")

    entry["bounds"] = [*map(corrected, entry["bounds"])]
    if "facts" in entry:
        entry["facts"] = [[label, corrected(text)] for label, text in entry["facts"]]


def parsed_facts(lines: Iterable[str], default: str) -> Iterator[list[str]]:
    """Yield [label, text] for each phrase of a heading. Release 0.11 stored only such lines."""
    label = default
    for line in map(current_heading, lines):
        title, colon, rest = line.partition(":")
        if line.startswith((ITEM, "but ")):  # it continues the line before
            text = line.removeprefix(ITEM)
        elif colon and len(title) < LABEL_WIDTH:
            label = title
            text = rest
        else:
            label = default
            text = line
        # Split assumptions into phrases, since configurations often differ in just one.
        for phrase in phrases_of(text) if label == "assumes" else [text]:
            if phrase.strip():
                yield [label, phrase.strip()]
