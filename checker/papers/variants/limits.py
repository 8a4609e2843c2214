"""The limits in a variant's own code."""

from __future__ import annotations

from roamcheck.nodes.limits.reading import Limit, read_limits
from roamcheck.spec.state import Broker

from .variant import Variant


def limits_of_variant(variant: Variant) -> tuple[Limit, ...]:
    """`Broker` is a root too, so that `len(i.queue(s))` is held against its field `queues`."""
    with variant.imports():
        return read_limits([*variant.extension.classes, Broker, *variant.replacements.values()])
