"""Render the pages of `roamcheck explore`, in which the user steps through a model in the browser.

A page shows an execution and its possible next steps. A short search, the look-ahead, tells whether
the selected property can still be violated after each next step.

The URL lists the steps taken, so the browser's history and bookmarks work. Steps have permanent ids
there. Their indices can shift, since the model is rebuilt when a new branch of a handler is found.

A *widened* model has its durations rounded outwards to whole clock ticks. It may allow steps that
the exact durations rule out.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache
from hashlib import sha256
from itertools import count
from pathlib import Path
from threading import Lock
from typing import Any
from urllib.parse import urlencode

from roamcheck.checker.core.results.assembly import failure_of
from roamcheck.checker.core.results.rebuilt import indices_in, path_in, position_in
from roamcheck.checker.core.results.replay import (
    Execution,
    build_trace,
    why_disabled,
    with_violation,
)
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.system import T
from roamcheck.checker.counterexamples.traces.elapsed import is_tick
from roamcheck.checker.counterexamples.traces.execution import execute_step
from roamcheck.checker.counterexamples.traces.links import LinkSlots
from roamcheck.checker.counterexamples.traces.outlook import LIVENESS_KINDS, SUPPORTED_KINDS
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep, live_node, with_times
from roamcheck.checker.counterexamples.traces.widened import ImpossibleTiming, extended
from roamcheck.checker.engines import auto
from roamcheck.checker.executions.lazy_graph import LazyGraph
from roamcheck.checker.executions.outlook import Lookahead, Prospect
from roamcheck.checker.support.html import escape
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.verdict import Violated
from roamcheck.model.interface import (
    Disabled,
    Model,
    Predicate,
    Property,
    PropertyKind,
    State,
    Step,
    StepContext,
    StepKind,
)
from roamcheck.nodes.errors import HandlerError, RebuildModel, ReplayMismatch, UsageError
from roamcheck.nodes.snapshot import Snapshot
from roamcheck.nodes.violation import Violation

from . import page
from .condition import example_condition, parse
from .export import view_of
from .view import Row, TraceView

LOOKAHEAD_BUDGET = 200_000  # transitions tried per next step, so that pages load quickly
MAX_SEARCH_STATES = 200_000  # the limit of the search for a state that meets a condition
MAX_NEXT_STEPS = 40
MAX_TICKS_PER_CLICK = 1_000
MAX_RESTORED_NODES = 4_096


def file_digests(files: Iterable[str]) -> dict[str, str]:
    """Return the SHA-256 of each file, or "" for one that cannot be read."""
    digests = {}
    for file in files:
        try:
            digests[file] = sha256(Path(file).read_bytes()).hexdigest()
        except OSError:
            digests[file] = ""
    return digests


def edit_notice(loaded: Mapping[str, str]) -> str:
    """Return a warning that names the files whose digests differ from `loaded`, or ""."""
    current = file_digests(loaded)
    edited = ", ".join(Path(file).name for file in loaded if current[file] != loaded[file])
    if not edited:
        return ""
    return (
        f"{edited} changed after the model was loaded. This page still shows the old model;"
        " restart roamcheck explore to load the new one."
    )


def disabled_if_raising(step: Step) -> Step:
    """Return a copy of `step` that counts as disabled whenever its handler raises an exception.

    The exception would otherwise end a search.
    """

    def act(context: StepContext) -> Disabled | None:
        try:
            return step.act(context)
        except HandlerError:
            return Disabled("no handler raises")

    return replace(step, act=act)


def with_time(trace: Trace, step: TraceStep) -> TraceStep:
    """Return `step` with the time at which it happens after `trace`. Raises ImpossibleTiming."""
    if not trace.is_widened:
        return next(with_times([step], trace.time or 0))
    timed = extended(trace, *[replace(step, count=1)] * step.count).steps[-1]
    elapsed = max(0, round((timed.time or 0) - (trace.time or 0), 6))
    return replace(step, time=timed.time, elapsed=elapsed, real_states=timed.real_states)


class Explorer:
    """Renders the explorer's pages for one model.

    In its methods, `path` is the execution on the page, as the indices of an initial state and of
    steps. `selected` names the property that the page tracks. `lookaheads` maps each property to a
    bounded search that tells whether the property can still be violated from a state.
    """

    def __init__(
        self, result: Result, token: str, digests: Mapping[str, str] | None = None
    ) -> None:
        """Take the model and the counterexamples from `result`. Raises UsageError without a model.

        `token` is the secret prefix of every URL. `digests` has the hash of each source file, so
        that pages can warn when one has been edited.
        """
        if result.model is None:
            raise UsageError(f"{result.system.name}: {result.system.why_not_applicable()}")
        self.builder = result.system.builder()
        self.root = f"/{token}/"
        self.lock = Lock()  # requests arrive on several threads
        # A witness shows that a goal is reachable, so it is not a counterexample.
        self.traces = {name: t for name, t in result.traces.items() if not t.is_witness}
        # Maps a step's (action, arguments) to its id in URLs. Ids survive a rebuild of the model.
        self.step_ids: dict[Hashable, int] = {}
        # Maps each id in a URL back to its step.
        self.steps_by_id: dict[int, Step] = {}
        self.digests = digests or {}  # the hashes of the model's files when it was loaded
        # Turns a node's snapshot back into an object.
        self.restore = lru_cache(MAX_RESTORED_NODES)(live_node)  # callers must not modify it
        if result.failure is None:
            self.load(result.model)
        else:  # a handler raised, and `result.model` may lack that step, so rebuild the model
            self.builder.with_model(self.load)

    def load(self, model: Model) -> None:
        """Use this build of the model from now on. Steps of earlier builds keep their ids."""
        self.model = model
        # By step index, the id that URLs use. A step is recognized by its action and arguments.
        self.ids = [
            self.step_ids.setdefault((step.action, step.arguments), len(self.step_ids))
            for step in model.steps
        ]
        self.steps_by_id |= zip(self.ids, model.steps, strict=True)
        # Each property's counterexample, translated to the step indices of `model`.
        self.counterexamples = {name: path_in(model, trace) for name, trace in self.traces.items()}
        # The state graph, expanded on demand and shared by the look-aheads.
        self.graph = LazyGraph(self.model)
        # The budget counts transitions, and each state tries every step of the model.
        max_states = max(200, LOOKAHEAD_BUDGET // max(1, len(self.model.steps)))
        self.lookaheads = {
            prop.name: Lookahead(self.model, prop, max_states, self.graph)
            for prop in self.model.properties
            if prop.kind in SUPPORTED_KINDS and prop.predicates
        }

    def respond(
        self, render: Callable[[Execution, str], T], address: Execution, selected: str
    ) -> T:
        """Return what `render` gives for the execution in a URL, rebuilding the model if needed.

        `address` lists the execution's steps by their permanent ids. `render` receives the same
        execution with the current model's step indices, and `selected`.
        """

        def attempt(model: Model) -> T:
            if model is not self.model:
                self.load(model)
            try:
                steps = indices_in(model, (self.steps_by_id[number] for number in address.steps))
            except KeyError:
                steps = (-1,)  # an unknown id; `self.trace` rejects this index
            return render(Execution(steps, address.initial), selected)

        with self.lock:
            # RebuildModel means that the model is outdated. `with_model` then rebuilds it and calls
            # `attempt` again.
            with suppress(RebuildModel):
                return attempt(self.model)
            return self.builder.with_model(attempt)

    def query(self, path: Execution, selected: str) -> dict[str, object]:
        """Return the URL parameters that encode a path and the selected property."""
        steps = ".".join(str(self.ids[index]) for index in path.steps)
        return {"from": path.initial, "run": steps, "of": selected}

    def address(self, path: Execution, selected: str, page: str = "") -> str:
        """Return the URL of the state at the end of `path`."""
        return f"{self.root}{page}?" + urlencode(self.query(path, selected))

    def link(self, path: Execution, selected: str, text: str, page: str = "") -> str:
        """Return an HTML link to the state at the end of `path`."""
        return f'<a href="{escape(self.address(path, selected, page))}">{escape(text)}</a>'

    # ---- the page of a state ---------------------------------------------------------------------

    def page(self, path: Execution, selected: str, error: str = "") -> str:
        """Return the page that shows the execution `path` and the steps enabled after it.

        `error` is a message to show below the search box.
        """
        selectable = [*self.counterexamples, *self.lookaheads]
        if selected not in selectable:
            selected = selectable[0] if selectable else ""
        trace = self.trace(path, selected)
        states = trace.vectors
        state = trace.vectors[-1]
        impossible: list[str] = []
        successors = [*self.successor_steps(trace, impossible.append)][:MAX_NEXT_STEPS]
        first_visit = states.index(state)
        # The execution has closed a cycle if its last state also occurred earlier. That does not
        # hold in a widened model, whose equal states may differ in exact time.
        is_cycle = trace.violation is None and first_visit < trace.length and not trace.is_widened
        view = view_of(replace(trace, loop_start=first_visit) if is_cycle else trace, successors)
        # No later step undoes the violation of a safety property.
        has_failed = (
            selected in self.first_violations(states)
            and self.lookaheads[selected].property.kind not in LIVENESS_KINDS
        )
        # Mark each next step with whether the selected property can still be violated after it.
        marks = [
            Prospect.MUST_FAIL if s.error or has_failed else self.outlook_label(s.after, selected)
            for s in successors
        ]
        if trace.is_widened:  # the look-ahead ignores whether exact durations allow a failure
            marks = [Prospect.MIGHT_FAIL if m is Prospect.CAN_FAIL else m for m in marks]
        if trace.violation is None:
            # Count waiting only once: keep the single clock tick, and skip the longer wait.
            single_marks = [m for s, m in zip(successors, marks, strict=True) if s.count == 1]
            view = self.with_progress_headline(view, trace, selected, single_marks)
            view = self.with_earlier_violation(view, states)
        if is_cycle:
            detail = f"This is the same state as after step {first_visit}."
            sentence = f"After {len(path.steps)} steps, the execution has completed a cycle."
            view = replace(view, sentence=sentence, detail=detail, is_failure=False)
        choices = zip(successors, view.next_rows, marks, strict=True)
        return page.render_page(
            view,
            side=self.render_sidebar(path, selected, error, states),
            end=self.render_next_steps(path, state, selected, choices, impossible),
            navigation=self.render_navigation(path, selected),
            notice=edit_notice(self.digests),
        )

    def trace(self, path: Execution, preferred: str = "") -> Trace:
        """Return the trace of `path`, marked with a property that it violates, if any.

        An exception takes precedence, and then the property `preferred`.
        """
        is_known = all(0 <= index < len(self.model.steps) for index in path.steps)
        if not is_known or not 0 <= path.initial < len(self.model.initial_states):
            raise UsageError("the model has no such step or initial state")
        trace = build_trace(self.builder.system, self.model, path, engine="explore")
        if any(step.error for step in trace.steps[:-1]):
            raise UsageError("no step can follow an exception")
        names = [NO_EXCEPTION, preferred, *self.counterexamples, *self.lookaheads]
        # `with_violation` raises ReplayMismatch if the trace does not violate the property.
        for name in dict.fromkeys(names):
            # The path is a counterexample that the check found: reuse its cycle and violation.
            if self.counterexamples.get(name) == path:
                known = self.traces[name]
                loop = known.loop_start and position_in(self.model, known, known.loop_start)
                with suppress(ReplayMismatch):
                    return with_violation(trace, name, loop, known.violation)
            if name in (NO_EXCEPTION, *self.lookaheads):
                with suppress(ReplayMismatch):
                    # Check the path as a finite trace: no cycle, and no particular violation.
                    return with_violation(trace, name, None, None)
        return trace

    def successor_steps(
        self, trace: Trace, on_impossible: Callable[[str], None] = lambda _: None
    ) -> Iterator[TraceStep]:
        """Yield the steps that can follow the trace, numbered as rows of the chart.

        If the exact durations rule a step out, call `on_impossible` with the reason instead.
        """
        state = trace.vectors[-1]
        indices = [] if trace.error else self.graph.enabled(self.graph.node_of(state))
        numbers = count(trace.length + 2)  # a heading takes the row after the last step
        # Network partitions are numerous, so put them last, where MAX_NEXT_STEPS cuts the list.
        for index in sorted(indices, key=lambda i: self.model.steps[i].action == "partition"):
            # The step number 0 is a placeholder, which is replaced below.
            step = execute_step(self.builder.system.presenter, self.model, 0, index, state)
            if isinstance(step, TraceStep):  # a clock tick is disabled while an event is due
                step = trace.following(trace.steps[-1] if trace.steps else None, step)
                # A clock tick is offered twice: once alone, and once repeated until something
                # changes.
                for option in (step, *self.longer_wait(step)):
                    try:
                        yield replace(with_time(trace, option), number=next(numbers))
                    except ImpossibleTiming as impossible:
                        on_impossible(f"{option.step}: {impossible.conflict}")

    def longer_wait(self, tick: TraceStep) -> Iterator[TraceStep]:
        """Yield a step that repeats the clock tick `tick` until the set of enabled steps changes.

        Its `count` is the number of ticks. Yield nothing for a single tick, or for any other step.
        """
        enabled = self.graph.enabled(self.graph.node_of(tick.before))
        while is_tick(tick.step) and tick.count < MAX_TICKS_PER_CLICK:
            if tick.error or self.graph.enabled(self.graph.node_of(tick.after)) != enabled:
                break
            # Only the resulting state is used, so the step number 0 is a placeholder.
            later = execute_step(tick.presenter, self.model, 0, tick.index, tick.after)
            if isinstance(later, Disabled) or later.error:
                break
            tick = replace(
                tick.followed_by(later),
                number=tick.number,
                previous=tick.previous,
                names=tick.names,
            )
        if tick.count > 1:
            yield tick

    def nodes(self, state: State) -> dict[str, Any]:
        """Return the node objects by name, for conditions to read."""
        nodes = self.builder.system.presenter.nodes(self.model, state).items()
        return {name: self.restore(n) if isinstance(n, Snapshot) else n for name, n in nodes}

    def outlook_label(self, state: State, selected: str) -> Prospect:
        if selected not in self.lookaheads:
            return Prospect.UNKNOWN
        outlook = self.lookaheads[selected].outlook_from(state)
        if outlook is None:
            return Prospect.UNKNOWN
        # Never call a step safe if a node reads a clock: a clock value that the search does not try
        # may cause a violation.
        if self.builder.system.learned.clock_readers:
            return Prospect.UNKNOWN if outlook.violation_distance is None else Prospect.CAN_FAIL
        return Prospect.of(outlook)

    def with_progress_headline(
        self, view: TraceView, trace: Trace, selected: str, marks: list[Prospect]
    ) -> TraceView:
        """Return `view` with the headline for an execution that has violated nothing so far.

        `marks` says, for each enabled step, whether the property `selected` can fail after it.
        """
        steps = trace.length
        failing = Prospect.MIGHT_FAIL, Prospect.CAN_FAIL, Prospect.MUST_FAIL
        risky = sum(mark in failing for mark in marks)
        position = "At the start" if not steps else f"After {steps} step{'s' * (steps > 1)}"
        enabled = f"{len(marks)} {'step is' if len(marks) == 1 else 'steps are'} enabled"
        if not marks:
            detail = "No step is enabled."
        elif risky:
            can = "might" if trace.is_widened else "can"
            detail = f"{enabled}; after {risky} of them “{selected}” {can} still be violated."
        else:
            detail = f"{enabled}."
        return replace(
            view, sentence=f"{position}, no property is violated.", detail=detail, is_failure=False
        )

    def render_next_steps(
        self,
        path: Execution,
        state: State,
        selected: str,
        choices: Iterable[tuple[TraceStep, Row, Prospect]],
        impossible: Iterable[str],
    ) -> str:
        """Return HTML with a link for each enabled step, and the list of disabled ones.

        `state` is the last state of `path`. Each of `choices` is an enabled step, its row in the
        chart, and a mark such as "safe" or "must fail" for the selected property. `impossible`
        describes the steps that the exact durations rule out.
        """
        lines = []
        for step, row, mark in choices:
            # `count` exceeds 1 for a wait of several clock ticks.
            steps_taken = path.steps + (step.index,) * step.count
            href = escape(self.address(Execution(steps_taken, path.initial), selected))
            css_class = {Prospect.MUST_FAIL: "bad", Prospect.SAFE: "safe"}.get(mark, "")
            label = escape(row.brief)
            badge = f' <i class="{css_class}">{mark}</i>'
            lines.append(
                f'<li><a href="{href}"><b>+</b><span><em>{label}</em>{badge}</span></a></li>'
            )
        heading = "Enabled steps" if lines else "No step is enabled"
        reasons = (*impossible, *self.disabled_steps(state))
        disabled = "".join(f"<li>{escape(line)}</li>" for line in reasons)
        summary = "<summary>Disabled steps</summary>"
        details = f'<details class="disabled">{summary}<ul>{disabled}</ul></details>'
        steps = f'<p class="next">{heading}</p><ol class="coming">{"".join(lines)}</ol>'
        return steps + (details if disabled else "")

    def disabled_steps(self, state: State) -> Iterator[str]:
        """Yield a line for each disabled move, clock tick or delivery, naming the unmet condition.

        A move is an action of the environment, such as a link failure. A delivery is listed only if
        its queue holds a message.
        """
        slots = LinkSlots.of(self.model)
        occupied = slots.queues(state)
        for step in self.model.steps:
            arguments = dict(step.arguments)
            if arguments.keys() & {"way", "which"}:  # another branch of a step already seen
                continue
            is_pending = (
                step.action in ("deliver", "deliver ended")
                and slots.source_queue(step, state) in occupied
            )
            is_move = is_tick(step) or step.kind in (StepKind.ENVIRONMENT, StepKind.MAY)
            if (is_move or is_pending) and (guard := why_disabled(self.model, step, state)):
                yield f"{step}: unmet guard: {guard}"

    def render_sidebar(
        self, path: Execution, selected: str, error: str, states: list[State]
    ) -> str:
        """Return HTML with the counterexample links, the search box and the property table.

        `states` are those along `path`. `error` is shown below the search box.
        """
        shortcuts = [self.link(target, name, name) for name, target in self.counterexamples.items()]
        # The form resubmits the current execution, so that the search starts from its end.
        hidden_inputs = "".join(
            f'<input type="hidden" name="{name}" value="{escape(str(value))}">'
            for name, value in self.query(path, selected).items()
        )
        example = escape(example_condition(self.nodes(states[-1])))
        form = (
            f'<form action="{self.root}find">{hidden_inputs}<label>Go to the next state where'
            f' <input name="where" placeholder="{example}" autocomplete="off"></label></form>'
        )
        error_html = f'<p class="bad">{escape(error)}</p>' if error else ""
        links = f"<p>Go to the counterexample for {' · '.join(shortcuts)}</p>" if shortcuts else ""
        return f"{links}{form}{error_html}{self.render_properties(path, states)}"

    def first_violations(self, states: list[State]) -> dict[str, int]:
        """Return, for each property violated so far, the first step that violates it.

        `states` are those of an execution, so index n is the state after step n.
        """
        first_steps = {}
        for name, lookahead in self.lookaheads.items():
            nodes = (lookahead.graph.node_of(state) for state in states)
            number = next((n for n, node in enumerate(nodes) if lookahead.violation_in(node)), None)
            if number is not None:
                first_steps[name] = number
        return first_steps

    def with_earlier_violation(self, view: TraceView, states: list[State]) -> TraceView:
        """Return the view with a headline for a violation in an earlier state, if there is one."""
        violated = self.first_violations(states)
        if not violated:
            return view
        name = min(violated, key=lambda name: violated[name])
        sentence = f"Step {violated[name]} violated “{name}”; the current state does not."
        return replace(view, sentence=sentence, is_failure=True)

    def render_properties(self, path: Execution, states: list[State]) -> str:
        """Return an HTML table that says which properties the execution has violated so far."""
        rows = []
        violated = self.first_violations(states)
        for name in self.lookaheads:
            bad = "bad" if name in violated else ""
            verdict = f"violated in step {violated[name]}" if name in violated else "holds so far"
            rows.append(f'<tr><td>{self.link(path, name, name)}<td class="{bad}">{verdict}')
        for other in self.model.properties:
            if other.name not in self.lookaheads:
                rows.append(f"<tr><td>{escape(other.name)}<td>not tracked here; use check")
        table = f"<summary>Properties</summary><table>{''.join(rows)}</table>"
        return f'<details class="so-far">{table}</details>'

    def render_navigation(self, path: Execution, selected: str) -> str:
        """Return the links to undo a step, restart, save the trace and switch initial states."""
        links = []
        if path.steps:
            before = Execution(path.steps[:-1], path.initial)
            links.append(self.link(before, selected, "undo the last step"))
            links.append(self.link(Execution((), path.initial), selected, "restart"))
            links.append(self.link(path, selected, "save as a trace", "trace"))
        initial_count = len(self.model.initial_states)
        if initial_count > 1:
            other = Execution((), (path.initial + 1) % initial_count)
            links.append(self.link(other, selected, f"next of {initial_count} initial states"))
        return " · ".join(links)

    # ---- searching for a state -------------------------------------------------------------------

    def find(self, path: Execution, condition: str) -> Execution | str:
        """Return `path` extended to the nearest state that satisfies `condition`.

        If no such path is found, return a sentence that says why. Raises ConditionError.
        """
        state = self.trace(path).vectors[-1]
        holds = parse(condition, self.nodes(state))

        def check(values: State) -> Violation | None:
            return Violation(condition) if holds(self.nodes(values)) else None

        # The shortest counterexample to "the condition is never true" ends in the nearest state.
        all_slots = tuple(range(len(self.model.layout.slots)))
        goal = Property("found", PropertyKind.EVERY_STATE, (Predicate(all_slots, check),))
        model = replace(self.model, initial_states=(state,), properties=(goal,))
        # If the model has mutable nodes (stored as `Snapshot`), skip the steps that raise, so that
        # an exception does not end the search.
        if any(isinstance(getattr(value, "node", None), Snapshot) for value in state):
            model = replace(model, steps=tuple(map(disabled_if_raising, model.steps)))
        explored = auto.explore(model, max_states=MAX_SEARCH_STATES, first=True)
        failure = failure_of(model, explored)  # may raise RebuildModel
        verdict = explored.verdicts["found"]
        if isinstance(verdict, Violated):
            found = Execution((*path.steps, *verdict.counterexample.steps), path.initial)
            try:
                self.trace(found)
            except ImpossibleTiming as impossible:
                return (
                    f"The shortest path to {condition} is impossible: {impossible.conflict}."
                    " Another path may be possible."
                )
            return found
        if failure is not None:
            return f"The search for {condition} stopped at an exception: {failure.violation}"
        if explored.complete and self.builder.system.learned.clock_readers:
            return f"No state at a whole tick, up to time_limit, satisfies {condition}"
        if explored.complete:
            return f"No state reachable from here satisfies {condition}"
        searched = explored.counts.states
        return f"The search stopped after {searched:,} states; none satisfies {condition}"
