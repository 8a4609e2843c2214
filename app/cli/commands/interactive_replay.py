"""Let the user step through a saved execution, for `roamcheck replay --interactive`.

`Session.execute` takes one typed command and returns the text to print.

A *widened* model rounds its durations to coarse clock ticks, so it allows more timings than are
really possible. The real time of each step is then computed separately.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from functools import partial

from roamcheck.checker.core.results.rebuilt import path_in, position_in
from roamcheck.checker.core.results.replay import (
    Execution,
    build_trace,
    enabled_steps,
    next_tick,
    why_disabled,
)
from roamcheck.checker.core.system import System
from roamcheck.checker.counterexamples.traces.conclusion import displayed_violation
from roamcheck.checker.counterexamples.traces.elapsed import format_seconds
from roamcheck.checker.counterexamples.traces.execution import execute_step
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep
from roamcheck.checker.counterexamples.traces.widened import (
    ImpossibleTiming,
    extended,
    in_real_time,
)
from roamcheck.checker.verdicts.conflict import Conflict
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
        self.builder = system.with_learned(trace.system.learned).builder()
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
                return "\n".join(self.enabled()) or "no step is enabled"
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
        if not self.trace.is_widened:  # in a widened trace, positions do not count ticks
            self.position = moved(self.position)
        # None (no cycle) and 0 (a cycle from the initial state) need no translation.
        loop_start = self.trace.loop_start and moved(self.trace.loop_start)
        steps = rebuilt.unfolded.steps
        self.trace = in_real_time(
            replace(self.trace, model=model, steps=steps, loop_start=loop_start)
        )

    def go(self, number: int) -> str:
        """Go to the state after step `number`, and describe that step or run of ticks."""
        if number > self.trace.length:
            return f"the trace has only {self.trace.length} steps"
        self.position = number
        if number == 0:
            return "initial state"
        return "\n".join(self.trace.lines_of(number))

    def end(self) -> str:
        """Return the message for the end of the trace, with its violation and cycle."""
        trace = self.trace
        if trace.violation is None:
            return "end of the trace"
        cycle = "" if trace.loop_start is None else f"; {trace.repetition}"
        return f"end of the trace: {trace.outcome}: {displayed_violation(trace)}{cycle}"

    def show(self, name: str) -> str:
        """Return the whole state as text, or only the node or channel ("slot") `name`."""
        names = [spec.name for spec in self.trace.model.layout.slots]
        if name and name not in names:
            return f"unknown node or channel {name!r}; choose from {', '.join(names)}"
        lines = []
        for index, (slot, value) in enumerate(zip(names, self.state, strict=True)):
            # Without a name, show every slot except the empty channels and the unset flags.
            if slot == name or (not name and value != () and value is not False):
                content = self.trace.slot_lines(self.position, index)
                lines += [slot, *(INDENT + line for line in content)]
        return "\n".join(lines)

    def enabled(self) -> Iterator[str]:
        """Yield the enabled steps. In a widened model, each comes with its time, if it has one."""
        if not self.trace.is_widened:
            yield from map(str, enabled_steps(self.trace.model, self.state))
            return
        for step, result in self.continuations().items():
            if isinstance(result, Trace):
                yield f"{step}  at t = {format_seconds(result.time or 0)}"
            else:
                yield f"{step}  is impossible: {result}"

    def continuations(self) -> dict[Step, Trace | Conflict]:
        """Try each possible next step of a widened model, and return the results by step.

        A result is the trace with that step added, or a `Conflict` if the real durations rule the
        step out. Steps that must first wait for some clock ticks are tried too.
        """
        model = self.trace.model
        presenter = self.trace.system.presenter
        kept = tuple(step for step in self.trace.steps[: self.position] if step.error is None)
        start = replace(self.trace, steps=kept, loop_start=None)
        results: dict[Step, Trace | Conflict] = {}
        ticks: list[TraceStep] = []
        state = start.vectors[-1]
        while True:
            for step in enabled_steps(model, state):
                if step in results:  # already tried; more ticks would give the same times
                    continue
                executed = execute_step(presenter, model, 0, model.steps.index(step), state)
                assert isinstance(executed, TraceStep)
                try:
                    results[step] = extended(start, *ticks, executed)
                except ImpossibleTiming as impossible:
                    results[step] = impossible.conflict
            if (tick := next_tick(presenter, model, state)) is None:
                return results
            ticks.append(tick)
            state = tick.after

    def why(self, name: str) -> str:
        """Return a message that says whether the step `name` can fire, and if not, why."""
        for step in self.trace.model.steps:
            if is_named(step, name):
                result = self.continuations().get(step) if self.trace.is_widened else None
                if isinstance(result, Conflict):
                    return f"{step} cannot fire: {result}"
                guard = why_disabled(self.trace.model, step, self.state)
                if guard is None or result is not None:
                    return f"{step} can fire"
                return f"{step} cannot fire; unmet guard: {guard}"
        upcoming = next((f"{s.step} ({s})" for s in self.trace.steps[self.position :]), "none")
        return f"unknown step {name!r}; e lists the enabled steps; next in the trace: {upcoming}"

    def take(self, name: str) -> str:
        """Replace the rest of the trace with the step `name`."""
        model = self.trace.model
        if self.trace.is_widened:
            for step, result in self.continuations().items():
                if is_named(step, name) and isinstance(result, Trace):
                    self.trace = result
                    return self.go(result.length)
            return self.why(name)
        for step in enabled_steps(model, self.state):
            if is_named(step, name):
                # Keep the steps so far, except one that raised, since it did not change the state.
                kept = [s.index for s in self.trace.steps[: self.position] if s.error is None]
                path = Execution((*kept, model.steps.index(step)), self.trace.initial_index)
                self.trace = build_trace(self.builder.system, model, path, engine=self.trace.engine)
                return self.go(self.trace.length)
        return self.why(name)  # no enabled step has that name


def is_named(step: Step, name: str) -> bool:
    """Return whether `name` is the step's label, written with its spaces or without any."""
    return name in (str(step), str(step).replace(" ", ""))
