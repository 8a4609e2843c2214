"""Describe the trace of a user's `roamcheck.pubsub` model for its HTML page.

Steps are shown as for any Python model. The nodes are drawn as a tree of brokers with their
clients, and the headline explains a wrong or missing delivery.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from roamcheck.checker.counterexamples.clues.fates import Fate
from roamcheck.checker.counterexamples.clues.values import contains
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.counterexamples.traces.tracking import TrackedMessage
from roamcheck.checker.counterexamples.wording.published import message_kind
from roamcheck.model.interface import State
from roamcheck.pubsub import story
from roamcheck.pubsub.wording import is_relayed

from .builder import Captions, NodePlacement, half_open_ends, notes_text
from .network_presenter import NetworkPagePresenter
from .pubsub_presenter import build_arrow, tree_order
from .view import Arrow, Row, Topology, TraceView


class StoryPagePresenter(NetworkPagePresenter):
    def __init__(self, trace: Trace) -> None:
        super().__init__(trace)
        with trace.system.imports():
            self.wrong = story.misdelivery(trace)

    def captions(self) -> Captions:
        captions = super().captions()
        detail = self.wrong.detail + notes_text(self.trace) if self.wrong else captions.detail
        return captions._replace(detail=f"{detail} {story.moves_paragraph(self.trace)}".strip())

    def missing_event_fates(self) -> Sequence[Fate]:
        return self.wrong.fates if self.wrong else ()

    def node_layout(self) -> NodePlacement:
        world = story.world_of(self.trace.vectors[0])
        brokers = tree_order(dict(world.parents))
        kinds = dict.fromkeys(brokers, "broker") | {c.name: "subscriber" for c in world.clients}
        # A broker that a client attaches to is involved, even if it takes no step.
        targets = {step.arguments.get("to") for step in self.trace.steps}
        return NodePlacement(
            kinds=kinds,
            diagram_order=tuple(brokers),
            lifeline_order=tuple(kinds),
            in_violation=kinds.keys() & {*self.violation_values, *targets},
        )

    def row(self, step: TraceStep) -> Row:
        row = super().row(step)
        if is_relayed(step):
            return replace(row, actor=None)
        if step.action == "rest":
            return replace(row, badge="all at rest")
        if story.move_text(step):
            actor = step.arguments.get("subscriber") or step.arguments["broker"]
            return replace(row, actor=actor, link=None)
        return row

    def arrows(self, messages: list[TrackedMessage]) -> tuple[Arrow, ...]:
        arrows = tuple(
            build_arrow(arrow.message, "") if message_kind(arrow.message.payload) else arrow
            for arrow in super().arrows(messages)
        )
        if (wrong := self.wrong) is None:
            return arrows
        return tuple(
            replace(arrow, is_highlighted=contains(arrow.message.payload, wrong.event))
            for arrow in arrows
        )

    def topology(self, state: State) -> Topology:
        world = story.world_of(state)
        parents = dict(world.parents)
        return Topology(
            links=tuple((b, parent) for b, parent in parents.items() if parent),
            follows=parents,
            attachments={client.name: client.at for client in world.clients},
            half_open=half_open_ends(self.trace.model, state, [*parents]),
        )

    def annotate(self, view: TraceView) -> TraceView:
        view = super().annotate(view)
        if (wrong := self.wrong) is None:
            return view
        missing = (wrong.subscriber, wrong.event) if wrong.is_missing else None
        return replace(view, subject=wrong.event, missing_event=missing)
