"""Choose and phrase the contents of a short counterexample for the papers' protocols.

Each step gets a one-line *headline*, followed by only some of its changes to the state. Most
changes are redundant: a sent message appears in a headline when it is received. The other changes
are selected by the violated property. A lost event, for example, needs routes and queues but no
timestamps.
"""

from __future__ import annotations

from collections.abc import Callable

from roamcheck.checker.counterexamples.traces.conclusion import conclusion
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.counterexamples.wording.changes import SlotChange
from roamcheck.checker.papers.config import ScenarioConfig
from roamcheck.checker.support.text import text_width, wrap_lines
from roamcheck.checker.verdicts.failures import INDENT

from .changes import NodeChange, QueueChange, Topic
from .explanations import EXPLAINERS, explain_violation

# A step's citation of the paper ends at this column. Further right, a reader could not tell which
# row it belongs to.
CITATION_END = 80
ROUTE_PROPERTIES = ("one-next-hop", "routing-converged", "no-routing-loop", "same-matching")
EVENT_PROPERTIES = (
    *("delivered", "eventual-delivery", "eventual-quiescence", "no-duplicate", "no-phantom"),
    *("no-replay", "no-stranded-event", "publisher-order"),
)
TREE_PROPERTIES = ("no-hop-cycle", "settles", "one-leader", "spanning-tree")
# The changes to show for each property. A property that is not listed shows all changes.
TOPICS: dict[str | None, set[Topic]] = {
    **{name: {Topic.ROUTES} for name in ROUTE_PROPERTIES},
    **{name: {Topic.ROUTES, Topic.EVENTS} for name in EVENT_PROPERTIES},
    **{name: {Topic.TIMESTAMPS} for name in ("hop-count-exact", "timestamp-bound")},
    **{name: set() for name in TREE_PROPERTIES},
}


class Relevance:
    """Tells which changes bear on the violation of a trace."""

    def __init__(self, trace: Trace, config: ScenarioConfig) -> None:
        self.topics = TOPICS.get(trace.property)
        self.nodes = trace.system.presenter.nodes(trace.model, trace.vectors[0]).keys()
        # Without heartbeats, the headlines already show every change of the broker tree.
        self.shows_tree = config.scenario.overlay is not None
        self.tree_slot = trace.model.layout.slots[0].name
        self.subscriber = dict(trace.violation.values if trace.violation else ()).get("subscriber")

    def includes(self, step: TraceStep, change: SlotChange, shows_sends: bool) -> bool:
        if isinstance(change, QueueChange):
            return shows_sends or not change.is_added  # a removal here is a lost message
        if change.slot not in self.nodes:
            return self.shows_tree and change.slot == self.tree_slot
        if self.topics is None:
            return True
        if isinstance(change, NodeChange):
            if change.slot == change.subscriber == step.arguments.get("to"):
                # The step's headline already says that the subscriber received the event.
                return False
            return change.topic in {*self.topics, Topic.LOSSES} and self.concerns(change.subscriber)
        return True  # keep the fields that a user has added

    def concerns(self, subscriber: str) -> bool:
        return not subscriber or self.subscriber in (None, subscriber)


def cited(headline: str, citation: str) -> list[str]:
    """Return a step's headline as lines of text, with the citation at the right."""
    if not citation:
        return [headline]
    end = min(text_width(), CITATION_END)
    *rows, last = wrap_lines([headline])
    if len(f"{last}  {citation}") > end:
        return [*rows, last, INDENT + citation.rjust(end - len(INDENT))]
    return [*rows, last + citation.rjust(end - len(last))]


def brief_conclusion(
    trace: Trace, config: ScenarioConfig, clip: Callable[[str], str] | None
) -> list[str]:
    """Return the last line of a trace, which explains the violation.

    With `-v`, the violation's raw values follow. A property without an entry in EXPLAINERS has no
    explanation, so it always gets the values.
    """
    if trace.violation is None or trace.property not in EXPLAINERS:
        return conclusion(trace, clip)
    presenter = trace.system.presenter
    sentence, detail, _ = explain_violation(trace, presenter.messages(trace), config)
    line = f"   {trace.outcome}: {sentence} {detail}".rstrip()
    values = conclusion(trace, clip)[1:] if trace.shows_code else []
    return [clip(line) if clip else line, *values]
