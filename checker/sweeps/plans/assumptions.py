"""Turn a model's assumptions into phrases, such as "FIFO links", to store with a sweep's results.

They must be stored because the later report does not load the model.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from roamcheck.checker.support.facts import as_fact
from roamcheck.model.compiler.faults.base import at_most
from roamcheck.model.network import ALL

STORED_CHANNELS = re.compile(r"order=(\w+), losses=(.+), duplicates=(.+), early=(\w+)")
STORED_NOUNS = (
    ("lost message", "lost messages"),
    ("duplicate", "duplicates"),
    ("early timeout", "early timeouts"),
)


def stated_phrases(record: Mapping[str, Any]) -> list[str] | None:
    """Return the assumptions listed in a result's JSON `record`, or None if they are unknown."""
    faults = record.get("fault_model")
    phrases = [*record.get("program_assumptions", ())]
    if record.get("properties") == {}:
        phrases.append("no property, so it was checked only for exceptions")
    return faults and [*faults, *phrases]


def given_readings(asked: Mapping[str, Any]) -> dict[str, str]:
    """Return a sweep's `--reading` options by name, from its stored settings.

    A sweep of scenarios stores each as "name=value", or as a pair if the Python API started it.
    """
    stored = asked.get("reading") or ()
    if isinstance(stored, Mapping):
        return dict(stored)
    return dict(each.split("=") if isinstance(each, str) else each for each in stored)


def fact_pairs(lines: Iterable[str], default: str = "bounds") -> list[list[str]]:
    """Return [label, text] for each phrase in the `lines` of a result's heading.

    A line that shows no label gets `default`, unless it continues the previous line.
    """
    pairs = []
    label = default
    for fact in map(as_fact, lines):
        has_label = fact.label == label or fact.startswith(f"{fact.label}:")
        label = fact.label if has_label else default
        texts = fact.phrases or [fact.text if has_label else str(fact)]
        pairs += [[label, text] for text in texts if text]
    return pairs


def in_words(fault_model: Iterable[str]) -> Iterator[str]:
    """Yield the phrases of a fault model, with "order=fifo, losses=1, …" spelled out in words."""
    for phrase in fault_model:
        match = STORED_CHANNELS.fullmatch(phrase)
        if match is None:
            yield phrase
            continue
        order, *budgets = match.groups()
        yield "FIFO links" if order == "fifo" else "links that may reorder"
        # A fault budget that is set per link is worded separately.
        for budget, nouns in zip(budgets, STORED_NOUNS, strict=True):
            if budget.isdecimal() or budget == "ALL":
                yield at_most(ALL if budget == "ALL" else int(budget), *nouns)
