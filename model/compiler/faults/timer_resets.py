"""`ResetTimer` without `latency`: a timer that is reset forever need not fire.

Each reset flips a bit in the timer's fairness class, so that no class stays enabled. The bits
matter only to liveness, and other networks do without them.
"""

from __future__ import annotations

from roamcheck.model.compiler.execution import StepExecution
from roamcheck.model.network import Network
from roamcheck.spec.node import ClockedState

from .base import Fault


class TimerResets(Fault):
    @staticmethod
    def is_used(net: Network) -> bool:
        return net.latency is None and bool(net.at_last or net.leads_to or net.rests)

    def finish(self, execution: StepExecution) -> None:
        resets = {(node, key) for node, event, key in execution.events if event == "reset_timer"}
        if not resets and ClockedState not in map(type, execution.source.values()):
            return
        for node in self.layout.nodes.keys() & execution.values.keys():
            before, after = execution.source[node], execution.values[node]
            if bits := {*before.clocks} ^ {key for owner, key in resets if owner == node}:
                running = self.layout.timers(before).keys() & self.layout.timers(after).keys()
                bits = {key for key in bits if key[0] in running}
            execution.values[node] = after.with_clocks(tuple(sorted(bits)))
