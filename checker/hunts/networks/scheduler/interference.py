"""Decide which messages of a random run are lost or duplicated when they are due for delivery.

Channels are empty most of the time, so a fault often finds no message when it is drawn. It may wait
for a message in three ways:

* `by_channel`: the fault strikes the next message on one channel.
* `random_faults`: each message is struck with the chance `random_rate`, even the first on a link
  that does not exist yet.
* `targeted`: the fault waits for a kind of message that has been rare. Most messages are beacons,
  which are sent again anyway. Otherwise a single loss would seldom hit a request that is sent only
  once.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from random import Random

# The chance that a targeted fault strikes a new kind of message. At 1, it would always hit a
# request and never the reply.
TARGET_CHANCE = 0.5
# A run has random faults with this chance times `walk_share`, the fraction of its pauses that take
# random steps. The chance is reduced since they soon use up a small budget of faults.
RANDOM_SHARE = 0.6
RANDOM_RATES = (0.02, 0.2, 0.5)  # low rates reach late messages; high rates cluster faults
TARGETING_SHARE = 0.5  # the fraction of the runs without random faults that target messages
# In a run that targets rare messages, the fraction of faults that do so. The rest can hit beacons,
# whose loss matters too.
TARGETED_FAULTS = 0.7


class Interference:
    def __init__(self, rng: Random) -> None:
        self.rng = rng
        # Each channel's waiting faults, as a stack.
        self.by_channel: dict[tuple[str, ...], list[str]] = {}
        self.random_faults: Sequence[str] = ()  # the kinds that may strike any message
        self.random_rate = 0.0
        self.targeted: list[str] = []
        self.kinds: Counter[str] | None = None  # message counts by kind, if rare ones are targeted

    def draw_style(self, faults: Sequence[str], walk_share: float) -> None:
        """Decide whether a run makes these faults at random, targets rare messages, or neither."""
        if self.rng.random() < walk_share * RANDOM_SHARE:
            self.random_faults = faults
            self.random_rate = self.rng.choice(RANDOM_RATES)
        elif self.rng.random() < TARGETING_SHARE:
            self.kinds = Counter()

    def maybe_target_rare(self, fault: str) -> bool:
        is_set = self.kinds is not None and self.rng.random() < TARGETED_FAULTS
        if is_set:
            self.targeted.append(fault)
        return is_set

    def add_to_channel(self, channel: tuple[str, ...], fault: str, count: int = 1) -> None:
        self.by_channel.setdefault(channel, []).extend([fault] * count)

    def stop_faults(self) -> None:
        """Stop the random faults: with an unlimited budget they would never let the run settle."""
        self.random_faults = ()
        if not self.targeted:
            self.kinds = None

    def is_active(self) -> bool:
        return bool(self.by_channel or self.random_faults) or self.kinds is not None

    def strike(
        self, channel: tuple[str, ...], kind: Callable[[], str], attempt: Callable[[str], bool]
    ) -> bool:
        """Perhaps `attempt` a fault on a message of this `kind`, and return whether it happened."""
        if faults := self.by_channel.get(channel):
            return attempt(faults.pop())
        if self.kinds is not None and self.is_target(self.kinds, kind()):
            is_taken = attempt(self.targeted[-1])
            if is_taken:  # otherwise the fault waits on, since this channel may just be reliable
                self.targeted.pop()
            return is_taken
        if self.random_faults and self.rng.random() < self.random_rate:
            return attempt(self.rng.choice(self.random_faults))
        return False

    def is_target(self, kinds: Counter[str], kind: str) -> bool:
        kinds[kind] += 1
        if not self.targeted:
            return False
        rarity = 1 - (kinds[kind] - 1) / max(kinds.values())
        # Cubing keeps the chance low even for the second most frequent kind of message.
        return self.rng.random() < TARGET_CHANCE * rarity**3
