"""Evaluate a property once more, on copies of the nodes, for the parts that make it false."""

from __future__ import annotations

import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from copy import copy
from functools import partial
from typing import Any

from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.nodes.analysis.annotations import resolved_parameters
from roamcheck.nodes.analysis.reasons import Reason, reasons_against
from roamcheck.nodes.snapshot import Snapshot

# Gets a reason, and the names of the nodes by their addresses.
Describe = Callable[[Reason, Mapping[int, str]], Any]


def explain(
    compiler: NetworkCompiler,
    func: Callable[..., Any],
    arguments: Mapping[str, Any],
    bindings: Mapping[str, str],
    describe: Describe,
    may_be_whole: bool,
) -> list[Any]:
    """Return what `describe` makes of each reason; see `reasons_against` for `may_be_whole`.

    `bindings` has the node's name for each of the `arguments`.

    The search's copies, memos and trials are not used, so this changes no result.
    """
    nodes = {bindings[name]: node for name, node in arguments.items() if name != "net"}
    if (net := arguments.get("net")) is not None:
        nodes |= {name: net.values[slot].node for slot, name in enumerate(compiler.nodes)}
    # Equal frozen nodes may be one object, which could not be named.
    nodes = {k: v.restore() if isinstance(v, Snapshot) else copy(v) for k, v in nodes.items()}
    names = {id(node): name for name, node in nodes.items()}
    live = {name: nodes.get(bindings[name]) for name in arguments}
    if net is not None:
        live["net"] = net.from_state(compiler, net.values)
        object.__setattr__(live["net"], "nodes", nodes)
    described: list[Any] = []

    def evaluate(given: dict[str, Any]) -> bool:
        keywords = dict(given)
        positional = [p.name for p in resolved_parameters(func) if p.kind is p.POSITIONAL_ONLY]
        condition = partial(func, *[keywords.pop(n) for n in positional if n in given], **keywords)
        # A runtime watches which code runs, and calls again with the globals that it needs. So it
        # must see the real function, and not the copy.
        tracer = sys.gettrace()
        sys.settrace(None)
        described.clear()
        try:
            with suppress(Exception):
                reasons = reasons_against(condition, may_be_whole)
                described.extend([describe(reason, names) for reason in reasons])
        finally:
            sys.settrace(tracer)
        with suppress(AssertionError):
            if condition() is True:
                described.clear()
        return False

    compiler.objects.with_globals(func, evaluate)(live)
    return described
