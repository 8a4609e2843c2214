"""Take a variant's `measures` in one run of `sweep --loss`.

A measure of messages is summed over all transmissions. Any other is evaluated in every state, like
an invariant, which gives its peak. Its mean is over its nodes and over the time of the script,
since the time to come to rest afterwards differs between protocols.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import cache, cached_property
from math import ceil, fsum, inf
from typing import Any

from roamcheck.checker.papers.families.monitor import MAX_BATCH, Monitor
from roamcheck.checker.papers.variants.extension import declare_measure, node_classes
from roamcheck.checker.papers.variants.variant import Variant
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.model.papers.own_properties import Subject, arguments_of, choices
from roamcheck.nodes.errors import ModelError, UsageError
from roamcheck.spec.own import NOW, OWN, OwnProperty
from roamcheck.spec.protocols import Protocol

# A measure that asks for `now` may change while the state does not. So it is sampled that often
# per second, but at most MAX_SAMPLES times in one state, which may last for hours.
SAMPLES_PER_SECOND = 100
MAX_SAMPLES = 16


@dataclass
class Meter:
    """The totals of one measure in one run."""

    own: OwnProperty
    evaluate: Callable[..., list[float]]  # guarded; it takes any number of tuples of arguments
    is_borrowed: bool  # from a variant, for a bundled protocol
    applies: bool = True
    is_boolean: bool = True  # whether every result so far was True or False
    weight: float = 0
    total: float = 0
    peak: float = -inf

    def results(self, calls: Sequence[tuple[Any, ...]]) -> list[float]:
        if not (calls and self.applies):
            return [0] * len(calls)
        try:
            results = self.evaluate(*calls)
        except ModelError:
            if not self.is_borrowed:
                raise
            self.applies = False  # it may read a field that only the variant has
            return [0] * len(calls)
        self.is_boolean &= all(type(each) is bool for each in results)
        self.peak = max(self.peak, *results)
        return results


@dataclass
class MessageMeter(Meter):
    pending: list[tuple[Any, ...]] = field(default_factory=list)  # guards are cheaper in a batch

    def count(self, sender: str, receiver: str, message: Any, now: float) -> None:
        given = {"sender": sender, "receiver": receiver, "message": message, "now": now}
        arguments = []
        for role, *classes in self.own.parameters:
            if classes and type(message).__name__ not in classes:
                return
            arguments.append(given[role])
        self.pending.append(tuple(arguments))
        if len(self.pending) >= MAX_BATCH:
            self.flush()

    def flush(self) -> None:
        self.total += fsum(self.results(self.pending))
        self.pending.clear()

    def columns(self) -> Iterator[tuple[str, float, float]]:
        """Yield each column's heading, weight and sum."""
        self.flush()
        if self.applies:
            yield f"{self.own.name} per run", 1, self.total


@dataclass
class StateMeter(Meter):
    states: dict[str, Any] = field(default_factory=dict)  # of the nodes, when last observed
    # In the present state, by the nodes or links that the measure is called with.
    calls: dict[tuple[Subject, ...], tuple[Any, ...]] = field(default_factory=dict)
    values: dict[tuple[Subject, ...], float] = field(default_factory=dict)

    @cached_property
    def of_subjects(self) -> OwnProperty:
        """The measure with only its parameters for nodes, links and the network."""
        return replace(self.own, parameters=tuple(p for p in self.own.parameters if p != NOW))

    def observe(self, monitor: Monitor, now: float) -> None:
        """Evaluate the measure wherever the state has changed. `monitor` reads the state."""
        own = self.of_subjects
        nodes = monitor.brokers, monitor.subscribers, monitor.publishers
        states = {name: monitor.value(name) for names in nodes for name in names}
        changed: set[Subject] | None = None
        if ("net",) in own.parameters or ("link",) in own.parameters:
            self.calls, self.values = {}, {}  # messages have moved, and links come and go
        else:
            changed = {name for name, state in states.items() if state is not self.states.get(name)}
        self.states = states
        links = ((b, z) for b in monitor.brokers for z in states[b].neighbours)
        net = cache(monitor.net)
        calls = {}
        for chosen in choices(own, *nodes, links, changed):
            if arguments := arguments_of(monitor.checks.layout, chosen, monitor.value, net):
                calls[chosen] = arguments
        self.calls |= calls
        self.values.update(zip(calls, self.results_at([*calls.values()], now), strict=True))

    def results_at(self, calls: Sequence[tuple[Any, ...]], now: float) -> list[float]:
        if NOW not in self.own.parameters:
            return self.results(calls)
        place = self.own.parameters.index(NOW)
        return self.results([(*each[:place], now, *each[place:]) for each in calls])

    def hold(self, start: int, ticks: int, unit: float) -> None:
        """Count the present state for so many ticks from `start`. A tick is `unit` seconds."""
        self.weight += ticks * len(self.values)
        if NOW not in self.own.parameters:
            self.total += ticks * fsum(self.values.values())
            return
        samples = min(MAX_SAMPLES, ticks, ceil(ticks * unit * SAMPLES_PER_SECOND))
        for sample in range(samples):
            middle = start + ticks * (2 * sample + 1) // (2 * samples)
            results = self.results_at([*self.calls.values()], middle * unit)
            self.total += ticks / samples * fsum(results)

    def columns(self) -> Iterator[tuple[str, float, float]]:
        """Yield each column's heading, weight and sum."""
        if not self.applies:
            return
        has_peak = self.peak > -inf
        yield f"mean {self.own.name}", self.weight, self.total
        yield f"peak {self.own.name}", has_peak, self.peak if has_peak else 0
        if self.is_boolean:
            yield f"{self.own.name} (%)", self.weight, min(100 * self.total, 100 * self.weight)


def new_meter(own: OwnProperty, layout: ScenarioLayout, is_borrowed: bool) -> Meter:
    """Return a meter for one run. `layout` is of the variant that declares the measure."""
    kind = MessageMeter if own.is_of_messages else StateMeter
    evaluate: Callable[..., list[Any]] = layout.acts.properties[own.name]
    return kind(own, evaluate, is_borrowed)


def measures_for(bundled: Protocol, variant: Variant) -> Iterator[OwnProperty]:
    """Yield the variant's measures whose annotations admit the nodes of a bundled protocol."""
    classes = node_classes(bundled.broker, bundled.subscriber)
    for own in variant.extension.measures:
        if own.is_of_messages:
            yield own
        else:
            with suppress(UsageError):
                yield declare_measure(variant.replacements[OWN, own.function], classes, ())
