"""Choose which steps of the model to try next, when matching the model against real nodes' logs.

Trying every step everywhere would enumerate all interleavings. So steps are tried in stages: first
those that the next log lines name, then other steps that must happen, and then faults.

Often other nodes cannot affect the steps that match one node's next line. Then only those steps (a
*persistent set*) are tried, since delaying them gains nothing. A greedy search treats nearly all
local steps as independent, and so may miss an execution.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from enum import IntEnum

from roamcheck.model.compiler.faults.crashes import Crashes
from roamcheck.model.compiler.faults.disconnects import Disconnects
from roamcheck.model.compiler.faults.partitions import Partitions
from roamcheck.model.compiler.faults.tcp import Tcp
from roamcheck.model.compiler.faults.time import Time
from roamcheck.model.compiler.layout import ENVIRONMENT_SLOT, NodeLayout, SlotName
from roamcheck.model.interface import Model, Step
from roamcheck.model.papers.layout import ScenarioLayout
from roamcheck.model.runtime.log import LogCodec

from .matching import Cursor, Match, Matcher, Mismatch, is_single_node_step
from .reader import LogLine, NodeLog

UNLOGGED_FAULTS = (Crashes, Disconnects, Partitions, Tcp, Time)


class Stage(IntEnum):
    """The groups of steps, in the order in which a state tries them."""

    LOGGED = 0  # what the next lines name
    FAIR = 1  # ticks, recoveries, dropped messages and other steps that must happen
    FAULT = 2


class StepSelector(Matcher):
    """Selects the model's steps to try at a `cursor`: a position in every log, with the state.

    Steps are tried in stages: those that the next log lines name, unlogged steps that must happen,
    and faults. Partial-order reduction skips orders of steps that commute.
    """

    def __init__(
        self, model: Model, layout: NodeLayout, codec: LogCodec, logs: Mapping[str, NodeLog]
    ) -> None:
        super().__init__(model, layout, codec, logs)
        # Whether the network has faults or time, which no log records.
        self.has_fault_model = any(isinstance(fault, UNLOGGED_FAULTS) for fault in layout.faults)
        self.is_tcp = any(isinstance(fault, Tcp) for fault in layout.faults)
        nodes = [node for node in layout.nodes if node not in layout.monitors]
        # A node with a `returned` handler gets undelivered messages back.
        self.sees_losses = any(layout.has_handler(node, "returned") for node in nodes)
        # Local steps of different nodes may depend on each other if a node has no log, has a
        # `noted` handler (which runs in other nodes' steps), or has a timer named after a peer
        # (which waits for an empty channel).
        self.are_nodes_independent = not isinstance(layout, ScenarioLayout) and all(
            node in logs
            and not layout.has_handler(node, "noted")
            and not any(
                line.do == "timeout" and line.data["to"] in nodes for line in logs[node].lines()
            )
            for node in nodes
        )
        # The step indices of FAIR and FAULT. The steps of LOGGED depend on the next log lines.
        self.stages: dict[Stage, list[int]] = {Stage.FAIR: [], Stage.FAULT: []}
        for number, step in enumerate(model.steps):
            if not self.is_redundant_loss(step):
                is_fault = not step.kind.is_fair or step.action == "connection timeout"
                self.stages[Stage.FAULT if is_fault else Stage.FAIR].append(number)
        # By step index: the node that crashes, if it has a log.
        self.crash_steps = {
            number: node
            for number, step in enumerate(model.steps)
            if step.action == "crash" and (node := dict(step.arguments).get("who", "")) in logs
        }
        self.loss_steps = {  # by FIFO channel (sender, receiver): the step that loses its head
            tuple(value for _, value in step.arguments): number
            for number, step in enumerate(model.steps)
            if step.action == "lose" and len(step.arguments) == 2 and layout.policy.is_fifo
        }
        # The steps that a greedy search takes as soon as they match.
        self.commuting_steps = {n for n, step in enumerate(model.steps) if self.commutes(step)}

    def commutes(self, step: Step) -> bool:
        """Return whether a greedy search takes the step as soon as it matches a log line.

        Such a step is assumed to commute with other nodes' steps. Most steps that involve only one
        node qualify.
        """
        if self.has_fault_model:
            is_tcp_event = self.is_tcp and step.action in ("notice", "learn")
            return is_single_node_step(step) or is_tcp_event
        channel = tuple(value for _, value in step.arguments[:2])
        if step.action == "deliver" and channel in self.loss_steps:
            # Do not deliver greedily on a lossy channel. The first message may have been lost, and
            # the logged one may be a retransmission that the loss has caused.
            return False
        if is_single_node_step(step):
            return True
        slot = self.layout.slot
        links = {slot[name] for name in (ENVIRONMENT_SLOT, *self.layout.channels) if name in slot}
        return step.action == "notice" or links.isdisjoint(step.footprint.reads)

    def is_redundant_loss(self, step: Step) -> bool:
        """Return whether the step loses a queued message that could be lost later, at the head.

        A "lose" step with the argument `way` drops a message behind the head of its channel. The
        moment of a loss matters only if a node has a `returned` handler.
        """
        return step.action == "lose" and "way" in dict(step.arguments) and not self.sees_losses

    def next_lines(self, cursor: Cursor) -> list[tuple[str, LogLine]]:
        """Return each log's next line. Deliveries come first, which keeps channels short."""
        lines = [(node, line) for node in self.logs if (line := self.next_line(cursor, node))]
        # An entry is (node, line), and "take" is a delivery. Ties go to the lowest line number.
        return sorted(lines, key=lambda entry: (entry[1].do != "take", entry[1].number))

    def matching(self, cursor: Cursor, numbers: Iterable[int]) -> Iterator[Match]:
        """Yield the matches of those steps among `numbers` that agree with the logs."""
        for number in numbers:
            if number in self.crash_steps:
                line = self.next_line(cursor, self.crash_steps[number])
                if line is not None and line.do != "restart":
                    continue  # a crashed node logs nothing else
            if isinstance(match := self.try_step(cursor, number), Match):
                yield match

    def logged_matches(self, cursor: Cursor, node: str, line: LogLine) -> list[Match]:
        """Return the steps that consume the node's next line."""
        matches = self.matching(cursor, self.candidate_steps(node, line))
        return [match for match in matches if match.lines]

    def stage_matches(self, cursor: Cursor, stage: Stage) -> list[Match]:
        """Return the steps of one stage that agree with the logs at `cursor`."""
        if stage is not Stage.LOGGED:
            return [*self.matching(cursor, self.stages[stage])]
        lines = self.next_lines(cursor)
        return [match for entry in lines for match in self.logged_matches(cursor, *entry)]

    def persistent_sets(self, cursor: Cursor, is_greedy: bool) -> Iterator[list[Match]]:
        """Yield sets of steps to try next. Any one set is enough to find a match, if there is one.

        `is_greedy` gives up that guarantee: it assumes that all `commuting_steps` are safe to take
        first.
        """
        if self.is_timed:
            return  # no step commutes with a tick
        lines = self.next_lines(cursor)
        for node, line in lines:
            if is_greedy or self.is_independent(cursor, node, line):
                matches = self.logged_matches(cursor, node, line)
                steps = [match.step for match in matches]
                if is_greedy:
                    do_commute = self.commuting_steps.issuperset(steps)
                else:
                    do_commute = all(is_single_node_step(self.model.steps[n]) for n in steps)
                if matches and do_commute:
                    yield matches
        if is_greedy and not self.has_fault_model:
            # The head of a lossy channel is either delivered or lost. Deciding that for one channel
            # at a time avoids trying every combination of losses.
            for node, line in lines:
                loss = self.loss_steps.get((line.data["from"], node)) if line.do == "take" else None
                if loss is not None and (losses := [*self.matching(cursor, [loss])]):
                    yield [*self.logged_matches(cursor, node, line), *losses]

    def in_dialling_order(self, matches: list[Match]) -> list[Match]:
        """Return `matches` with only the oldest pending TCP connection from each peer to each node.

        Logs do not say which connection was accepted, but a listening socket takes the oldest.
        """
        first: dict[object, Match] = {}
        for index, match in enumerate(matches):
            step = self.model.steps[match.step]
            first.setdefault(self.key(step) if step.action == "learn" else index, match)
        return [*first.values()]

    def is_independent(self, cursor: Cursor, node: str, line: LogLine) -> bool:
        """Return whether `node` can take the step for its next log `line` before other nodes move.

        The order may matter if the node has queued link requests (the slot "wish"). A delivery
        ("take") may also depend on a partition, or on which TCP connection carried the message.
        """

        def value(name: SlotName) -> object:
            return cursor.state[self.layout.slot[name]] if name in self.layout.slot else None

        if not self.are_nodes_independent or self.sees_losses or value(("wish", node, "")):
            return False
        if line.do != "take":
            return True
        channel = line.data["from"], node  # the line may stand for another, equal message
        if self.is_tcp:
            has_one_source = self.layout.lanes == 1 and not value(("ended", *channel))
            return line.data.get("connection") is not None or has_one_source
        return ("blocked", *channel) not in self.layout.slot

    def is_assumed(self, match: Match) -> bool:
        """Return whether a handler runs in the step although no log records it."""
        return not match.lines and bool(match.context.events)

    def mismatches(self, cursor: Cursor) -> list[tuple[str, LogLine, str]]:
        """Return why each node's next line matches no step, the most specific reason first."""
        # The furthest line at which a node handled the model's event, but with other effects.
        divergence = self.divergence
        specific = [(divergence.node, divergence.line, divergence.reason)] if divergence else []
        vague = []
        for node in self.logs:
            line = self.next_line(cursor, node)
            if line is None or (divergence and node == divergence.node):
                continue
            reason, is_at_fault = self.explain_mismatch(cursor, node, line)
            if is_at_fault:
                specific.append((node, line, reason))
            else:
                vague.append((node, line, reason))
        return specific + vague

    def explain_mismatch(self, cursor: Cursor, node: str, line: LogLine) -> tuple[str, bool]:
        """Return why the line matches no step, and whether the line itself is wrong.

        It may instead be waiting for another node, whose log is wrong.
        """
        # "act" is an action that the node performs by itself, so no peer is to blame.
        if line.do == "act":
            return f"in the model, {node} cannot perform this action here", True
        reasons = []
        for number in self.candidate_steps(node, line):
            attempt = self.try_step(cursor, number)
            if isinstance(attempt, Mismatch):
                if attempt.node == node:
                    return attempt.reason, True
                reasons.append(f"{attempt.node} logs another event first")
            elif isinstance(attempt, str):  # why the step is disabled
                reasons.append(attempt)
        return reasons[0] if reasons else "the peer's log has no matching event", False
