"""Z3 solver setup shared by proofs, enumeration and reachability queries."""

from __future__ import annotations

import z3


class Undecided(Exception):
    """Z3 returned `unknown`, the time limit expired, or a result could not be confirmed."""


def new_solver(
    logic: str | None = None, work: int | None = None, context: z3.Context | None = None
) -> z3.Solver:
    """Return a solver for an optional SMT-LIB logic, with a limit of `work` per query.

    The limit is in Z3's own units, so that no answer depends on the machine's load. Z3's own
    Ctrl-C handler is disabled, because it loses interrupts near the end of a query.
    """
    solver = z3.Solver(ctx=context) if logic is None else z3.SolverFor(logic, ctx=context)
    solver.set("ctrl_c", False)
    if work is not None:
        solver.set("rlimit", work)
    return solver
