"""What a `Runtime` may replace in `search`. The default is imported on first use."""

from __future__ import annotations

from typing import TYPE_CHECKING

from roamcheck.nodes.runtime import Hooks

if TYPE_CHECKING:
    from .sampling.live_runs import Sampling


class ExplorerHooks(Hooks):
    def sampling(self) -> Sampling:
        """Return what draws, shrinks and confirms the runs of one `search`."""
        from .sampling.live_runs import Sampling

        return Sampling()
