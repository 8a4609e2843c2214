"""Where some door keeps what a release did, although the fields of a question say otherwise."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TYPE_CHECKING, NamedTuple

from .question import COMMAND, DOORS, PYTEST, PYTHON, Conflict

if TYPE_CHECKING:
    from roamcheck.checker.core.results.result import Result


class Leniency(NamedTuple):
    doors: tuple[str, ...]
    cases: str  # the values of `Question.case`; a `Check` goes by its engine
    warns: str = ""  # the options that get a warning instead of a refusal
    allows: Mapping[str, object] = {}  # the values that count as leaving an option out


CHECKS = "tabled reference spark Deviations Scopes"
HUNTS = "Hunt GraphHunt"
LENIENCIES = (
    Leniency((COMMAND,), f"{CHECKS} HuntSweep ScopeSweep", "yes at_most"),
    Leniency((COMMAND,), "GridSweep GraphHuntSweep", "yes"),
    Leniency((COMMAND,), "Scopes HuntSweep ScopeSweep", "unordered", {"overlay": "abstract"}),
    Leniency((COMMAND,), "HuntSweep GraphHuntSweep", "max_states"),
    Leniency((COMMAND,), "reference", "workers fingerprint_bits"),
    Leniency((COMMAND,), "Enumeration", "tell open pages"),
    Leniency((COMMAND,), "Sample Reach", "brokers subscribers moves kinds budget"),
    Leniency((COMMAND,), f"{HUNTS} Costs", "database targets compare first traces tell"),
    Leniency((PYTEST,), CHECKS, "examples steps seed strategy"),
    Leniency((PYTEST,), "reference spark", "debug"),
    Leniency((PYTEST,), f"Sample {HUNTS}", "max_states strict audit workers debug"),
    Leniency(
        (PYTEST,), f"Sample {HUNTS}", allows={"engine": "search", "audit": 0, "reduce": False}
    ),
    # These values have chosen the kind of question.
    Leniency((PYTEST,), HUNTS, allows={"engine": "hunt"}),
    Leniency(DOORS, "GraphHuntSweep", allows={"max_states": 0}),
    Leniency(DOORS, f"{CHECKS} Enumeration", allows={"engine": "tabled", "fingerprint_bits": 64}),
    Leniency(DOORS, "GraphScopes", allows={"engine": "tabled"}),
    Leniency((PYTHON,), HUNTS, allows={"compare": 0}),
    Leniency(
        (PYTHON,),
        "HuntSweep GraphHuntSweep ScopeSweep GridSweep ScenarioSweep",
        allows={"examples": 200, "max_states": 100_000},
    ),
    Leniency(
        (PYTHON,), "GridSweep ScenarioSweep", allows={"seeds": 3, "strategy": "swarm", "steps": 200}
    ),
)
# Python and pytest do no further work, and start no process, unless they are asked to.
LIBRARY_DEFAULTS = {"compare": 0, "workers": 1}
# check() refuses this beside a Python model, whose function often has a parameter of that name.
ONLY_BY_LOAD = Conflict(["losses"], "of a Python model needs check(load(target, losses=...))")
# `search` still hunts, but has none of what came with `hunt`, and its help leaves these kinds out.
NOT_IN_SEARCH = ("strict", "accept", "workers", "graph")
UNTAUGHT_BY_SEARCH = ("Hunt", "GraphHunt", "Generation")


def leniencies(door: str, case: str) -> list[Leniency]:
    return [row for row in LENIENCIES if door in row.doors and case in row.cases.split()]


# ---- passing without strict mode -----------------------------------------------------------------
# In strict mode every door shows the result's own answer. docs/reference/gate.md lists for users
# how they differ without it: besides the two rules below, a clean swept hunt exits with 3, `report`
# exits with 0, and pytest fails on a suspicion or an unreached goal.


def passes_unrefuted(verdict: Result) -> bool:
    """Return whether pytest passes a sampled property merely because no run has violated it."""
    from .hunt_verdict import HuntVerdict

    if not isinstance(verdict, HuntVerdict):  # `search` has no strict mode
        return True
    return not (verdict.gate.is_strict or verdict.has_judged_nothing)


def checks_small_graphs(verb: str, is_strict: bool) -> bool:
    """Return whether a hunt of a model spends some of its `seconds` on all small graphs."""
    return verb == "hunt" or is_strict
