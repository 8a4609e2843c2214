"""The parts of a scenario's short trace: a line for each step, and the changes that matter.

Most changes repeat a headline: a message that is sent is received a few lines later. What remains
is chosen by the property. A lost event needs the routes and queues, but no timestamp.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator

from roamcheck.checker.core.traces.conclusion import conclusion
from roamcheck.checker.core.traces.trace import Trace, TraceStep
from roamcheck.checker.core.wording.changes import SlotChange
from roamcheck.checker.papers.config import ScenarioConfig
from roamcheck.checker.support.text import text_width, wrap_lines
from roamcheck.checker.verdicts.failures import INDENT
from roamcheck.spec.messages import Bmig, Bquery, Bsub, Mig, unwrapped

from .changes import DrawnChange, NodeChange, QueueChange, RouteChange, Topic
from .explanations import EXPLAINERS, explain_violation, is_loop

CITATION_END = 80  # further right, the eye would lose its row
ROUTE_PROPERTIES = ("one-next-hop", "routing-converged", "no-routing-loop", "same-matching")
EVENT_PROPERTIES = (
    *("delivered", "eventual-delivery", "eventual-quiescence", "no-duplicate", "no-phantom"),
    *("no-replay", "no-stranded-event", "publisher-order"),
)
TREE_PROPERTIES = ("no-hop-cycle", "settles", "one-leader", "spanning-tree")
TOPICS: dict[str | None, set[Topic]] = {  # by property; any other may depend on every field
    **{name: {Topic.ROUTES} for name in ROUTE_PROPERTIES},
    **{name: {Topic.ROUTES, Topic.EVENTS} for name in EVENT_PROPERTIES},
    **{name: {Topic.TIMESTAMPS} for name in ("hop-count-exact", "timestamp-bound")},
    **{name: set() for name in TREE_PROPERTIES},
}
MESSAGE_NOTATION = {  # of those whose numbers nobody could guess
    Mig: "MIG(subscriber, its last broker, timestamp, hops)",
    Bmig: "BMIG(C=moved along, O=others, h=hops), as (subscriber, timestamp, hops)",
    Bquery: "BQUERY(subscriber, timestamp, hops)",
    Bsub: "BSUB(subscriber, filters, (timestamp, hops), hops travelled)",
}


class Relevance:
    """Tells which changes bear on the violation of a trace."""

    def __init__(self, trace: Trace, config: ScenarioConfig) -> None:
        self.topics = TOPICS.get(trace.property)
        self.nodes = trace.system.presenter.nodes(trace.model, trace.vectors[0]).keys()
        # Without heartbeats, the tree changes only as the headlines say.
        self.shows_tree = config.scenario.overlay is not None
        self.tree_slot = trace.model.layout.slots[0].name
        self.subscriber = dict(trace.violation.values if trace.violation else ()).get("subscriber")

    def includes(self, step: TraceStep, change: SlotChange, shows_sends: bool) -> bool:
        if isinstance(change, QueueChange):
            return shows_sends or not change.is_added  # the latter is dropped with its link
        if change.slot not in self.nodes:
            return self.shows_tree and change.slot == self.tree_slot
        if self.topics is None:
            return True
        if isinstance(change, RouteChange):
            return Topic.ROUTES in self.topics and self.concerns(change.subscriber)
        if isinstance(change, NodeChange):
            if change.slot == change.subscriber == step.arguments.get("to"):
                return False  # the headline has this receipt, unless client links are instant
            return change.topic in {*self.topics, Topic.LOSSES} and self.concerns(change.subscriber)
        return not isinstance(change, DrawnChange)  # what is left are a variant's own fields

    def concerns(self, subscriber: str) -> bool:
        return not subscriber or self.subscriber in (None, subscriber)


def in_words(change: SlotChange) -> str | None:
    """Word a change without the papers' symbols, if it has such a wording."""
    if isinstance(change, RouteChange) and not change.is_split:
        return f"{change.slot}'s route to {change.subscriber}: {change.old_hop} → {change.new_hop}"
    if isinstance(change, NodeChange) and change.phrase and not change.shown:
        return f"{change.slot} {change.phrase}"
    return None


def cited(headline: str, citation: str) -> list[str]:
    """Return the rows of a headline, with a citation at their right."""
    if not citation:
        return [headline]
    end = min(text_width(), CITATION_END)
    *rows, last = wrap_lines([headline])
    if len(f"{last}  {citation}") > end:
        return [*rows, last, INDENT + citation.rjust(end - len(INDENT))]
    return [*rows, last + citation.rjust(end - len(last))]


def message_notation(steps: Iterable[TraceStep]) -> Iterator[str]:
    """Explain the messages of these steps."""
    messages = (unwrapped(step.message) for step in steps if step.message is not None)
    # The older protocols' MIG has no numbers.
    kinds = {type(each) for each in messages if not isinstance(each, Mig) or each.t}
    yield from (text for kind, text in MESSAGE_NOTATION.items() if kind in kinds)


def brief_conclusion(
    trace: Trace, config: ScenarioConfig, clip: Callable[[str], str] | None
) -> list[str]:
    """Return the violation in words, or with its values if its meaning is not known."""
    if trace.violation is None or trace.property not in EXPLAINERS:
        return conclusion(trace, clip)
    presenter = trace.system.presenter
    sentence, detail, _ = explain_violation(trace, presenter.messages(trace), config)
    line = f"   {trace.outcome}: {sentence} {detail}".rstrip()
    lines = [clip(line) if clip else line]
    if trace.property == "no-routing-loop" and not is_loop(trace):
        lines.append(f"{INDENT}this is a dead end, which the property forbids too")
    recurrence = presenter.recurrence(trace)
    return [*lines, INDENT + recurrence] if recurrence else lines
