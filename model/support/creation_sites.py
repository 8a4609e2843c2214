"""Record which lines of the user's code were running when a `Network` was created.

`machine_stamps.py` reads the source of those lines to find timestamps from the real clock. It
cannot always start from the function that builds the model, since a test may pass a finished
`Network`.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from types import CodeType, FrameType
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.class_node import Blueprint


class Caller(NamedTuple):
    """A frame of the user's code that was on the stack when a network was made."""

    code: CodeType
    line: int
    namespace: dict[str, Any]
    switches: dict[str, object]  # the call's bool, int and str arguments, which may decide branches


# The frames that created each network, innermost first. A network is keyed by the `Blueprint` of
# its first mutable node, which copies of the network share.
CALLERS = WeakKeyDictionary[Blueprint, dict[tuple[CodeType, int], Caller]]()


def note_callers(nodes: object) -> None:
    """Record the user's frames on the stack. `nodes` is `Network.nodes`, not yet validated."""
    if (blueprint := first_blueprint(nodes)) is None:
        return
    known = CALLERS.setdefault(blueprint, {})
    frame: FrameType | None = sys._getframe()
    while frame is not None:
        if origin_of(frame.f_globals) is Origin.USER:
            code = frame.f_code
            names = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
            given = {name: frame.f_locals.get(name) for name in names}
            switches = {name: v for name, v in given.items() if type(v) in (bool, int, str)}
            known[code, frame.f_lineno] = Caller(
                code, frame.f_lineno, frame.f_globals, {**switches}
            )
        frame = frame.f_back


def callers_of(nodes: object) -> list[Caller]:
    blueprint = first_blueprint(nodes)
    return [] if blueprint is None else [*CALLERS.get(blueprint, {}).values()]


def first_blueprint(nodes: object) -> Blueprint | None:
    states = nodes if isinstance(nodes, list | tuple) else [nodes]
    values = (node for each in states if isinstance(each, Mapping) for node in each.values())
    return next((node for node in values if type(node) is Blueprint), None)
