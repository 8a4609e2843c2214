"""Test that a handler depends neither on finished events nor on the name of an event.

An *event* is a published message. The search erases a finished event and reuses its name, so that
the states stay finite. That is sound only if no handler can tell the difference.

The test repeats a handler call with opaque events. It also adds one opaque event to each record, in
place of the erased events. The handler must react as before.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Hashable, Mapping, Sequence
from functools import partial
from itertools import permutations
from typing import Any

from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.values.identity import SET, identity
from roamcheck.spec.copying import replace
from roamcheck.spec.state import Broker, Publisher, Subscriber

from .calls import LocalCall, PremiseWarning, React, Reaction
from .form import event_records, record_fields, without_events
from .lookups import listed, values_at_hand
from .names import Renaming
from .numbers import declarations
from .opaque import Misuse, Usage
from .opaque_events import EVENT_NAME, EventName, recast, watching_class

# How many finished events `has_witness` adds to the records in each of its attempts.
WITNESS_COUNTS = (1, 2, 3, 4, 8, 64)


class EventTest:
    """Repeats a handler call with opaque events, and expects the same reaction as before.

    Each of the node's records, such as `received`, gets one extra event that stands for all erased
    events. An opaque event hashes like an unused name. So if the user's code keeps a cache, it
    never finds the real event's entry.
    """

    def __init__(
        self,
        layout: ScenarioLayout,
        react: React,
        aliases: Mapping[str, str],
        finished: Sequence[str],
        text_of: Callable[[LocalCall], str],
    ) -> None:
        self.layout = layout
        self.react = react
        self.text_of = text_of
        self.usage = Usage()
        self.events = [*aliases]
        opaque: dict[str, Any] = {e: EventName(self.usage, e) for e in layout.rules.matching}
        self.hidden = Renaming({e: opaque[alias] for e, alias in aliases.items()})
        self.finished: Any = opaque[finished[0]] if finished else None
        self.alias = Renaming(aliases)
        self.past = tuple(finished)
        self.watching: dict[type, type] = {}  # by the class of a node

    def __call__(self, call: LocalCall, expected: Reaction) -> str | None:
        own = call.own
        has_events = any(map(self.text_of(call).__contains__, self.events))
        if not has_events and not event_records(own):
            return None
        problem = self.problem(
            run=partial(self.opaque_reaction, call),
            expected=lambda: Reaction(self.hidden(expected.own), self.hidden(expected.sends)),
            inputs=(own, call.arguments),
        )
        if problem is not None:
            return problem if self.has_witness(call, expected) else PremiseWarning(problem)
        if isinstance(own, Publisher) and not own.attached and expected.own is not None:
            for b in self.layout.broker:
                if self.react(call._replace(own=replace(own, broker=b))) != expected:
                    return "depends on its former broker"
        return None

    def has_witness(self, call: LocalCall, expected: Reaction) -> bool:
        """Return whether the reaction changes if events are renamed, or finished events are added.

        This uses real strings, not opaque events, so True means that a concrete example exists.
        """
        own, event, arguments = call
        alias = self.alias
        if self.react(LocalCall(alias(own), event, alias(arguments))) != (*map(alias, expected),):
            return True
        if not event_records(own) or expected.own is None:
            return False
        for count in WITNESS_COUNTS:
            past = self.past[:count]
            after, sends = self.react(
                LocalCall(replace(own, **with_past(own, past)), event, arguments)
            )
            if (without_events(after, past), sends) != expected:
                return True
        return False

    def problem(
        self, run: Callable[[], object], expected: Callable[[], object], inputs: object
    ) -> str | None:
        """Return a message if a handler or property depends on events' names or on finished events,
        else None.

        `run` calls that handler or property with opaque events.
        """
        usage = self.usage
        usage.reset()
        try:
            result = run()
            if result == expected() and usage.misuse is None:
                if not self.layout.is_variant:
                    return None
                # The only sign of a lookup such as `e in {"e8"}` is that the event gets hashed. A
                # set among the inputs may hide that sign, since its events were hashed earlier.
                may_look_up = usage.has_hashed or SET in identity(inputs)
                return self.order_problem(run, result) or (
                    self.made_up_name(run) if may_look_up else None
                )
        except Misuse, ModelError:  # the call with plain events raised neither
            pass
        return usage.misuse or "depends on the name of an event, or on finished events"

    def order_problem(self, run: Callable[[], object], result: object) -> str | None:
        """Return a problem if `run` gives another result when the events' names sort differently.

        The order within tuples is ignored, since states store sets as sorted tuples.
        """
        usage = self.usage
        _, *other_orders = permutations(sorted(usage.ordered))
        try:
            for usage.order in other_orders:
                if unordered(run()) != unordered(result) or usage.misuse:
                    return "depends on the order of the names of events"
        finally:
            usage.order = ()
        return None

    def made_up_name(self, run: Callable[[], object]) -> str | None:
        keys = {*map(id, self.layout.rules.matching)}
        texts = (v for v in values_at_hand(run) if isinstance(v, str) and id(v) not in keys)
        name = min((name for text in texts for name in listed(EVENT_NAME, text)), default=None)
        return None if name is None else f"may look for the name {name!r} among events"

    def opaque_reaction(self, call: LocalCall) -> Reaction:
        own = self.hidden(call.own)
        arguments = self.hidden(call.arguments)
        if not event_records(own):
            return self.react(LocalCall(own, call.event, arguments))
        kind = type(own)
        if self.layout.is_variant and kind not in self.watching:
            self.watching[kind] = watching_class(kind, record_fields(kind), self.finished)
        own = recast(own, self.watching.get(kind, kind), with_past(own, [self.finished]))
        after, sends = self.react(LocalCall(own, call.event, arguments))
        if isinstance(after, Broker | Subscriber | Publisher):
            after = without_events(recast(after, kind, {}), [self.finished])
        return Reaction(after, sends)


def with_past(node: Any, past: Sequence[str]) -> dict[str, Any]:
    return {name: type(old)((*past, *old)) for name, old in event_records(node).items()}


def unordered(value: Any) -> Hashable:
    """Return a key that is equal for values that differ only in the order within their tuples."""
    kind: Any = type(value)
    if kind is tuple:
        return frozenset(Counter(map(unordered, value)).items())
    if names := declarations(kind):
        return kind, *(unordered(getattr(value, name)) for name in names)
    return value  # type: ignore[no-any-return]
