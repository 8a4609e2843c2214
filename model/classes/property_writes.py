"""Warn if a property changes a node, for example to remember earlier states.

A property gets a copy of the node, so the change is lost, and the property may then miss a
violation.

Some mere reads also change an object: a `defaultdict` gains a key, and a `cached_property` stores a
value. Those reads are repeated on a fresh copy, and only a remaining difference counts as a write.
"""

from __future__ import annotations

from collections import defaultdict, deque
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cached_property
from typing import Any

from roamcheck.nodes.guards.functions import HISTORY_ADVICE
from roamcheck.nodes.support.inspection import DICTS, is_a, own_dict, stored_attribute
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .table import LocalState, freeze_node

# When sampling, inspect the first FIRST_SAMPLES calls, and then one call in SAMPLE_INTERVAL.
FIRST_SAMPLES = 256
SAMPLE_INTERVAL = 64


class PropertyWrites:
    """Warns of each property that changes its copy of a node.

    With `is_sampled`, only a sample of the calls is inspected. That is used until some property has
    been seen to change its copy.
    """

    def __init__(self, warn: Callable[[CodedWarning], None], is_sampled: bool) -> None:
        self.warn = warn
        self.is_sampled = is_sampled
        self.calls = 0
        self.writers: set[int] = set()  # the `id` of each property that has been reported

    def inspect(self, function: Any, copies: Mapping[LocalState, Any]) -> None:
        """Warn if the property `function` has changed any of the node copies that it received."""
        self.calls += 1
        is_skipped = self.is_sampled and self.calls > FIRST_SAMPLES and self.calls % SAMPLE_INTERVAL
        if is_skipped or id(function) in self.writers:
            return
        for state, node in copies.items():
            if is_written(state, node):
                self.writers.add(id(function))
                self.warn(lost_write(function, state.describe_change(node)))
                return


def lost_write(function: Any, change: str | None) -> CodedWarning:
    name = getattr(function, "func", function).__name__
    return CodedWarning(
        Code.PROPERTY_STATE,
        f"{name} changes its argument ({change}), but that is a copy and the change is lost;"
        f" {HISTORY_ADVICE}",
        subject=name,
    )


def is_written(state: LocalState, node: Any) -> bool:
    if (form := state.written_form(node)) is None:
        return False
    fresh = state.restore(chooses_set_order=True)
    with suppress(Exception):  # the user's code may fail, and the forms then differ
        repeat_reads(fresh, node, seen=set())
    return bool(freeze_node(state.definition, fresh).form != form)


def repeat_reads(fresh: Any, used: Any, seen: set[int]) -> None:
    """Give `fresh` the `defaultdict` keys and cached properties that `used` gained by being
    read.
    """
    if fresh is used or type(fresh) is not type(used) or id(used) in seen:
        return
    seen.add(id(used))
    kind = type(used)
    if issubclass(kind, defaultdict):
        for key in [*used][len(fresh) :]:
            fresh[key]
    if issubclass(kind, DICTS):
        for pair in zip(fresh.values(), used.values(), strict=False):
            repeat_reads(*pair, seen)
    elif issubclass(kind, list | tuple | deque):
        for pair in zip(fresh, used, strict=False):
            repeat_reads(*pair, seen)
    for name, value in own_dict(used).items():
        if name in own_dict(fresh):
            repeat_reads(own_dict(fresh)[name], value, seen)
        elif is_a(stored_attribute(kind, name), cached_property):
            repeat_reads(getattr(fresh, name), value, seen)
