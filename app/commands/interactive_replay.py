"""`replay --interactive`: step through a trace. Takes a command line and returns text."""

from __future__ import annotations

import re
from dataclasses import replace
from functools import partial

from roamcheck.checker.system import System
from roamcheck.checker.traces.elapsed import format_seconds
from roamcheck.checker.traces.replay import (
    Execution,
    build_trace,
    enabled_steps,
    path_in,
    position_in,
    why_disabled,
)
from roamcheck.checker.traces.trace import Trace
from roamcheck.checker.verdicts.failures import INDENT
from roamcheck.model.interface import Model, State, Step

HELP = """n, Enter   the next step            p         the previous one
g N        go to step N             s [NAME]  the state, or one node or channel
e          the steps enabled here   w STEP    why STEP cannot fire here
t STEP     take STEP instead, and continue from there: t deliver(b2, b3)
h          this help                q         quit"""
NUMBER = re.compile(r"[0-9]{1,9}")


class Session:
    """A position in a trace, which the user moves by typing commands.

    The user can also take another step, which replaces the rest of the trace. `trace.vectors` are
    the states, starting with the initial one. `trace.merged_steps` shows consecutive clock ticks as
    one step.
    """

    def __init__(self, system: System, trace: Trace, position: int = 0) -> None:
        # The builder compiles the model, with as many branches per step as the trace's model had.
        self.builder = system.with_branch_limits(trace.system.branch_limits).builder()
        self.trace = trace
        self.position = position  # the number of steps taken
        self.done = False  # set when the user quits

    @property
    def prompt(self) -> str:
        """The position in the trace, with the simulated time if the latest step has one."""
        time = self.trace.steps[self.position - 1].time if self.position else None
        clock = "" if time is None else f", t = {format_seconds(time)}"
        return f"[{self.position}/{self.trace.length}{clock}] "

    @property
    def state(self) -> State:
        return self.trace.vectors[self.position]

    def execute(self, line: str) -> str:
        """Return the response to one line of input."""
        return self.builder.with_model(partial(self.execute_in, line))

    def execute_in(self, line: str, model: Model) -> str:
        """Execute one line of input in `model`, and return the response."""
        if model is not self.trace.model:  # a network is rebuilt as it discovers more branches
            self.move_to(model)
        command, _, argument = map(str.strip, line.strip().partition(" "))
        match command:
            case "" | "n" | "next":
                later = [s.number for s in self.trace.merged_steps if s.number > self.position]
                return self.go(later[0]) if later else self.end()
            case "p" | "prev" | "previous":
                if not self.position:
                    return "already at the initial state"
                earlier = [s.number for s in self.trace.merged_steps if s.number < self.position]
                return self.go(max(earlier, default=0))
            case "g" | "go":
                if not NUMBER.fullmatch(argument):
                    return "expected a step number, such as: g 3"
                return self.go(int(argument))
            case "s" | "state":
                return self.show(argument)
            case "e" | "enabled":
                return "\n".join(map(str, enabled_steps(model, self.state))) or "no step is enabled"
            case "w" | "why":
                return self.why(argument)
            case "t" | "take":
                return self.take(argument)
            case "q" | "quit":
                self.done = True
                return ""
            case "h" | "help" | "?":
                return HELP
        return f"unknown command {command!r}; h lists the commands"

    def move_to(self, model: Model) -> None:
        """Carry the trace and the position over to a rebuilt model."""
        # `path_in` and `position_in` translate the steps and a position to the new model.
        rebuilt = build_trace(self.builder.system, model, path_in(model, self.trace), engine="")
        moved = partial(position_in, model, self.trace)
        self.position = moved(self.position)
        # None (no cycle) and 0 (a cycle from the initial state) need no translation.
        loop_start = self.trace.loop_start and moved(self.trace.loop_start)
        self.trace = replace(self.trace, model=model, steps=rebuilt.steps, loop_start=loop_start)

    def go(self, number: int) -> str:
        """Go to the state after step `number`, and describe that step or run of ticks."""
        if number > self.trace.length:
            return f"the trace has only {self.trace.length} steps"
        self.position = number
        if number == 0:
            return "initial state"
        # Cut the trace first, so that a run of clock ticks is described only up to `number`.
        step = replace(self.trace, steps=self.trace.steps[:number]).merged_steps[-1]
        return "\n".join(self.trace.system.presenter.step_lines(step))

    def end(self) -> str:
        """Return the message for the end of the trace, with its violation and cycle."""
        trace = self.trace
        loop = trace.loop_start
        if trace.violation is None:
            return "end of the trace"
        cycle = "" if loop is None else f"; steps {loop + 1}–{trace.length} repeat forever"
        return f"end of the trace: {trace.outcome}: {trace.displayed_violation}{cycle}"

    def show(self, name: str) -> str:
        """Return the whole state as text, or only the node or channel ("slot") `name`."""
        names = [spec.name for spec in self.trace.model.layout.slots]
        if name and name not in names:
            return f"unknown node or channel {name!r}; choose from {', '.join(names)}"
        lines = []
        for index, (slot, value) in enumerate(zip(names, self.state, strict=True)):
            # Without a name, show every slot except the empty channels.
            if slot == name or (not name and value != ()):
                content = self.trace.slot_lines(self.position, index)
                lines += [slot, *(INDENT + line for line in content)]
        return "\n".join(lines)

    def why(self, name: str) -> str:
        """Return a message that says whether the step `name` can fire, and if not, why."""
        for step in self.trace.model.steps:
            if is_named(step, name):
                guard = why_disabled(self.trace.model, step, self.state)
                if guard is None:
                    return f"{step} can fire"
                return f"{step} cannot fire; unmet guard: {guard}"
        upcoming = next((f"{s.step} ({s})" for s in self.trace.steps[self.position :]), "none")
        return f"unknown step {name!r}; e lists the enabled steps; next in the trace: {upcoming}"

    def take(self, name: str) -> str:
        """Replace the rest of the trace with the step `name`."""
        model = self.trace.model
        for step in enabled_steps(model, self.state):
            if is_named(step, name):
                # A step that raised did not change the state, so it is dropped.
                kept = [s.index for s in self.trace.steps[: self.position] if s.error is None]
                path = Execution((*kept, model.steps.index(step)), self.trace.initial_index)
                self.trace = build_trace(self.builder.system, model, path, engine=self.trace.engine)
                return self.go(self.trace.length)
        return self.why(name)  # no enabled step has that name


def is_named(step: Step, name: str) -> bool:
    """Return whether `name` is the step's label, written with its spaces or without any."""
    return name in (str(step), str(step).replace(" ", ""))
