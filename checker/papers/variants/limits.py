"""The limits in a variant's own code."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import fields

from roamcheck.nodes.limits.gauge import Gauge
from roamcheck.nodes.limits.reading import Limit, read_limits
from roamcheck.spec.protocols import Protocol
from roamcheck.spec.state import Broker, Subscriber

from .variant import Variant


def limits_of_variant(variant: Variant) -> tuple[Limit, ...]:
    """`Broker` is a root too, so that `len(i.queue(s))` is held against its field `queues`."""
    with variant.imports():
        return read_limits([*variant.extension.classes, Broker, *variant.replacements.values()])


class ChangeGauge(Gauge):
    """Measures a node only if a step has changed what is bounded, which few steps do.

    To measure a node takes longer than its step.
    """

    def __init__(self, limits: Iterable[Limit], protocol: Protocol) -> None:
        super().__init__(limits)
        self.bounded = {name for limit in self.limits for name in limit.attributes}
        classes = filter(None, (protocol.broker, protocol.subscriber, Subscriber))
        names = {each.name for kind in classes for each in fields(kind)}
        self.bounds_only_fields = self.bounded <= names  # and nothing within their rows

    def observe_change(self, node: object, old: object) -> None:
        changes = (getattr(node, n, None) is not getattr(old, n, None) for n in self.bounded)
        if node is not old and (not self.bounds_only_fields or any(changes)):
            self.observe(node)
