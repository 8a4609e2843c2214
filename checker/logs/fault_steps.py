"""Select the steps to try against the logs of a network with faults, TCP or time."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from enum import IntEnum

from roamcheck.model.compiler.faults.crashes import Crashes
from roamcheck.model.compiler.faults.disconnects import Disconnects
from roamcheck.model.compiler.faults.partitions import Partitions
from roamcheck.model.compiler.faults.tcp import Tcp
from roamcheck.model.compiler.faults.time import Time
from roamcheck.model.compiler.layout import NodeLayout, SlotName
from roamcheck.model.interface import Model, Step
from roamcheck.model.runtime.log import LogCodec

from .matching import Cursor, Match, is_single_node_step
from .reader import Line, Log
from .search import LogSearch


class Stage(IntEnum):
    """The groups of steps, in the order in which a state tries them."""

    LOGGED = 0  # what the next lines name
    FAIR = 1  # ticks, recoveries, dropped messages and other steps that must happen
    FAULT = 2


def has_fault_model(layout: NodeLayout) -> bool:
    kinds = Crashes, Disconnects, Partitions, Tcp, Time
    return any(isinstance(fault, kinds) for fault in layout.faults)


class FaultSteps(LogSearch):
    """Yields the matching steps of each stage, and applies partial-order reduction."""

    def __init__(
        self, model: Model, layout: NodeLayout, terms: LogCodec, logs: Mapping[str, Log]
    ) -> None:
        super().__init__(model, layout, terms, logs)
        self.is_tcp = any(isinstance(fault, Tcp) for fault in layout.faults)
        nodes = [node for node in layout.nodes if node not in layout.monitors]
        self.sees_losses = any(layout.has_handler(node, "returned") for node in nodes)
        # Notes, and timers that wait for an empty channel, make local steps depend on each other.
        self.are_nodes_independent = all(
            node in logs
            and not layout.has_handler(node, "noted")
            and not any(
                line.do == "timeout" and line.data["to"] in nodes for line in logs[node].lines()
            )
            for node in nodes
        )
        self.stages: dict[Stage, list[int]] = {Stage.FAIR: [], Stage.FAULT: []}
        for number, step in enumerate(model.steps):
            if not self.is_redundant_loss(step):
                is_fault = not step.kind.is_fair or step.action == "connection timeout"
                self.stages[Stage.FAULT if is_fault else Stage.FAIR].append(number)
        self.crash_steps = {
            number: node
            for number, step in enumerate(model.steps)
            if step.action == "crash" and (node := dict(step.arguments).get("who", "")) in logs
        }

    def is_redundant_loss(self, step: Step) -> bool:
        """Return whether the step loses a message that could as well be lost at the head."""
        return step.action == "lose" and "way" in dict(step.arguments) and not self.sees_losses

    def next_lines(self, cursor: Cursor) -> list[tuple[str, Line]]:
        """Return each log's next line. Deliveries come first, which keeps channels short."""
        lines = [(node, line) for node in self.logs if (line := self.next_line(cursor, node))]
        return sorted(lines, key=lambda entry: (entry[1].do != "take", entry[1].number))

    def matching(self, cursor: Cursor, numbers: Iterable[int]) -> Iterator[Match]:
        for number in numbers:
            if number in self.crash_steps:
                line = self.next_line(cursor, self.crash_steps[number])
                if line is not None and line.do != "restart":
                    continue  # a crashed node logs nothing else
            if isinstance(match := self.try_step(cursor, number), Match):
                yield match

    def logged_matches(self, cursor: Cursor, node: str, line: Line) -> list[Match]:
        matches = self.matching(cursor, self.candidate_steps(node, line))
        return [match for match in matches if match.lines]

    def stage_matches(self, cursor: Cursor, stage: Stage) -> list[Match]:
        if stage is not Stage.LOGGED:
            return [*self.matching(cursor, self.stages[stage])]
        lines = self.next_lines(cursor)
        return [match for entry in lines for match in self.logged_matches(cursor, *entry)]

    def persistent_sets(self, cursor: Cursor, is_greedy: bool) -> Iterator[list[Match]]:
        """Yield sets of steps such that, if any execution matches, one begins with a member.

        `is_greedy` assumes that of every local step, and so may miss an execution.
        """
        for node, line in () if self.is_timed else self.next_lines(cursor):
            if is_greedy or self.is_independent(cursor, node, line):
                matches = self.logged_matches(cursor, node, line)
                steps = [self.model.steps[match.step] for match in matches]
                if matches and all(map(is_single_node_step, steps)):
                    yield matches

    def is_independent(self, cursor: Cursor, node: str, line: Line) -> bool:
        """Return whether a local step that matches the line gains nothing by waiting."""

        def value(name: SlotName) -> object:
            return cursor.state[self.layout.slot[name]] if name in self.layout.slot else None

        if not self.are_nodes_independent or self.sees_losses or value(("wish", node, "")):
            return False
        if line.do != "take":
            return True
        channel = line.data["from"], node  # the line may stand for another, equal message
        if self.is_tcp:
            return line.data.get("connection") is not None or not value(("ended", *channel))
        return ("blocked", *channel) not in self.layout.slot

    def is_assumed(self, match: Match) -> bool:
        """Return whether a handler runs in the step although no log records it."""
        return not match.lines and bool(match.context.events)
