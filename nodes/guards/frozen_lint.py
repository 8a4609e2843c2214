"""Find common mistakes in frozen nodes, such as a handler that is never called.

Most of the individual checks come from `lint.py`.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from roamcheck.nodes.class_node import names_attributes
from roamcheck.nodes.handlers import ACTION_PARAMETERS, has_method
from roamcheck.nodes.values.identity import attributes
from roamcheck.nodes.warning_codes import Code

from .lint import (
    LintProblem,
    Mentions,
    discarded_results,
    has_actions,
    hidden_handlers,
    ignored_settings,
    similar_names,
    unpaired_handlers,
    value_of,
    wrong_signatures,
)


def frozen_class_findings(kind: type, mentions: Mentions) -> Iterator[LintProblem]:
    """Report the mistakes in the class of a frozen node."""
    yield from similar_names(kind, mentions)
    yield from discarded_results(kind)
    has_both = all(has_method(kind, name) for name in ACTION_PARAMETERS)
    if has_both and not has_actions(kind) and "act" not in mentions:
        yield from wrong_signatures(kind, ACTION_PARAMETERS)
    pairs = ("act", "actions"), ("actions", "act"), ("timeout", "timers")
    yield from unpaired_handlers(kind, pairs)


def frozen_node_findings(node: Any, mentions: Mentions, may_restart: bool) -> Iterator[LintProblem]:
    """Report the attributes of a frozen node that would silently have no effect."""
    kind = type(node)
    yield from hidden_handlers(node, mentions)
    has_no_timers = has_method(kind, "timeout") and not hasattr(node, "timers")
    if has_no_timers and "timeout" not in mentions:
        yield LintProblem(
            f"{kind.__name__}.timeout is never called, because no timer is set; write"
            " def timers(self), which returns {name: seconds}"
        )
    stored = [*attributes(node), *getattr(kind, "_fields", ())]
    is_reset = may_restart and not has_method(kind, "restart")
    if is_reset and names_attributes(value_of(node, "durable"), stored):
        yield LintProblem(
            f"{kind.__name__}.durable applies only to subclasses of roamcheck.Node; write"
            " def restart(self), which returns the node that survives a crash",
            Code.MISPLACED_SETTING,
            subject=f"{kind.__name__}.durable",
        )
    for name in ignored_settings(node, stored):
        text = f"{kind.__name__}.{name} applies only to subclasses of roamcheck.Node"
        yield LintProblem(text, Code.MISPLACED_SETTING, subject=f"{kind.__name__}.{name}")
