"""Redirect a class node's calls for randomness and UUIDs while one of its handlers runs."""

from __future__ import annotations

import os
import random
from collections.abc import Callable
from functools import cache, partial
from types import BuiltinFunctionType
from typing import Any

from roamcheck.nodes.guards.reachability import GLOBAL_RANDOM
from roamcheck.nodes.support.redirection import Redirections, native_change, unredirected

from .generators import NATIVE_METHODS, generator_changes
from .identifiers import call_function, random_bytes, uuid_changes
from .timer_lengths import NodeDraws, listed_with_ranges


@cache
def redirections() -> Redirections:
    changes = [*generator_changes(), *uuid_changes()]
    answers: list[tuple[Any, Any]] = [
        (os.urandom, partial(call_function, random_bytes, "os.urandom", unredirected(os.urandom)))
    ]
    # These were bound at import, so a change of their class does not reach them.
    for method in random.random, random.getrandbits:
        answers.append((method, partial(NATIVE_METHODS[method.__name__], GLOBAL_RANDOM)))
    changes += (native_change(*each) for each in answers if type(each[0]) is BuiltinFunctionType)
    return Redirections(changes)


def with_draws(effects: Any, function: Callable[..., Any], *arguments: Any) -> Any:
    """Return `function(*arguments)`, which makes the handler call that `effects` records."""
    draws = NodeDraws(effects, effects.forced_draws)
    effects.wide_draws = draws.wide
    if draws.seed and hasattr(type(effects.node), "timers"):
        effects.after_handler = draws.renew_listed_lengths
    try:
        with draws.running(), redirections():
            result = function(*arguments)
            if draws.is_listing:
                return listed_with_ranges(draws, partial(function, *arguments), result)
            return result
    finally:
        effects.after_handler = None  # a reference cycle would keep the node alive
