"""Keep the traces of scenarios that earlier releases wrote replayable.

A *legacy* trace, as from release e5db5db, lacks the key `world` in its header. Two other
differences need translating:

* `notice = apart` says that each end of a link notices a failure separately. It used to apply only
  between brokers, so it is read as `BROKERS_APART`.
* The protocol mft-pubsub-r now stores the sequence number with which a subscriber arrived, in
  brokers and in TURN messages. Legacy traces lack these numbers, so comparisons ignore them.

A replay may still diverge because a bug in the model was fixed later. `find_correction` names the
fix. One fix, `REPEATED_UNS`, also affects other traces up to release 0.4. Two more affect traces up
to release 0.13, and `find_filter_correction` names them.
"""

from __future__ import annotations

from collections.abc import Container
from dataclasses import dataclass, fields, is_dataclass, replace
from typing import Any

from roamcheck.checker.counterexamples.traces.trace import TraceStep
from roamcheck.model.interface import State, Step
from roamcheck.model.papers.encoding import to_data
from roamcheck.model.papers.scenario import Assumptions
from roamcheck.model.papers.scenario.data import BROKERS_APART
from roamcheck.model.support.format_versions import parse_release, version_of
from roamcheck.spec.messages import Filters, Message, Sub, Turn, Uns, unwrapped
from roamcheck.spec.readings import REPAIRED
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.state import Broker, Subscriber, as_overwritten

OVERWRITTEN = "a variant can no longer change what a subscriber wants or is owed"
VOLATILE_CRASH = (
    "a volatile crash now also discards the undelivered messages that were due to return to the"
    " crashed broker"
)
NEWER_TURN = (
    "in mft-pubsub-r, a subscriber's home broker now accepts a TURN that reports a later"
    " attachment, instead of sending it back"
)
REPEATED_UNS = (
    "in mft-pubsub-r, a subscriber that has dropped all its filters now answers an empty FILTERS"
    " with UNS"
)
LISTED_FILTERS = (
    "in mft-pubsub-r, SUB and UNS now list the subscriber's other filters, and its broker adds"
    " those that it lacks"
)
FILTERS_VERSION = (
    "in mft-pubsub-r, FILTERS now states its version, and a subscriber repeats a SUB if that"
    " version is older than its last change of filters"
)


@dataclass(frozen=True)
class Writer:
    """The release that wrote a trace, and what its files have in place of today's values."""

    release: str
    is_legacy: bool = False
    # From version 4 on, a variant may add properties, and its writes to the subscriber fields that
    # properties read are stored apart. Up to release 0.5, it overwrote those fields.
    has_open_variants: bool = True

    @classmethod
    def of(cls, marker: str, release: str, assumptions: Container[str]) -> Writer:
        """Return the writer of a header with this format, version and names of assumptions."""
        return cls(release, "world" not in assumptions, version_of(marker) >= 4)

    @property
    def predates_filter_lists(self) -> bool:
        """Whether the release had no `others` in SUB and UNS, and no `t` in FILTERS."""
        return parse_release(self.release) <= (0, 13)

    def upgrade_assumptions(self, assume: Assumptions) -> Assumptions:
        is_apart = self.is_legacy and assume.notice == "apart"
        return replace(assume, notice=BROKERS_APART) if is_apart else assume

    def current_message(self, data: Any) -> Any:
        """Return a step's JSON message in today's form."""
        return upgrade_message(data) if self.is_legacy else data

    def recorded_state(self, state: State, has_variant: bool) -> Any:
        """Return a state as this release represented it, and so hashed it."""
        values: Any = state
        if has_variant and not self.has_open_variants:
            values = tuple(as_overwritten(v) if is_overwritten(v) else v for v in values)
        return legacy_value(values) if self.is_legacy else values

    def comparable_data(self, consumed: Any, recorded: Any) -> tuple[Any, Any]:
        """Return a replay's message and the recorded one as JSON, with only this release's keys."""
        if self.is_legacy:
            consumed, recorded = legacy_value(consumed), legacy_value(recorded)
        consumed, recorded = to_data(consumed), to_data(recorded)
        if self.predates_filter_lists:
            consumed = without_added_keys(consumed, recorded)
        return consumed, recorded

    def correction(self, protocol: str, assume: Assumptions, step: TraceStep) -> str | None:
        """Describe the later fix that may make the replay diverge at `step`, if any."""
        if not self.has_open_variants and any(map(is_overwritten, (*step.before, *step.after))):
            return OVERWRITTEN
        is_old_repair = protocol == REPAIRED and parse_release(self.release) <= (0, 4)
        if is_old_repair and may_repeat_uns(step.before, step.after):
            return REPEATED_UNS
        if self.predates_filter_lists:
            correction = find_filter_correction(step.before, step.after, step.message)
            if correction is not None:
                return correction
        return find_correction(assume, step.step, step.message) if self.is_legacy else None


