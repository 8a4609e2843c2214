"""Replay a stored execution (a trace) under pdb or debugpy, and stop at the user's breakpoints.

A trace does not store the choices made within its steps. Finding them runs handlers several times,
which would hit breakpoints needlessly. So a silent dry run finds the choices first.

Then the trace runs once on new, ordinary Python objects. Their coroutines survive from step to
step, so pdb's `next` can pass an `await`. As in a search, handlers may not do I/O. But here they
are neither profiled nor timed.
"""

from __future__ import annotations

import builtins
import pdb
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, redirect_stdout, suppress
from functools import partial
from pkgutil import resolve_name
from types import FrameType
from typing import IO, Any, NamedTuple

from roamcheck.checker.core.live.executor import Unrepeatable
from roamcheck.checker.core.loading.watchdog import untimed_calls
from roamcheck.checker.core.results.rebuilt import path_in
from roamcheck.checker.core.system import ModelBuilder, System
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.support.breakpoints import (
    SkippedBreakpoints,
    attached_debugpy,
    debugger_name,
    debugpy_muted,
    mute_debugpy,
)
from roamcheck.checker.support.output import HandlerOutput, output_shown
from roamcheck.checker.support.text import escape_controls
from roamcheck.model.interface import Model
from roamcheck.nodes.analysis.origins import origin_of
from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.errors import RebuildModel, RoamcheckError, UsageError
from roamcheck.nodes.guards.barrier import THIS_THREAD
from roamcheck.nodes.support.tracers import Tracing

from .lockstep import NO_CLAIMS, Inconclusive
from .network_lockstep import NetworkLockstep
from .rerun import LiveRerun, attempt
from .run import lockstep_for

CANNOT_GO_ON = (Unrepeatable, Inconclusive, RoamcheckError, KeyError)
INPUT = input


class RecordedRun(NamedTuple):
    """The random state and the choices that repeat a trace, or its first steps."""

    random_state: Any  # makes the executor start in the trace's initial state
    steps: list[tuple[int, tuple[int, ...]]]  # the executor's step, and its choices


class Debugger(pdb.Pdb):
    """Stops only in the code under test, and shows no frame of the checker."""

    def __init__(self) -> None:
        super().__init__(nosigint=True)
        self.heading = ""  # the current step's heading, until it is shown
        self.is_muted = False
        self.has_quit = False

    def hook(self, *, header: str | None = None) -> None:
        if header is not None:
            self.message(header)
        if not self.has_quit:
            self.set_trace(sys._getframe(1))

    def is_visible(self, frame: FrameType) -> bool:
        is_generated = frame.f_code.co_filename.startswith("<")  # such as a dataclass's `__eq__`
        return origin_of(frame.f_globals).is_checked and not is_generated

    def stop_here(self, frame: FrameType) -> bool:
        return not self.is_muted and self.is_visible(frame) and super().stop_here(frame)

    def break_here(self, frame: FrameType) -> bool:
        return not self.is_muted and super().break_here(frame)

    def get_stack(self, f: Any, t: Any) -> tuple[list[tuple[FrameType, int]], int]:
        stack, position = super().get_stack(f, t)
        current = stack[position]
        shown: list[tuple[FrameType, int]] = []
        for entry in stack:
            if entry[0].f_code is run_steps.__code__:
                shown.clear()
            elif entry is current or self.is_visible(entry[0]):
                shown.append(entry)
        return shown, shown.index(current)

    def interaction(self, *arguments: Any) -> None:
        if self.heading:
            self.message(self.heading)
            self.heading = ""
        # Undo what the user's commands have recorded as effects of the handler. Otherwise printing
        # the time would request a finer clock, and a forbidden call would end the run.
        effects: Any = CURRENT.value
        before = effects and (effects.precision.needed, effects.refusal)
        super().interaction(*arguments)
        if effects is not None:
            effects.precision.needed, effects.refusal = before

    def do_quit(self, arg: str) -> bool:
        """Stop debugging. No exception is raised, since the program might catch it."""
        self.has_quit = True
        self.clear_all_breaks()
        self.set_continue()
        return True

    do_q = do_exit = do_quit

    def do_EOF(self, arg: str) -> bool:  # noqa: N802
        self.message("")
        return self.do_quit(arg)


