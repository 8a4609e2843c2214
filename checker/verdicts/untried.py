"""Tell from a search's warnings which kinds of value it has tried only in part.

Such a search goes on with *real runs*: random runs in which the nodes get real values. See
`hunts/networks/real_runs.py`. A warning is recognized by its code and subject, since nothing else
survives a checkpoint or a search on Spark.
"""

from __future__ import annotations

from collections.abc import Iterable

from roamcheck.nodes.warning_codes import Code, CodedWarning

from .verdict import Reliance

TIMES = "times and uptimes"
# For each code and subject of such a warning, the values that are left out. If the code is that of
# a doubt, the runs settle the doubt.
UNTRIED: dict[tuple[Code, str | None], str] = {
    (Code.PARTLY_TRIED, "random"): "random values",
    (Code.UNEXPLORED_RANDOM, "random"): "random values",
    (Code.PARTLY_TRIED, "time"): TIMES,
    (Code.UNTRIED_TIMES, "time"): TIMES,
}


def untried_values(warnings: Iterable[CodedWarning]) -> dict[CodedWarning, str]:
    """Return the warnings that call for real runs, each with the values that it is about."""
    return {each: kind for each in warnings if (kind := UNTRIED.get((each.code, each.subject)))}


def luck_warning(name: str, reliance: Reliance) -> CodedWarning | None:
    """Return the doubt about a property that holds only thanks to random draws, if there is one.

    Real runs do not settle it: they cannot show that no scheduler defeats the untried values.
    """
    cycle = f"{name} fails in a cycle that ends only by a draw"
    if reliance is Reliance.PARTLY_TRIED_DRAWS:
        text = (
            f"{cycle} of which not all values are tried, or whose generator may be fixed by a seed"
            " or a saved state; draw with random.choice or choices, from an unseeded generator"
        )
        return CodedWarning(Code.UNEXPLORED_RANDOM, text, name)
    if reliance is Reliance.DEAD_ENDS:
        text = f"{cycle} after which every execution exceeds a bound"
        return CodedWarning(Code.TIGHT_BOUND, text, name)
    return None
