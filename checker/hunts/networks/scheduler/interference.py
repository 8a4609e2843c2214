"""Decide which messages of a random run are lost or duplicated when they are due for delivery.

Channels are empty most of the time, so a fault often finds no message when it is drawn. It may wait
for a message in three ways:

* An *armed* channel applies the fault to its next message.
* *Noise* may strike any message, even the first on a link that does not exist yet.
* A *trap* waits for a kind of message that has been rare. Most messages are beacons, which are sent
  again anyway. Without traps, a single loss would seldom hit a request that is sent only once.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from random import Random

# The chance that a trap strikes a new kind of message. At 1, it would always hit a request and
# never the reply.
TRAP_CHANCE = 0.5
# A run has noise with this chance times `walk_share`, the fraction of its pauses that take random
# steps. The chance is reduced since noise soon uses up a small budget of faults.
NOISY_SHARE = 0.6
NOISE_RATES = (0.02, 0.2, 0.5)  # low rates reach late messages; high rates cluster faults
TRAPPING_SHARE = 0.5  # the fraction of the runs without noise that set traps
# In a run with traps, the fraction of faults that are traps. The rest can hit beacons, whose loss
# matters too.
TRAPPED_FAULTS = 0.7


class Interference:
    def __init__(self, rng: Random) -> None:
        self.rng = rng
        # Each channel's waiting faults, as a stack.
        self.armed: dict[tuple[str, ...], list[str]] = {}
        self.noise: Sequence[str] = ()  # the kinds of fault that noise causes
        self.noise_rate = 0.0
        self.traps: list[str] = []
        self.kinds: Counter[str] | None = None  # message counts by kind, if the run sets traps

    def draw_style(self, faults: Sequence[str], walk_share: float) -> None:
        """Decide whether a run with these faults has noise, traps or neither."""
        if self.rng.random() < walk_share * NOISY_SHARE:
            self.noise = faults
            self.noise_rate = self.rng.choice(NOISE_RATES)
        elif self.rng.random() < TRAPPING_SHARE:
            self.kinds = Counter()

    def maybe_trap(self, fault: str) -> bool:
        is_set = self.kinds is not None and self.rng.random() < TRAPPED_FAULTS
        if is_set:
            self.traps.append(fault)
        return is_set

    def arm(self, channel: tuple[str, ...], fault: str, count: int = 1) -> None:
        self.armed.setdefault(channel, []).extend([fault] * count)

    def stop_faults(self) -> None:
        """Stop the noise, since with an unlimited budget it would never let the run settle."""
        self.noise = ()
        if not self.traps:
            self.kinds = None

    def is_active(self) -> bool:
        return bool(self.armed or self.noise) or self.kinds is not None

    def strike(
        self, channel: tuple[str, ...], kind: Callable[[], str], attempt: Callable[[str], bool]
    ) -> bool:
        """Perhaps `attempt` a fault on a message of this `kind`, and return whether it happened."""
        if faults := self.armed.get(channel):
            return attempt(faults.pop())
        if self.kinds is not None and self.is_trapped(self.kinds, kind()):
            is_taken = attempt(self.traps[-1])
            if is_taken:  # a failed trap stays set, since this channel may just be reliable
                self.traps.pop()
            return is_taken
        if self.noise and self.rng.random() < self.noise_rate:
            return attempt(self.rng.choice(self.noise))
        return False

    def is_trapped(self, kinds: Counter[str], kind: str) -> bool:
        kinds[kind] += 1
        if not self.traps:
            return False
        rarity = 1 - (kinds[kind] - 1) / max(kinds.values())
        # Cubing keeps the chance low even for the second most frequent kind of message.
        return self.rng.random() < TRAP_CHANCE * rarity**3
