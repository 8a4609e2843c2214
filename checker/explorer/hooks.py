"""What a `Runtime` may replace in `search` and `hunt`. A default is imported on first use."""

from __future__ import annotations

from typing import TYPE_CHECKING

from roamcheck.nodes.runtime import Hooks

if TYPE_CHECKING:
    from roamcheck.checker.core.networks.system import NetworkSystem

    from .forward_runs import ForwardRuns
    from .live_runs import Sampling


class ExplorerHooks(Hooks):
    def sampling(self) -> Sampling:
        """Return what draws, shrinks and confirms the runs of one `search`."""
        from .live_runs import Sampling

        return Sampling()

    def forward_runs(
        self, system: NetworkSystem, strategy: str, max_steps: int | None
    ) -> ForwardRuns | None:
        """Return what makes a hunt's runs on one network, unless its nodes are plain."""
        return None
