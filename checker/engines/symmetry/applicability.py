"""Tell when a search must run without symmetry reduction, and why."""

from __future__ import annotations

from roamcheck.checker.support.options import EngineOptions
from roamcheck.nodes.errors import RebuildModel


class SymmetryUnavailable(RebuildModel):
    """The search must start again without symmetry reduction. The argument says why."""


def option_obstacle(engine: str, options: EngineOptions) -> str | None:
    """Return why a search with these options does not use symmetry, or None."""
    if not options.reduce:
        return "reductions are turned off"
    if engine != "tabled":
        return f"--engine {engine} does not support it"
    if options.debug or options.checkpoint is not None:
        return f"--{'debug' if options.debug else 'checkpoint'} does not support it"
    return None
