"""Decide which messages a measurement loses: at a rate, by link or kind, alone or in bursts."""

from __future__ import annotations

from collections.abc import Sequence
from hashlib import blake2b
from itertools import product
from typing import NamedTuple

from roamcheck.model.compiler.budget import key_label

ROLES = {"b": "broker", "s": "subscriber"}  # keys of `--loss`, by the first letter of a node
COIN_BYTES = 6  # the bytes of hash that decide one loss; a float holds 48 bits exactly
type Key = str | tuple[str, str]  # a node, a role or a kind of message; or a sender and a receiver


class LossModel(NamedTuple):
    """How a run loses messages: at `rate` everywhere, or at the rates of `keyed`.

    With `burst`, each direction of a link is a Gilbert channel, which loses all messages in its bad
    state and none in its good one. It changes state with each transmission, and not with time.
    """

    rate: float  # with keys, that of the first; it is the axis of a plot
    keyed: tuple[tuple[Key, float], ...] = ()
    burst: float | None = None  # the mean number of consecutive losses

    def highest_rate(self) -> float:
        return max([self.rate, *dict(self.keyed).values()])

    def rate_of(self, u: str, v: str, kinds: tuple[str, ...]) -> tuple[float, Sequence[Key]]:
        """Return the rate of a message from u to v, and the keys that decide it.

        A key for this direction decides, or else those with the highest rate that applies.
        """
        if not self.keyed:
            return self.rate, ()
        rates = dict(self.keyed)
        v = v.partition("-")[0]  # a model's direct message to b2 goes to the relay "b2-line"
        senders, receivers = (u, ROLES[u[0]]), (v, ROLES[v[0]])
        for pair in product(senders, receivers):
            if pair in rates:
                return rates[pair], [pair]
        keys = rates.keys() & {*senders, *receivers, *kinds}
        rate = max((rates[key] for key in keys), default=0)
        return rate, [key for key in keys if rates[key] == rate]

    def chance(self, rate: float, after_loss: bool | None) -> float:
        """Return the chance of a loss, given the fate of the link's last message, if it had one."""
        if self.burst is None or after_loss is None:
            return rate
        return 1 - 1 / self.burst if after_loss else rate / (1 - rate) / self.burst

    def shape(self) -> str:
        """Return all but `rate` in words, which tell one curve from another."""
        words = [f"{key_label('losses', key)}={100 * rate:g}%" for key, rate in self.keyed]
        words[:1] = (f"loss of {first.rpartition('=')[0]}" for first in words[:1])
        return ", ".join([*words, *([f"bursts of {self.burst:g}"] if self.burst else [])])


class Tosses:
    """The losses of one run."""

    def __init__(self, loss: LossModel, seed: int) -> None:
        self.loss, self.seed = loss, seed
        self.attempts: dict[str, int] = {}
        self.was_lost: dict[tuple[str, str, float], bool] = {}  # by direction and rate
        # The messages whose rate each key has decided, and those of them that were lost.
        self.sent_by_key = {key: 0 for key, _ in loss.keyed}
        self.lost_by_key = {**self.sent_by_key}

    def is_lost(self, position: int, u: str, v: str, subject: str, *kinds: str) -> bool:
        """Return whether the next message from u to v is lost.

        The answer is a hash of the seed, the `position` in the script, the link, the `subject` (an
        event or a kind of message) and the number of the attempt. With one stream of random numbers
        instead, a single extra message would change all later losses. Bursts change only the bar
        that this hash must pass, so two protocols soon agree again after an extra message.
        """
        key = f"{self.seed} {position} {u} {v} {subject}"
        attempt = self.attempts[key] = self.attempts.get(key, 0) + 1
        coin = blake2b(f"{key} {attempt}".encode(), digest_size=COIN_BYTES)
        rate, deciding = self.loss.rate_of(u, v, kinds)
        chance = self.loss.chance(rate, self.was_lost.get((u, v, rate)))
        is_lost = int.from_bytes(coin.digest()) < chance * (1 << 8 * COIN_BYTES)
        self.was_lost[u, v, rate] = is_lost
        for each in deciding:
            self.sent_by_key[each] += 1
            self.lost_by_key[each] += is_lost
        return is_lost

    def columns(self) -> dict[str, dict[str, int]]:
        """Return the counts by key, as a row's columns. Without any loss, nothing was tossed."""
        if not (self.loss.keyed and self.loss.highest_rate()):
            return {}
        counts = {"sent_by_key": self.sent_by_key, "lost_by_key": self.lost_by_key}
        return {
            name: {key_label("losses", key): count for key, count in by_key.items()}
            for name, by_key in counts.items()
        }
