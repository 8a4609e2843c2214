"""Hooks through which special nodes, such as asyncio programs, change how random runs are made.

The `Runtime` of such nodes may override them for a hunt and its sampler. The defaults are
for plain nodes, and are imported on first use.
"""

from __future__ import annotations

from roamcheck.nodes.runtime import Hooks
lazy from roamcheck.checker.core.networks.system import NetworkSystem

lazy from .forward_runs import DrawingRuns, ForwardRuns
lazy from .live_runs import Sampling


class HuntHooks(Hooks):
    def sampling(self) -> Sampling:
        """Return the object that draws, shrinks and confirms the sampler's runs."""
        return Sampling()

    def forward_runs(
        self, system: NetworkSystem, strategy: str, max_steps: int | None
    ) -> ForwardRuns | None:
        """Return the object that makes a hunt's runs on one network, or None for plain nodes."""
        return None

    def drawing_runs(self, system: NetworkSystem, deviations: int | None) -> DrawingRuns | None:
        """Return the object that makes the real runs after a check, or None for plain nodes."""
        return None
