"""A run without a clock, which ends in rounds that fire every timer."""

from __future__ import annotations

from collections.abc import Hashable

from roamcheck.checker.core.live.sparse_slots import is_channel
from roamcheck.checker.hunts.interface import Failure
from roamcheck.checker.hunts.networks.execution.actions import key_serving
from roamcheck.checker.hunts.networks.execution.running_network import RunningNetwork
from roamcheck.checker.hunts.networks.long_runs import USUAL_ROUNDS
from roamcheck.checker.hunts.networks.pauses import most_periods
from roamcheck.checker.hunts.networks.runs import REST, GraphStep

COMPARED_ROUNDS = 8  # while all is well, a long run looks for a repeated state once in so many


class UntimedNetwork(RunningNetwork):
    def take(self, step: GraphStep) -> bool:
        """REST waits until nothing is pending."""
        return self.drain() if step.action == REST.action else super().take(step)

    def longest_pause(self) -> int:
        return most_periods(self.steps) if self.timed else 0

    def has_timers(self) -> bool:
        return any(self.offered("timeout", name) for name in self.timed)

    def is_resting(self) -> bool:
        return not self.pending() or (self.steps[-1:] == [REST] and not self.is_cut_off)

    def rest(self) -> None:
        """Note that no pending slot can be served."""
        self.catch_up()
        if self.has_ended or self.steps[-1:] == [REST]:
            return
        if self.at_rest and not self.is_cut_off and not self.has_timers():
            self.watch(self.at_rest, None)
        if not self.is_cut_off:
            self.renew()
        if not self.has_ended:
            self.steps.append(REST)

    def drain(self, max_steps: float = float("inf")) -> bool:
        """Serve the pending slots in turn, and return whether the network has come to rest.

        A message crosses any network in as many turns as it has nodes. After several times that,
        the timers and moves must not wait any longer.
        """
        for _ in range(20 + 4 * len(self.layout.nodes)):
            before = self.version
            self.is_cut_off = False
            for slot in self.pending():
                if len(self.steps) >= max_steps:
                    return False
                self.attempt(key_serving(slot))
            if self.has_ended:
                return False
            if self.version == before:
                self.rest()
                return True
        return False

    def settle(self, max_steps: int) -> None:
        """End the run fairly, in rounds that serve what is pending and fire each timer once.

        `eventually_always` fails only in a final state or on a cycle of rounds, never by patience.
        """
        self.calm_down()
        seen: dict[Hashable, tuple[int, int]] = {}  # by state: its round, and the steps so far
        failing: list[list[Failure]] = []  # by round
        good_rounds = 0
        # A long run may meet a bound first. It has then settled if it has this many good rounds.
        enough = USUAL_ROUNDS
        while not self.has_ended and len(self.steps) < max_steps:
            is_resting = self.drain(max_steps)
            if any(map(self.attempt, self.due_moves())):
                good_rounds = 0
                seen.clear()
                continue
            if is_resting and not self.has_timers():
                return self.stop()
            if self.has_ended or (not is_resting and len(self.steps) >= max_steps):
                break
            failed = [flag for prop in self.lasting if (flag := prop.flag(self.state))]
            good_rounds = (
                good_rounds + 1 if is_resting and not failed and not self.needs_rest else 0
            )
            if good_rounds >= self.rounds and self.may_end():
                return self.close_settled()
            self.is_prolonged |= good_rounds >= USUAL_ROUNDS
            if failed and self.is_prolonged:  # a relapse, which may come again after as long
                enough = len(failing) + 1
            is_well = good_rounds > USUAL_ROUNDS and not any(failing[USUAL_ROUNDS:])
            if is_well and not self.awaits_response() and good_rounds % COMPARED_ROUNDS:
                failing.append(self.fire_timers(max_steps, is_resting))
                continue
            form = self.form()
            if form in seen and len(self.steps) < max_steps:
                first, position = seen[form]
                if self.last_cut_off >= position:  # the cycle passes over a step that is enabled
                    break
                if is_resting and not self.termination and self.are_timers_idle(position):
                    return self.stop()
                return self.close_cycle(position, failing[first:], is_resting)
            seen[form] = len(failing), len(self.steps)
            failing.append(failed + self.fire_timers(max_steps, is_resting))
        if good_rounds >= enough and not self.awaits_response():
            return self.close_settled()
        self.catch_up()
        self.is_complete &= self.has_ended
        self.is_out_of_steps = not self.has_ended and len(self.steps) >= max_steps
        return self.close()

    def fire_timers(self, max_steps: int, is_resting: bool) -> list[Failure]:
        """In a long run, also return what a timeout breaks, which the round may repair again."""
        watched = self.lasting if self.rounds > USUAL_ROUNDS else ()
        failed = []
        for name in self.timed:
            for timer in self.offered("timeout", name):
                if len(self.steps) < max_steps and self.attempt(("timeout", (name,), timer)):
                    failed += [flag for prop in watched if (flag := prop.flag(self.state, {name}))]
                    # Otherwise its messages could keep the next peer timer waiting in each round.
                    is_resting = is_resting and self.drain(max_steps)
        return failed

    def are_timers_idle(self, position: int) -> bool:
        """Return whether the cycle from `position` has only timeouts that change nothing."""
        cycle = [step for step in self.steps[position:] if step != REST]
        if any(step.action != "timeout" or step.choices for step in cycle):
            return False
        state = self.state.copy()
        length = len(self.steps)
        form = self.form()
        is_idle = all(self.take(step) and self.form() == form for step in cycle)
        if not self.has_ended:
            self.state = state
            del self.steps[length:]
        if is_idle:
            del self.steps[position:]
            self.watch(self.at_rest, None)
        return is_idle

    def close_cycle(self, position: int, failing: list[list[Failure]], is_resting: bool) -> None:
        """End in the cycle from `position`. `failing` has the failures of each of its rounds."""
        failures = {failure.property: failure for failed in failing for failure in failed}
        failures |= {failure.property: failure for failure in self.endless_failures(position)}
        # A channel that reorders may have passed over one of its messages in each round.
        is_fair = self.layout.policy.is_fifo or not any(map(is_channel, self.pending()))
        if failures and not self.has_ended and (is_fair or is_resting):
            self.failures += failures.values()
            self.loop = position
        elif failures:
            self.is_complete = False
        elif is_fair or is_resting:
            self.watch_cycle(position, self.take)
        self.judged.update(p for p in (*self.lasting, *self.leads_to) if p.name not in failures)
        self.close()
