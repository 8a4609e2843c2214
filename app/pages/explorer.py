"""Render the pages of `roamcheck explore`, in which the user steps through a model in the browser.

A page shows an execution and its possible next steps. A short search, the look-ahead, tells whether
the selected property can still be violated after each next step.

The URL lists the steps taken, so the browser's history and bookmarks work. Steps have permanent ids
there. Their indices can shift, since the model is rebuilt when a new branch of a handler is found.

A *widened* model has its durations rounded outwards to whole clock ticks. It may allow steps that
the exact durations rule out.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import lru_cache, partial
from itertools import chain, count, islice
from pathlib import Path
from threading import Lock
from typing import Any, cast
from urllib.parse import urlencode

from roamcheck.checker.core.results.assembly import failure_of
from roamcheck.checker.core.results.rebuilt import indices_in, path_in, position_in
from roamcheck.checker.core.results.replay import (
    Execution,
    build_trace,
    with_violation,
)
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.counterexamples.traces.elapsed import is_tick
from roamcheck.checker.counterexamples.traces.execution import execute_step
from roamcheck.checker.counterexamples.traces.outlook import LIVENESS_KINDS, SUPPORTED_KINDS
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep, live_node, with_times
from roamcheck.checker.counterexamples.traces.widened import ImpossibleTiming, extended
from roamcheck.checker.counterexamples.wording.display import display_name
from roamcheck.checker.engines import auto
from roamcheck.checker.executions.lazy_graph import HandlerRaised, LazyGraph
from roamcheck.checker.executions.outlook import Lookahead, Prospect
from roamcheck.checker.support.html import escape
from roamcheck.checker.support.text import plural, truncate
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
    fire,
)
from roamcheck.nodes.errors import HandlerError, RebuildModel, ReplayMismatch, UsageError
from roamcheck.nodes.masking import masked
from roamcheck.nodes.snapshot import Snapshot
from roamcheck.nodes.support.hashing import text_hash
from roamcheck.nodes.violation import Violation

from . import page
from .choices import Label, disabled_steps, distinct_labels, step_name
from .condition import ConditionError, is_condition, panel_test, parse
from .export import page_presenter, view_of
from .view import TraceView

LOOKAHEAD_BUDGET = 200_000  # transitions tried per next step, so that pages load quickly
MAX_SEARCH_STATES = 200_000  # the limit of the search for a text or a condition
MAX_NEARBY_STATES = 5_000  # the states in which to look for a field before calling it unknown
MAX_PANELS_FIRST = 50  # the states whose panels are searched before a condition is evaluated
MAX_UNDECIDED_LOOKAHEADS = 40  # per page; each has used up its whole budget
MAX_TICKS_PER_CLICK = 1_000
MAX_RESTORED_NODES = 4_096
FAILING = (Prospect.MIGHT_FAIL, Prospect.CAN_FAIL, Prospect.MUST_FAIL)


def file_digests(files: Iterable[str]) -> dict[str, str]:
    """Return the hash of each file, or "" for one that cannot be read."""
    digests = {}
    for file in files:
        try:
            digests[file] = text_hash(Path(file).read_bytes())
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


def with_detail(view: TraceView, sentence: str) -> TraceView:
    separator = "\n" if "\n" in view.detail else " "  # several lines may be a table
    return replace(view, detail=f"{view.detail}{separator}{sentence}".strip())


def own_assets() -> str:
    """Return the style and the script that the explorer adds to the page of a trace."""
    style = (page.ASSETS / "explorer.css").read_text(encoding="utf-8")
    script = (page.ASSETS / "explorer.js").read_text(encoding="utf-8")
    return f"<style>{style}</style><script>{script}</script>"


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
        self.file_name = f"{result.system.name}.explored.jsonl"  # of a saved trace
        self.lock = Lock()  # requests arrive on several threads
        # The names of the properties, in the order in which the terminal prefers to report them.
        self.ranked = sorted(result.properties, key=result.relevance)
        # A witness shows that a goal is reachable, so it is not a counterexample.
        traces = {name: result[name].trace for name in self.ranked}
        self.traces = {name: t for name, t in traces.items() if t and not t.is_witness}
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
        ranks = {name: rank for rank, name in enumerate(self.ranked)}
        self.lookaheads = {
            prop.name: Lookahead(self.model, prop, max_states, self.graph)
            for prop in sorted(model.properties, key=lambda each: ranks.get(each.name, len(ranks)))
            if prop.kind in SUPPORTED_KINDS and prop.predicates
        }
        # A `leads_to` property depends on the path, so it has no look-ahead, but can be judged.
        self.responses = [p.name for p in model.properties if p.kind is PropertyKind.LEADS_TO]

    def respond[T](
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

    def page(self, path: Execution, selected: str, condition: str = "", error: str = "") -> str:
        """Return the page that shows the execution `path` and the steps enabled after it.

        If a search has something to say, `condition` stays in the search box, above the `error`.
        """
        selected = self.tracked(selected)
        trace = self.trace(path, selected)
        states = trace.vectors
        violated = self.first_violations(states)
        impossible: list[str] = []
        successors = [*self.successor_steps(trace, impossible.append)]
        first_visit = states.index(states[-1])
        # The execution has closed a cycle if its last state also occurred earlier. That does not
        # hold in a widened model, whose equal states may differ in exact time.
        is_cycle = trace.violation is None and first_visit < trace.length and not trace.is_widened
        view = view_of(replace(trace, loop_start=first_visit) if is_cycle else trace, successors)
        marks = [*self.marks(successors, selected, selected in violated)]
        if trace.is_widened:  # the look-ahead ignores whether exact durations allow a failure
            marks = [Prospect.MIGHT_FAIL if m is Prospect.CAN_FAIL else m for m in marks]
        if trace.violation is None:
            # Count waiting only once: keep the single clock tick, and skip the longer wait.
            single_marks = [m for s, m in zip(successors, marks, strict=True) if s.count == 1]
            position = f"After {plural(trace.length, 'step')}" if trace.length else "At the start"
            sentence = f"{position}, no {'required ' if violated else ''}property is violated."
            detail = self.enabled_sentence(trace, selected, single_marks, selected in violated)
            if is_cycle:  # which may violate a liveness property, if it is fair
                sentence = f"{position}, the execution has completed a cycle."
                detail = f"This is the same state as after step {first_visit}. {detail}"
            view = replace(view, sentence=sentence, detail=detail, is_failure=False)
        view = self.with_verdicts(view, trace, selected, violated)
        labels = distinct_labels(successors, view.next_rows)
        choices = zip(successors, labels, marks, strict=True)
        disabled = [*map(escape, impossible), *disabled_steps(self.model, states[-1])]
        return page.render_page(
            view,
            side=self.render_search(path, selected, states[-1], condition, error)
            + self.render_properties(path, selected, violated),
            end=self.render_next_steps(path, selected, choices, disabled) + own_assets(),
            navigation=self.render_navigation(path, selected, trace),
            notice=edit_notice(self.digests),
        )

    def tracked(self, selected: str) -> str:
        """Return `selected` if it names a property, or else the one that the terminal reports."""
        names = [*self.counterexamples, *self.lookaheads]
        if selected in names:
            return selected
        return next(filter(self.is_required, names), names[0] if names else "")

    def is_required(self, name: str) -> bool:
        system = self.builder.system
        return system.is_required(name) or name in system.selected

    def label(self, name: str) -> str:
        """Return a property's name as the terminal shows it, with any "(not required)"."""
        system = self.builder.system
        return system.label(name) if not self.is_required(name) else display_name(name, system)

    def headline_candidates(self, selected: str, violated: Collection[str]) -> list[str]:
        """Return the properties that the headline may report, the most important first.

        `violated` has those that the execution has violated so far. A property that is not
        required is reported only if it is selected, and no required one has failed.
        """
        names = dict.fromkeys([selected, *self.counterexamples, *self.lookaheads, *self.responses])
        if any(map(self.is_required, violated)):
            return [*filter(self.is_required, names)]
        return [name for name in names if name == selected or self.is_required(name)]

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
        violated = self.first_violations(trace.vectors)
        names = [NO_EXCEPTION, *self.headline_candidates(preferred, violated)]
        if self.counterexamples.get(preferred) == path:  # the user has asked for this very failure
            names.insert(1, preferred)
        # `with_violation` raises ReplayMismatch if the trace does not violate the property.
        for name in dict.fromkeys(names):
            # The path is a counterexample that the check found: reuse its cycle and violation.
            if self.counterexamples.get(name) == path:
                known = self.traces[name]
                loop = known.loop_start and position_in(self.model, known, known.loop_start)
                with suppress(ReplayMismatch):
                    return with_violation(trace, name, loop, known.violation)
            if name in (NO_EXCEPTION, *self.lookaheads, *self.responses):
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
        indices = [] if trace.error else self.enabled(state)
        numbers = count(trace.length + 2)  # a heading takes the row after the last step
        # Network partitions are numerous, so put them last.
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
                        name = step_name(self.model, option.step)
                        on_impossible(f"{name}: {impossible.conflict}")

    def longer_wait(self, tick: TraceStep) -> Iterator[TraceStep]:
        """Yield a step that repeats the clock tick `tick` until the set of enabled steps changes.

        Its `count` is the number of ticks. Yield nothing for a single tick, or for any other step.
        """
        enabled = self.enabled(tick.before)
        while is_tick(tick.step) and tick.count < MAX_TICKS_PER_CLICK:
            if tick.error or self.enabled(tick.after) != enabled:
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

    def enabled(self, state: State) -> list[int]:
        return self.graph.enabled(self.graph.node_of(state))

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

    def marks(
        self, steps: Iterable[TraceStep], selected: str, is_violated: bool
    ) -> Iterator[Prospect]:
        """Yield, for each next step, whether the property `selected` can be violated after it."""
        # No later step undoes the violation of a safety property.
        has_failed = is_violated and self.lookaheads[selected].property.kind not in LIVENESS_KINDS
        undecided = 0
        for step in steps:
            if step.error or has_failed:
                yield Prospect.MUST_FAIL
            elif undecided >= MAX_UNDECIDED_LOOKAHEADS:
                yield Prospect.UNKNOWN
            else:
                mark = self.outlook_label(step.after, selected)
                undecided += mark is Prospect.UNKNOWN
                yield mark

    def enabled_sentence(
        self, trace: Trace, selected: str, marks: list[Prospect], is_violated: bool
    ) -> str:
        """Return a sentence that counts the enabled steps, each of which has one of `marks`."""
        if not marks:
            return "No step is enabled."
        enabled = f"{plural(len(marks), 'step')} {'is' if len(marks) == 1 else 'are'} enabled"
        risky = sum(mark in FAILING for mark in marks)
        if is_violated or not risky:
            return f"{enabled}."
        at_least = "at least " if Prospect.UNKNOWN in marks else ""
        which = "it" if len(marks) == 1 else f"{at_least}{risky} of them"
        can = "might" if trace.is_widened else "can"
        return f"{enabled}; after {which} “{self.label(selected)}” {can} be violated."

    def with_verdicts(
        self, view: TraceView, trace: Trace, selected: str, violated: Mapping[str, int]
    ) -> TraceView:
        """Return `view` with the violations that the trace itself does not report.

        `violated` has the first step that violates each property. An earlier violation becomes the
        headline if the last state has none.
        """
        reported = trace.property
        if trace.violation is None:
            reported = self.earlier_violation(selected, violated)
            if reported is not None:
                sentence = self.earlier_violation_sentence(reported, violated[reported])
                view = replace(view, sentence=sentence, is_failure=True)
        elif reported and not self.is_required(reported):
            view = with_detail(view, f"“{reported}” is not required.")
        others = ", ".join(self.label(name) for name in violated if name != reported)
        if others:
            view = with_detail(view, f"{'Also violated' if reported else 'Violated'}: {others}.")
        return view

    def earlier_violation(self, selected: str, violated: Collection[str]) -> str | None:
        """Return the property that the headline reports if the last state violates none."""
        candidates = self.headline_candidates(selected, violated)
        return next((name for name in candidates if name in violated), None)

    def earlier_violation_sentence(self, name: str, step: int) -> str:
        culprit = f"Step {step}" if step else "The initial state"
        # Only an invariant is judged in every state, and so is known to hold again.
        if self.lookaheads[name].property.kind is PropertyKind.EVERY_STATE:
            return f"{culprit} violated “{self.label(name)}”; the current state does not."
        return f"{culprit} violated “{self.label(name)}”."

    def render_next_steps(
        self,
        path: Execution,
        selected: str,
        choices: Iterable[tuple[TraceStep, Label, Prospect]],
        disabled: Sequence[str],
    ) -> str:
        """Return HTML with a link for each enabled step, and the list of disabled ones.

        Each of `choices` is an enabled step, its label, and a mark such as "safe" or "must fail"
        for the selected property. The lines of `disabled` are already HTML.
        """
        lines = []
        for step, label, mark in choices:
            # `count` exceeds 1 for a wait of several clock ticks.
            steps_taken = path.steps + (step.index,) * step.count
            href = escape(self.address(Execution(steps_taken, path.initial), selected))
            css_class = {Prospect.MUST_FAIL: "bad", Prospect.SAFE: "safe"}.get(mark, "")
            outcome = f" <small>{escape(label.outcome)}</small>" if label.outcome else ""
            text = f'<em>{escape(label.text)}{outcome}</em> <i class="{css_class}">{mark}</i>'
            if mark is not Prospect.UNKNOWN:
                subject = NO_EXCEPTION if step.error else selected
                text += f" <small>for {escape(display_name(subject, self.builder.system))}</small>"
            lines.append(f'<li><a href="{href}"><b>+</b><span>{text}</span></a></li>')
        heading = "Enabled steps" if lines else "No step is enabled"
        steps = f'<p class="next">{heading}</p><ol class="coming">{"".join(lines)}</ol>'
        if not disabled:
            return steps
        items = "".join(f"<li>{line}</li>" for line in disabled)
        summary = "<summary>Disabled steps</summary>"
        return f'{steps}<details class="disabled">{summary}<ul>{items}</ul></details>'

    def render_search(
        self, path: Execution, selected: str, state: State, condition: str, error: str
    ) -> str:
        """Return HTML with the counterexample links and the search box. `path` ends in `state`."""
        shortcuts = " · ".join(
            self.link(target, name, self.label(name))
            for name, target in self.counterexamples.items()
        )
        # The form resubmits the current execution, so that the search starts from its end.
        hidden_inputs = "".join(
            f'<input type="hidden" name="{name}" value="{escape(str(value))}">'
            for name, value in self.query(path, selected).items()
        )
        example = escape(f"{next(iter(self.nodes(state)), 'NODE')}.FIELD == VALUE")
        box = f'name="where" value="{escape(condition)}" placeholder="{example}" autocomplete="off"'
        form = (
            f'<form action="{self.root}find">{hidden_inputs}<input type="hidden" name="node">'
            '<label>Find a state by text in <span id="scope">any panel</span>, or by a condition'
            f" <input {box}></label></form>"
        )
        error_html = f'<p class="bad" role="alert" id="error">{escape(error)}</p>' if error else ""
        links = f'<p id="counterexamples">Go to the counterexample for {shortcuts}</p>'
        return f"{links if shortcuts else ''}{form}{error_html}"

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

    def render_properties(self, path: Execution, selected: str, violated: Mapping[str, int]) -> str:
        """Return an HTML table that says which properties the execution has violated so far."""
        rows = []
        for name in self.lookaheads:
            bad = "bad" if name in violated else ""
            verdict = f"violated in step {violated[name]}" if name in violated else "holds so far"
            row = '<tr aria-current="true">' if name == selected else "<tr>"
            link = self.link(path, name, self.label(name))
            rows.append(f'{row}<td>{link}<td class="{bad}">{verdict}')
        for other in self.model.properties:
            if other.name not in self.lookaheads:
                rows.append(
                    f"<tr><td>{escape(self.label(other.name))}<td>not tracked here; use check"
                )
        title = "Properties"
        if selected in self.lookaheads:
            title += f" (steps are marked for {escape(self.label(selected))})"
        table = f"<summary>{title}</summary><table>{''.join(rows)}</table>"
        return f'<details class="so-far">{table}</details>'

    def without_last_choice(self, path: Execution, trace: Trace) -> Execution:
        """Return `path` without its last step, or without the whole wait in which it ends.

        A wait is what `longer_wait` offers: ticks from states in which the same steps are enabled.
        """
        steps = [self.model.steps[index] for index in path.steps]
        length = len(steps) - 1
        if trace.error is None and is_tick(steps[-1]):
            states = [self.model.initial_states[path.initial]]
            for step in steps[:-1]:
                states.append(cast(State, fire(self.model, step, states[-1])))
            enabled = self.enabled(states[-1])
            while (
                length
                and is_tick(steps[length - 1])
                and self.enabled(states[length - 1]) == enabled
            ):
                length -= 1
        return Execution(path.steps[:length], path.initial)

    def render_save(self, path: Execution, selected: str, trace: Trace) -> str:
        """Return the link that downloads the trace, and the command that replays the file.

        A stored trace must end in its violation. So if the headline reports an earlier step, the
        link leaves out the steps after it.
        """
        text = "save as a trace"
        if trace.violation is None:
            violated = self.first_violations(trace.unfolded.vectors)  # a state for each clock tick
            if name := self.earlier_violation(selected, violated):
                path = Execution(path.steps[: violated[name]], path.initial)
                selected = name
                text += ", up to the violation"
        command = page.render_command(page_presenter(trace).commands(self.file_name)[0])
        link = self.link(path, selected, text, "trace")
        return f'{link}, then <code class="inline">{command}</code>'

    def render_navigation(self, path: Execution, selected: str, trace: Trace) -> str:
        """Return the links to undo a step, restart, save the trace and switch initial states."""
        links = []
        if path.steps:
            before = self.without_last_choice(path, trace)
            links.append(self.link(before, selected, "undo the last step"))
            links.append(self.link(Execution((), path.initial), selected, "restart"))
            links.append(self.render_save(path, selected, trace))
        initial_count = len(self.model.initial_states)
        if initial_count > 1:
            other = Execution((), (path.initial + 1) % initial_count)
            links.append(self.link(other, selected, f"next of {initial_count} initial states"))
        return f'<span id="navigation">{" · ".join(links)}</span>' if links else ""

    # ---- searching for a state -------------------------------------------------------------------

    def nearby_nodes(self, state: State) -> Iterator[dict[str, Any]]:
        """Yield the nodes of the first MAX_NEARBY_STATES states from `state` on, breadth first."""
        queue = [self.graph.node_of(state)]
        seen = set(queue)
        for node in islice(queue, MAX_NEARBY_STATES):  # the queue grows during the loop
            yield self.nodes(self.graph.state(node))
            with suppress(HandlerRaised):
                targets = dict.fromkeys(target for _, target in self.graph.choices(node))
                queue += [target for target in targets if target not in seen]
                seen.update(targets)

    def find(self, path: Execution, text: str, node: str = "") -> tuple[Execution, str]:
        """Return `path` extended to the nearest state that `text` describes, and any remark.

        `text` is a condition, or else text in the panel of `node`, by default of any node. If no
        state is found, return `path` itself, and the reason as the remark.
        """
        text = text.strip()
        if not text:
            return path, "Type text from a node's panel, or a condition."
        trace = self.trace(path)
        in_panels = partial(self.find_text, path, trace, text, node)
        if not is_condition(text, self.nodes(trace.vectors[-1])):
            found, remark = in_panels(MAX_SEARCH_STATES)
            return found or path, remark
        # A panel may show text that reads like a condition, such as the host name `a.local`. That
        # is rare and panels are slow to format, so most of them are tried last.
        found, remark = in_panels(MAX_PANELS_FIRST)
        if found is None:
            found, remark = self.find_condition(path, trace, text)
        if found is None and (shown := in_panels(MAX_NEARBY_STATES))[0]:
            found, remark = shown
        return found or path, remark

    def find_text(
        self, path: Execution, trace: Trace, text: str, node: str, max_states: int
    ) -> tuple[Execution | None, str]:
        """Search for a panel that has `text`. Return the path to it or None, and any remark."""
        presenter = page_presenter(trace)
        has_text = panel_test(text)

        def shows(state: State) -> bool:
            tables = presenter.node_tables(state)
            return any(has_text(table) for name, table in tables.items() if node in ("", name))

        claim = f"shows “{truncate(masked(text), 80)}” in {f"{node}'s" if node else 'a'} panel"
        with trace.system.imports():
            steps = [n for n, state in enumerate(trace.displayed_vectors) if shows(state)]
            if trace.length in steps:  # a widened model displays other countdowns than it stores
                return path, f"This state already {claim}."
            found, remark = self.search(path, trace, shows, claim, max_states)
        if found is None:
            scope = "with rounded durations" if trace.is_widened else "reachable from here"
            remark = remark or f"No state {scope} {claim}."
            remark += f" Step {steps[-1]} of this execution does." if steps else ""
        return found, remark

    def find_condition(
        self, path: Execution, trace: Trace, text: str
    ) -> tuple[Execution | None, str]:
        """Search for a state that satisfies `text`. Return its path or None, and any remark."""
        state = trace.vectors[-1]
        claim = f"satisfies {text}"
        advice = "To find what a panel shows, type only that text."
        try:
            holds = parse(text, self.nodes(state), self.nearby_nodes(state))
        except ConditionError as error:
            return None, f"{error}. {advice}"
        found, remark = self.search(path, trace, lambda each: holds(self.nodes(each)), claim)
        # A mistake, as in `a.count != "1"`, can also make a condition true. The search then ends
        # early, so more states are tried before a literal is blamed.
        others = self.nearby_nodes(state) if found else ()
        mistake = holds.mistake(chain(map(self.nodes, trace.vectors), others))
        if mistake:
            return found, f"{remark} {mistake}. {advice}".strip()
        if found is None:
            return None, remark or f"No state reachable from here {claim}."
        return found, remark

    def search(
        self,
        path: Execution,
        trace: Trace,
        is_goal: Callable[[State], bool],
        claim: str,
        max_states: int = MAX_SEARCH_STATES,
    ) -> tuple[Execution | None, str]:
        """Return `path` extended to the nearest goal, or None, and any remark for the user.

        `trace` is the trace of `path`. `claim` says what a goal does, as in "satisfies a.done".
        None without a remark means that no goal is reachable.
        """
        state = trace.vectors[-1]

        def check(values: State) -> Violation | None:
            return Violation(claim) if is_goal(values) else None

        # The shortest counterexample to "the condition is never true" ends in the nearest state.
        all_slots = tuple(range(len(self.model.layout.slots)))
        goal = Property("found", PropertyKind.EVERY_STATE, (Predicate(all_slots, check),))
        model = replace(self.model, initial_states=(state,), properties=(goal,))
        # If the model has mutable nodes (stored as `Snapshot`), skip the steps that raise, so that
        # an exception does not end the search.
        if any(isinstance(getattr(value, "node", None), Snapshot) for value in state):
            model = replace(model, steps=tuple(map(disabled_if_raising, model.steps)))
        explored = auto.explore(model, max_states=max_states, first=True)
        failure = failure_of(model, explored)  # may raise RebuildModel
        verdict = explored.verdicts["found"]
        if isinstance(verdict, Violated):
            found = Execution((*path.steps, *verdict.counterexample.steps), path.initial)
            try:
                self.trace(found)
            except ImpossibleTiming as impossible:
                return None, (
                    f"The shortest path to a state that {claim} is impossible:"
                    f" {impossible.conflict}. Another path may be possible."
                )
            return found, f"This state already {claim}." if found == path else ""
        if failure is not None:
            return None, f"The search stopped at an exception: {failure.violation}."
        if not explored.complete:
            return (
                None,
                f"The search stopped after {explored.counts.states:,} states; none {claim}.",
            )
        if self.builder.system.learned.clock_readers:
            return None, f"No state at a whole tick, up to time_limit, {claim}."
        return None, ""
