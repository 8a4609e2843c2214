"""Remember which lines have made a network, so that `machine_stamps.py` can read their source.

A test may pass a finished `Network`, so there is not always a model's function to start from.
"""

from __future__ import annotations

import sys
from collections.abc import Mapping
from types import CodeType, FrameType
from typing import Any, NamedTuple
from weakref import WeakKeyDictionary

from roamcheck.nodes.analysis.origins import Origin, origin_of
from roamcheck.nodes.class_node import Blueprint


class Maker(NamedTuple):
    """A frame of the user's code that was on the stack when a network was made."""

    code: CodeType
    line: int
    namespace: dict[str, Any]
    switches: dict[str, object]  # the plain arguments, which may decide its branches


# By a network's first class node, which survives `replace`. Innermost frames come first.
MAKERS = WeakKeyDictionary[Blueprint, dict[tuple[CodeType, int], Maker]]()


def note_makers(nodes: object) -> None:
    """Record the present stack for `Network.nodes`, which has not been validated yet."""
    if (blueprint := first_blueprint(nodes)) is None:
        return
    known = MAKERS.setdefault(blueprint, {})
    frame: FrameType | None = sys._getframe()
    while frame is not None:
        if origin_of(frame.f_globals) is Origin.USER:
            code = frame.f_code
            names = code.co_varnames[: code.co_argcount + code.co_kwonlyargcount]
            given = {name: frame.f_locals.get(name) for name in names}
            switches = {name: v for name, v in given.items() if type(v) in (bool, int, str)}
            known[code, frame.f_lineno] = Maker(code, frame.f_lineno, frame.f_globals, {**switches})
        frame = frame.f_back


def makers_of(nodes: object) -> list[Maker]:
    blueprint = first_blueprint(nodes)
    return [] if blueprint is None else [*MAKERS.get(blueprint, {}).values()]


def first_blueprint(nodes: object) -> Blueprint | None:
    states = nodes if isinstance(nodes, list | tuple) else [nodes]
    values = (node for each in states if isinstance(each, Mapping) for node in each.values())
    return next((node for node in values if type(node) is Blueprint), None)
