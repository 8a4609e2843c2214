"""What a `Runtime` may replace in the checker's core. Each default is imported on first use."""

from __future__ import annotations

from typing import TYPE_CHECKING

from roamcheck.nodes.errors import ReplayMismatch, UsageError
from roamcheck.nodes.runtime import Hooks

if TYPE_CHECKING:
    from .audit.network_lockstep import NetworkLockstep
    from .check import Procedure
    from .diagnosis.growth import RuntimeDiagnosis
    from .networks.system import NetworkSystem, RuntimeFacts
    from .presenter.presenter import NodePresenter
    from .traces.stored.network_reader import NetworkRecording
    from .traces.trace import Trace
    from .wording.changes import NodeWording

OTHER_NODES = "the run was recorded with another kind of nodes"


class CheckerHooks(Hooks):
    def check(self) -> type[Procedure]:
        """Return the class that runs an exhaustive search."""
        from .check import Procedure

        return Procedure

    def check_by_deviations(self) -> type[Procedure]:
        """Return the class that runs `check --deviations`. Raises UsageError if there is none."""
        raise UsageError("--deviations needs a network with a Program; leave the option out")

    def confirmed_trace(self, system: NetworkSystem, recording: NetworkRecording) -> Trace:
        """Return the trace of a run that a search has left unconfirmed. Raises ReplayMismatch."""
        raise ReplayMismatch(OTHER_NODES)

    def facts(self, system: NetworkSystem) -> RuntimeFacts:
        """Return the settings and assumptions that head the verdicts."""
        from .networks.system import RuntimeFacts

        return RuntimeFacts()

    def lockstep(self) -> type[NetworkLockstep]:
        """Return the class that compares live nodes with the states of a search."""
        from .audit.network_lockstep import NetworkLockstep

        return NetworkLockstep

    def diagnosis(self) -> RuntimeDiagnosis:
        """Return what tells why a search does not end."""
        from .diagnosis.growth import RuntimeDiagnosis

        return RuntimeDiagnosis()

    def presenter(self) -> type[NodePresenter]:
        """Return the class that words the steps of traces."""
        from .presenter.presenter import NodePresenter

        return NodePresenter

    def wording(self) -> NodeWording:
        """Return what words the difference between two states of one node."""
        from .wording.changes import NodeWording

        return NodeWording()
