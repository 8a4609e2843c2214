"""A sweep shows its verdicts long after their models are gone, so it stores what they assume."""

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
    """Return all that the JSON of a result assumes, for a sweep to store; None if it is unknown."""
    faults = record.get("fault_model")
    return faults and [*faults, *record.get("program_assumptions", ())]


def fact_pairs(lines: Iterable[str], default: str = "bounds") -> list[list[str]]:
    """Return a label and a text for each phrase of a heading, for a sweep to store as "facts".

    A line that does not show its label goes under `default`, unless it continues the row before.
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
    """Yield the phrases of a stored fault model, with words in place of its list of keywords."""
    for phrase in fault_model:
        match = STORED_CHANNELS.fullmatch(phrase)
        if match is None:
            yield phrase
            continue
        order, *budgets = match.groups()
        yield "FIFO links" if order == "fifo" else "links that may reorder"
        # A budget that is given by link has phrases of its own.
        for budget, nouns in zip(budgets, STORED_NOUNS, strict=True):
            if budget.isdecimal() or budget == "ALL":
                yield at_most(ALL if budget == "ALL" else int(budget), *nouns)
