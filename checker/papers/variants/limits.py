"""Find the size limits in a user's variant of a protocol, and measure how near a run comes.

A code limit is a constant that bounds something, such as the 8 in `len(queue) < 8`. A run that
stays far below a limit has not tested what happens there.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import fields

from roamcheck.nodes.limits.gauge import Gauge
from roamcheck.nodes.limits.reading import Limit, read_limits
from roamcheck.spec.protocols import Protocol
from roamcheck.spec.state import Broker, Subscriber

from .variant import Variant


def limits_of_variant(variant: Variant) -> tuple[Limit, ...]:
    """Return the code limits in the variant's classes and functions.

    `Broker` is analysed too, so that a limit on `len(i.queue(s))` is traced to its field `queues`.
    """
    with variant.imports():
        return read_limits([*variant.extension.classes, Broker, *variant.replacements.values()])


class ChangeGauge(Gauge):
    """Records which limits the nodes of a run have come near.

    It measures a node only if a step has changed a field that has a limit. Few steps do, and
    measuring a node takes longer than a step.
    """

    def __init__(self, limits: Iterable[Limit], protocol: Protocol) -> None:
        super().__init__(limits)
        self.bounded = {name for limit in self.limits for name in limit.attributes}
        classes = filter(None, (protocol.broker, protocol.subscriber, Subscriber))
        names = {each.name for kind in classes for each in fields(kind)}
        self.bounds_only_fields = self.bounded <= names  # no limit is on a nested attribute

    def observe_change(self, node: object, old: object) -> None:
        changes = (getattr(node, n, None) is not getattr(old, n, None) for n in self.bounded)
        if node is not old and (not self.bounds_only_fields or any(changes)):
            self.observe(node)