def optional_keys(marker: object) -> tuple[str, ...]:
    """Return the optional keys of a header in this format."""
    return ("variant", "start") if version_of(marker) >= 5 else ("variant",)


def is_overwritten(value: object) -> bool:
    return isinstance(value, Subscriber) and bool(value.overwritten)


def upgrade_message(data: Any) -> Any:
    """Convert a JSON message of a legacy trace to the current form. Its route-reversal messages
    (TURN) lack each subscriber's sequence number at arrival, so 1 is filled in.
    """
    if not isinstance(data, dict):
        return data
    upgraded = dict(data)
    if "message" in data:  # a frame
        upgraded["message"] = upgrade_message(data["message"])
    if data.get("kind") == "TURN" and isinstance(data.get("subscribers"), list):
        upgraded["turned"] = [{"subscriber": name, "t": 1} for name in upgraded.pop("subscribers")]
    return upgraded


def legacy_value(value: Any) -> Any:
    """Return a state or message in the form that a legacy trace stores, for comparison.

    That form lacks the subscribers' sequence numbers at arrival.
    """
    # A legacy route reversal (TURN) lists bare names instead of (subscriber, number) pairs.
    if isinstance(value, Turn):
        names: Any = tuple(entry.subscriber for entry in value.turned)
        return Turn(names)
    if isinstance(value, ArrowBroker):
        # `came` holds the numbers that the broker stores.
        value = replace(value, came=())
    if is_dataclass(value) and not isinstance(value, type):
        parts = {f.name: legacy_value(getattr(value, f.name)) for f in fields(value) if f.init}
        return replace(value, **parts)
    if isinstance(value, tuple):
        # `_make` preserves the type of a named tuple.
        return getattr(value, "_make", tuple)(map(legacy_value, value))
    return value


def find_correction(assume: Assumptions, step: Step, message: Message | None) -> str | None:
    """Describe the later model fix that may make a legacy trace diverge at `step`, if any.

    `message` is the message that the step consumes.
    """
    is_volatile_crash = step.action == "crash" and ("state", "volatile") in step.arguments
    if is_volatile_crash and assume.bounce == "later":
        return VOLATILE_CRASH
    # On an acknowledged link, a frame wraps the payload.
    payload = getattr(message, "message", message)
    if step.action == "deliver" and isinstance(payload, Turn):
        # Legacy route reversals (TURN) are all read with the sequence number 1.
        return NEWER_TURN if any(entry.t > 1 for entry in payload.turned) else None
    return None


def without_added_keys(data: Any, recorded: Any) -> Any:
    """Remove from a JSON message the keys of release 0.14 that the `recorded` message lacks.

    They are `t` in FILTERS, and `others` in SUB and UNS. These messages may be nested in a frame or
    in a variant's own message.
    """
    if isinstance(data, list) and isinstance(recorded, list) and len(data) == len(recorded):
        return list(map(without_added_keys, data, recorded))
    if not (isinstance(data, dict) and isinstance(recorded, dict)):
        return data
    added = "t" if "filters" in data else "others"
    return {
        key: without_added_keys(value, recorded.get(key))
        for key, value in data.items()
        if key in recorded or key != added
    }


def find_filter_correction(before: State, after: State, message: Message | None) -> str | None:
    """Return `LISTED_FILTERS` or `FILTERS_VERSION` if that fix may affect a step, or else None.

    The step leads from `before` to `after`, and consumes `message`. If a subscriber's link has no
    delay, its whole exchange with the broker lies within one step, and shows only in the states.
    """
    message = unwrapped(message)
    brokers = {i.me: i for i in before if isinstance(i, Broker)}
    for old, new in zip(before, after, strict=True):
        if not (isinstance(old, Subscriber) and isinstance(new, Subscriber) and new.broker):
            continue
        known = Broker.filters(brokers[new.broker], new.me)
        if isinstance(message, Sub | Uns) and message.subscriber == new.me:
            if not {*message.others} <= {*known}:
                return LISTED_FILTERS
        elif new.last_filter_change > old.sent:  # the subscriber has sent SUB or UNS in this step
            if isinstance(message, Filters):
                if message.filters and message.filters == new.wants:
                    return FILTERS_VERSION
            elif known and known == new.wants and not old.attached:
                return FILTERS_VERSION
            elif len(new.wants) > 1 and new.sent > old.sent + 1:
                return LISTED_FILTERS
    return None


def may_repeat_uns(before: State, after: State) -> bool:
    """Return whether the fix `REPEATED_UNS` may affect the step from `before` to `after`.

    It may if a subscriber sends a message after dropping all its filters. The states are compared
    because a subscriber can send during another node's step, if its link has no delay.
    """
    return any(
        old.asked and not old.wants and not new.wants and new.sent > old.sent
        for old, new in zip(before, after, strict=True)
        if isinstance(old, Subscriber) and isinstance(new, Subscriber)
    )
