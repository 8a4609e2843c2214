"""Warn if a property modifies a frozen node.

One such node object is shared by many states, so a property cannot keep a history on it.
"""

from __future__ import annotations

from typing import Any

from roamcheck.nodes.class_node import is_record
from roamcheck.nodes.mutation import warn
from roamcheck.nodes.snapshot import PropertyCall
from roamcheck.nodes.values.identity import clear_cache, node_identity
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .functions import FIRST_SAMPLES, HISTORY_ADVICE, SAMPLE_INTERVAL


class FrozenWrites:
    """Calls a property, and in a sample of the calls warns if it has changed a frozen node."""

    def __init__(self, label: str, call: PropertyCall, reads_all_nodes: bool) -> None:
        self.label = label
        self.call = call
        self.reads_all_nodes = reads_all_nodes
        self.calls = 0

    def __call__(self, arguments: dict[str, Any]) -> bool | str:
        nodes = [node for name, node in arguments.items() if name != "net"]
        # Read the nodes even in calls that are not sampled, since the search records which parts of
        # the state a property reads.
        if self.reads_all_nodes:
            nodes += arguments["net"].nodes.values()
        self.calls += 1
        if self.calls > FIRST_SAMPLES and self.calls % SAMPLE_INTERVAL:
            return self.call(arguments)
        nodes = [*filter(is_record, nodes)]
        before = [*map(node_identity, nodes)]
        result = self.call(arguments)
        clear_cache()  # the cache of `node_identity` assumes that frozen values never change
        if before != [*map(node_identity, nodes)]:
            text = f"{self.label} changes its argument, which is a frozen node; {HISTORY_ADVICE}"
            warn(CodedWarning(Code.PROPERTY_STATE, text, subject=self.label))
        return result
