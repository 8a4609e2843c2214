"""Deliver messages and do other pending work round-robin, in a run without simulated time.

The slots here are those that hold pending work, such as channels. To *serve* a slot is to do its
next piece of work. The network rests when no slot can be served.
"""

from __future__ import annotations

from roamcheck.checker.hunts.networks.execution.actions import key_serving
from roamcheck.checker.hunts.networks.execution.running_network import RunningNetwork
from roamcheck.checker.hunts.networks.runs import REST


class Rounds:
    def __init__(self, running: RunningNetwork) -> None:
        self.running = running

    def has_timers(self) -> bool:
        return any(self.running.offered("timeout", name) for name in self.running.timer_nodes)

    def is_resting(self) -> bool:
        running = self.running
        return not running.pending() or (running.steps[-1:] == [REST] and not running.is_cut_off)

    def rest(self) -> None:
        """Record that no slot can be served, and check the properties that apply then."""
        running = self.running
        running.catch_up()
        if running.has_ended or running.steps[-1:] == [REST]:
            return
        if running.monitors.at_rest and not running.is_cut_off and not self.has_timers():
            running.judgement.watch(running.monitors.at_rest, running.state)
        if not running.is_cut_off:
            running.renew()
        if not running.has_ended:
            running.steps.append(REST)

    def drain(self, max_steps: float = float("inf")) -> bool:
        """Serve the pending slots round-robin, and return whether the network has come to rest.

        A message crosses the network in at most one pass per node. Give up after several times
        that, plus 20 passes for a handshake, so that timers and moves get to run.
        """
        running = self.running
        for _ in range(20 + 4 * len(running.layout.nodes)):
            before = running.version
            running.is_cut_off = False
            for slot in running.pending():
                if len(running.steps) >= max_steps:
                    return False
                running.attempt(key_serving(slot))
            if running.has_ended:
                return False
            if running.version == before:
                self.rest()
                return True
        return False
