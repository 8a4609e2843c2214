"""List the numbers in the nodes' code and arguments that may be the lifetimes of leases or entries.

Two nodes may disagree on an expiry only for one latency, which a random time seldom hits. So runs
also aim at the time of an earlier step plus such a number. A wrong guess only wastes a try.
"""

from __future__ import annotations

import dis
from functools import lru_cache
from types import CodeType

from roamcheck.checker.hunts.networks.sparse.layout import SparseLayout
from roamcheck.model.compiler.durations import MICROSECONDS
from roamcheck.nodes.analysis.origins import Origin, origin_of


@lru_cache(256)
def constants_of(code: CodeType) -> tuple[object, ...]:
    small = (each.argval for each in dis.get_instructions(code) if each.opname == "LOAD_SMALL_INT")
    return *code.co_consts, *small


def possible_lifetimes(layout: SparseLayout, longest: int) -> list[int]:
    """Return these numbers of seconds in microseconds, sorted, if they do not exceed `longest`."""
    assert layout.clock_guards is not None
    values: list[object] = []
    for code, names in layout.clock_guards.shared.scan.code.values():
        if origin_of(names) is Origin.USER:
            values += *constants_of(code), *map(names.get, code.co_names)
    for node in layout.net.blueprints():
        values += *node.args, *node.kwargs.values(), *vars(node.kind).values()
    numbers = (each for each in values if type(each) is int or type(each) is float)
    lifetimes = (each * MICROSECONDS for each in numbers)
    return sorted({round(each) for each in lifetimes if 1 <= each <= longest})