def debug(trace: Trace, only_step: int | None = None) -> str | None:
    """Run the trace, and stop at its breakpoints. Return a note if it cannot be run to its end."""
    assert isinstance(trace.system, System)
    builder = trace.system.builder()
    debugger = Debugger()
    hook = own_hook() or debugger.hook
    # The clock ticks before a step share that step's heading.
    headings = [(0, "step 0: the nodes start")]
    for step in trace.steps:
        heading = escape_controls(f"step {step.number}: {step}")
        headings += [(step.number, heading)] * (len(step.ticks) + 1)
    skipping = SkippedBreakpoints()
    done = 0  # the number of headings whose step has run
    has_begun = False

    def mute(is_muted: bool) -> None:
        number, _ = headings[min(done, len(headings) - 1)]
        debugger.is_muted = is_muted or only_step not in (None, number)
        mute_debugpy(debugger.is_muted)
        sys.breakpointhook = skipping if debugger.is_muted else hook

    def run(model: Model) -> None:
        nonlocal done, has_begun
        if has_begun:  # what is typed at the prompt may end the run, but must not restart it
            return
        recorded = dry_run(builder, model, trace)
        has_begun = True
        with suppress(RebuildModel, *CANNOT_GO_ON), at_terminal(debugger.stdout):
            try:
                stages = run_steps(builder, model, recorded, trace.property, mute)
                for _, debugger.heading in headings:
                    mute(False)
                    if next(stages, None) is None or debugger.has_quit:
                        return
                    done += 1
                debugger.heading = f"at the end: {trace.property}"
                next(stages, None)
            finally:
                mute(True)

    with debugpy_muted(), trace.system.runtime.uncollected(), suppress(*CANNOT_GO_ON):
        builder.with_model(run)
    if debugger.has_quit or done == len(headings):
        return None
    return f"the debugged run ends in step {headings[done][0]}"


def own_hook() -> Callable[..., Any] | None:
    """Return the hook of PYTHONBREAKPOINT or of the editor, or None for pdb. Raises UsageError."""
    name = debugger_name() or ("debugpy.breakpoint" if attached_debugpy() else "")
    if name in ("", "pdb.set_trace"):
        return None
    try:
        return resolve_name(name if "." in name else f"builtins.{name}")  # type: ignore[no-any-return]
    except (ImportError, AttributeError, ValueError) as error:
        raise UsageError(f"PYTHONBREAKPOINT={name} cannot be imported: {error}") from None


def live_lockstep(builder: ModelBuilder, model: Model) -> NetworkLockstep:
    lockstep = lockstep_for(builder, model, None, NO_CLAIMS)
    assert isinstance(lockstep, NetworkLockstep)
    return lockstep


def dry_run(builder: ModelBuilder, model: Model, trace: Trace) -> RecordedRun:
    with HandlerOutput().diverted():
        runner = LiveRerun(model, str, live_lockstep(builder, model))
        path = path_in(model, trace)
        state = model.initial_states[path.initial]
        runner.start(state)
        steps = []
        with suppress(Unrepeatable, Inconclusive):
            for index in path.steps:
                after = attempt(model, index, state, str)
                runner.step(index, after)
                taken = tuple(runner.executor.choice_source.taken)
                steps.append((runner.lockstep.counterparts[index], taken))
                if isinstance(after, tuple):
                    state = after
    return RecordedRun(runner.random_state, steps)


def run_steps(
    builder: ModelBuilder,
    model: Model,
    recorded: RecordedRun,
    name: str | None,
    note_rebuild: Callable[[bool], None],
) -> Iterator[bool]:
    """Run the recorded steps, and then evaluate the property `name`.

    Yields once after the start, and once after each step.
    """
    executor = live_lockstep(builder, model).executor
    if (objects := executor.objects) is not None:
        # If a handler defers its input, the node is rebuilt by replaying its earlier inputs. Tell
        # the caller, which mutes the replay.
        objects.before_rebuild = partial(note_rebuild, True)
        objects.on_rebuild = lambda _: note_rebuild(False)
    executor.rng.setstate(recorded.random_state)
    state = executor.start()
    yield True
    for index, choices in recorded.steps:
        next(executor.choice_source.runs(choices))
        after = attempt(executor.model, index, state, str)
        if after is not None and not isinstance(after, tuple):
            return
        state = after or state
        yield True
    if name in executor.direct:
        executor.is_flagged(name, state)


@contextmanager
def at_terminal(stdout: IO[str]) -> Iterator[None]:
    """Let a debugger prompt and wait within a step, and remove its trace function afterwards."""

    def read_line(prompt: object = "") -> str:
        rule, THIS_THREAD.program_rule = THIS_THREAD.program_rule, None  # the rule forbids `input`
        try:
            with redirect_stdout(stdout):
                return INPUT(prompt)
        finally:
            THIS_THREAD.program_rule = rule

    with ExitStack() as undo, untimed_calls(), output_shown():
        undo.enter_context(Tracing(sys.gettrace()))
        undo.callback(setattr, builtins, "input", builtins.input)
        builtins.input = read_line
        yield
