"""Assign a loss rate to each channel, and pair each delivery of a message with its loss.

The model has one step that delivers a message, and another that loses it. To compute probabilities,
the two are treated as the outcomes of one probabilistic transition.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from numbers import Real

from roamcheck.model.compiler.budget import key_label
from roamcheck.model.compiler.layout import Channel
from roamcheck.model.interface import Model
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .rates import Key, Loss, rates_by_label

UNPAIRED = -1
# The action that loses a message, by the action that delivers it.
LOSING = {"deliver": "lose", "deliver again later": "lose duplicate"}


def validate_loss(loss: object) -> None:
    """Raise UsageError unless `loss` is a rate, or a mapping from nodes and channels to rates."""
    for key in loss if isinstance(loss, Mapping) else ():
        match key:
            case str() | tuple((str(), str())):
                pass
            case _:
                raise UsageError(f"loss: a key is a node or a pair (sender, receiver), got {key!r}")
    for rate in loss.values() if isinstance(loss, Mapping) else [loss]:
        if isinstance(rate, bool) or not isinstance(rate, Real) or not 0 <= float(rate) <= 1:
            raise UsageError(f"loss: expected a rate from 0 to 1, got {rate!r}")


def keys_of(losses: Sequence[Loss]) -> list[Key]:
    return [*dict.fromkeys(key for loss in losses if isinstance(loss, Mapping) for key in loss)]


def rate_on(channel: Channel, loss: Loss) -> float:
    """Return the loss rate given for a channel, or else the higher rate of its two nodes."""
    if not isinstance(loss, Mapping):
        return float(loss)
    return float(loss.get(channel, max(loss.get(node, 0) for node in channel)))


class LossPairs:
    """Pairs the steps that deliver a message with the steps that lose the same message.

    Paired steps have the same `pair_id`, which identifies a channel and a position in it. Channels
    share a `rate_index` if their loss rates are equal in every item of `losses`.
    """

    def __init__(self, model: Model, losses: Sequence[Loss]) -> None:
        self.losses = losses
        losing = {*LOSING.values()}
        pair_ids: dict[tuple[str, Channel, str | None], int] = {}
        indices: dict[tuple[float, ...], int] = {(0.0,) * len(losses): 0}  # index 0 never loses
        # These are indexed by step.
        self.is_loss = [step.action in losing and not step.kind.is_fair for step in model.steps]
        self.pair_id = [UNPAIRED] * len(model.steps)
        self.rate_index = [0] * len(model.steps)
        for index, step in enumerate(model.steps):
            arguments = dict(step.arguments)
            action = LOSING.get(step.action, step.action)
            # A user's move may also be named "lose", but has no "from" and "to" arguments.
            if action not in losing or not {"from", "to"} <= arguments.keys():
                self.is_loss[index] = False
                continue
            channel = arguments["from"], arguments["to"]
            rates = tuple(rate_on(channel, loss) for loss in losses)
            if any(rates):
                self.rate_index[index] = indices.setdefault(rates, len(indices))
                key = action, channel, arguments.get("which")
                self.pair_id[index] = pair_ids.setdefault(key, len(pair_ids))
        self.channels = [channel for _, channel, _ in pair_ids]  # by pair
        delivering: dict[int, set[int]] = {pair_id: set() for pair_id in self.pair_id}
        for index, pair_id in enumerate(self.pair_id):
            if pair_id != UNPAIRED and not self.is_loss[index]:
                delivering[pair_id].add(index)
        # By step, the delivering steps that share its pair.
        self.deliveries = [delivering[pair_id] for pair_id in self.pair_id]
        self.rates = [*zip(*indices, strict=True)]  # for each of `losses`, its rates by index

    def idle_rates(self, lossy: Iterable[int]) -> Iterator[CodedWarning]:
        """Yield a warning for each loss rate that affects none of the steps in `lossy`."""
        channels = {self.channels[self.pair_id[step]] for step in lossy}
        if not channels:
            if any(any(rates_by_label(loss).values()) for loss in self.losses):
                yield CodedWarning(Code.UNUSED_SETTING, "no message could be lost", "loss")
            return
        covered = channels.union(*channels)
        for key in keys_of(self.losses):
            has_rate = any(isinstance(loss, Mapping) and loss.get(key) for loss in self.losses)
            if has_rate and key not in covered:
                label = key_label("losses", key)
                yield CodedWarning(
                    Code.UNUSED_SETTING, f"no message of {label} could be lost", label
                )
