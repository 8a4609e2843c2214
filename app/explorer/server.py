"""The page on which one chooses the next step: every state has an address of its own, so that back,
forward and a link to a state work as on any page.

Served on loopback alone, under an address that nobody can guess.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from html import escape
from secrets import token_urlsafe
from socketserver import ThreadingMixIn
from threading import Lock
from typing import Any
from urllib.parse import urlencode
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer, make_server

import bottle

from roamcheck.checker.check import failure_of
from roamcheck.checker.engines import auto
from roamcheck.checker.failures import NO_EXCEPTION
from roamcheck.checker.outlook import ASKED, LIVENESS, Endings
from roamcheck.checker.result import Result
from roamcheck.checker.sampling.lazy_graph import Graph
from roamcheck.checker.system import T
from roamcheck.checker.traces.replay import (
    Execution,
    build_trace,
    execute_step,
    path_in,
    why_disabled,
    with_violation,
)
from roamcheck.checker.traces.trace import Trace, TraceStep
from roamcheck.checker.verdict import Violated
from roamcheck.checker.watchdog import CallTimeout
from roamcheck.model.interface import Model, Predicate, Property, PropertyKind, State, StepKind
from roamcheck.spec.errors import (
    RebuildModel,
    ReplayMismatch,
    RoamcheckError,
    UsageError,
)
from roamcheck.spec.violation import Violation

from . import page
from .condition import ConditionError, an_example, parse
from .export import picture_of
from .view import Picture, Row

LOOK = 200_000  # steps that are tried to tell what can come of one, so that a page is soon there
FAR = 200_000  # to find a state of which a condition holds
MANY = 40  # steps that are listed
HEADERS = {
    "Content-Security-Policy": (
        "default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'; img-src data:;"
        " form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
    ),
    "Referrer-Policy": "no-referrer",
    "X-Content-Type-Options": "nosniff",
    "Cache-Control": "no-store",
}


class Explorer:
    """Renders the pages for one system. `result` supplies its model and its counterexamples."""

    def __init__(self, result: Result, token: str) -> None:
        if result.model is None:
            raise UsageError(f"{result.system.name}: {result.system.why_not_applicable()}")
        self.system, self.root, self.lock = result.system, f"/{token}/", Lock()
        self.traces = {name: t for name, t in result.traces.items() if not t.is_witness}
        # Addresses name steps by these numbers, which survive a rebuild of the model.
        self.step_ids: dict[Hashable, int] = {}
        self.load(result.model)

    def load(self, model: Model) -> None:
        """Use this build of the model from now on."""
        self.model = model
        self.ids = [
            self.step_ids.setdefault((step.action, step.arguments), len(self.step_ids))
            for step in model.steps
        ]
        self.ways = {name: path_in(model, trace) for name, trace in self.traces.items()}
        self.graph = Graph(self.model)
        look = max(200, LOOK // max(1, len(self.model.steps)))  # states
        self.asked = {
            of.name: Endings(self.model, of, look, self.graph)
            for of in self.model.properties
            if of.kind in ASKED and of.predicates
        }

    def respond(self, render: Callable[[Execution, str], T], address: Execution, of: str) -> T:
        """Call `render` for the run in an address. Rebuild the model if it needs more branches."""

        def attempt(model: Model) -> T:
            if model is not self.model:
                self.load(model)
            indices = {step_id: index for index, step_id in enumerate(self.ids)}
            steps = tuple(indices.get(step_id, -1) for step_id in address.steps)
            return render(Execution(steps, address.initial), of)

        with self.lock:
            with suppress(RebuildModel):
                return attempt(self.model)
            return self.system.with_model(attempt)

    def query(self, run: Execution, of: str) -> dict[str, object]:
        steps = ".".join(str(self.ids[index]) for index in run.steps)
        return {"from": run.initial, "run": steps, "of": of}

    def address(self, run: Execution, of: str, page: str = "") -> str:
        """Where a state is shown."""
        return f"{self.root}{page}?" + urlencode(self.query(run, of))

    def link(self, run: Execution, of: str, text: str, page: str = "") -> str:
        """A link there."""
        return f'<a href="{escape(self.address(run, of, page))}">{escape(text)}</a>'

    # ---- the page of a state ---------------------------------------------------------------------

    def page(self, run: Execution, of: str, said: str = "") -> str:
        """The run so far, and what can come next."""
        of = of if of in (*self.ways, *self.asked) else next(iter([*self.ways, *self.asked]), "")
        trace = self.trace(run, of)
        states, state = trace.vectors, trace.vectors[-1]
        ahead = [*self.ahead(trace)][:MANY]
        shown = picture_of(trace, ahead)
        # No later step undoes the violation of a safety property.
        has_failed = of in self.broken(states) and self.asked[of].property.kind not in LIVENESS
        fates = {
            s.index: "must fail" if s.error or has_failed else self.fate(s.after, of) for s in ahead
        }
        if trace.violation is None:
            shown = self.headed(shown, run, of, list(fates.values()))
            shown = self.broken_before(shown, states)
        again = states.index(state)
        if trace.violation is None and again < len(run.steps):
            round = f"This is the state after step {again} again, and it can go round for ever."
            come = f"After {len(run.steps)} steps, the run has come round."
            shown = replace(shown, sentence=come, detail=round, loop=again, wrong=False)
        return page.filled(
            shown,
            self.side(run, of, said, states),
            self.next_steps(run, state, of, shown.ahead, fates),
            self.links(run, of),
        )

    def trace(self, run: Execution, preferred: str = "") -> Trace:
        """Return the trace with the violation that it shows, trying property `preferred` first."""
        is_known = all(0 <= index < len(self.model.steps) for index in run.steps)
        if not is_known or not 0 <= run.initial < len(self.model.initial_states):
            raise UsageError("the model has no such step or initial state")
        trace = build_trace(self.system, self.model, run, engine="explore")
        if any(step.error for step in trace.steps[:-1]):
            raise UsageError("no step can follow an exception")
        for name in dict.fromkeys([NO_EXCEPTION, preferred, *self.ways, *self.asked]):
            if self.ways.get(name) == run:
                known = self.traces[name]
                with suppress(ReplayMismatch):
                    return with_violation(trace, name, known.loop_start, known.violation)
            if name in (NO_EXCEPTION, *self.asked):
                with suppress(ReplayMismatch):
                    return with_violation(trace, name, None, None)
        return trace

    def ahead(self, trace: Trace) -> Iterator[TraceStep]:
        """Yield the steps that can follow the trace, numbered as rows of the chart."""
        state, has_failed = trace.vectors[-1], trace.steps and trace.steps[-1].error
        indices = [] if has_failed else self.graph.enabled(self.graph.of(state))
        for number, index in enumerate(indices, trace.length + 2):
            step = execute_step(self.system.presenter, self.model, number, index, state)
            assert isinstance(step, TraceStep)
            yield step

    def nodes(self, state: State) -> dict[str, Any]:
        return self.system.presenter.nodes(self.model, state)

    def fate(self, after: State, of: str) -> str:
        """What can come of a step, in a word or two; nothing where that is too much to tell."""
        fate = self.asked[of].after(after) if of in self.asked else None
        return "" if fate is None else fate.name

    def headed(self, shown: Picture, run: Execution, of: str, fates: list[str]) -> Picture:
        """With what there is to say where nothing is wrong."""
        steps, risky = len(run.steps), sum(fate.endswith("fail") for fate in fates)
        begin = "At the start" if not steps else f"After {steps} step{'s' * (steps > 1)}"
        can = f"{len(fates)} step{'s' * (len(fates) != 1)} can come next"
        detail = f"{can}; after {risky} of them “{of}” can still break." if risky else f"{can}."
        detail = detail if fates else "Nothing more can happen."
        return replace(shown, sentence=f"{begin}, nothing is wrong.", detail=detail, wrong=False)

    def next_steps(
        self,
        run: Execution,
        state: State,
        of: str,
        ahead: Sequence[Row],
        fates: Mapping[int, str],
    ) -> str:
        """A line for each step that can be taken; and what cannot, and why."""
        lines = []
        for index, row in zip(fates, ahead, strict=True):
            there = escape(self.address(Execution((*run.steps, index), run.initial), of))
            mark = {"must fail": "bad", "safe": "safe"}.get(fates[index], "")
            said = escape(row.brief)
            fate = f' <i class="{mark}">{fates[index]}</i>'
            lines.append(
                f'<li><a href="{there}"><b>+</b><span><em>{said}</em>{fate}</span></a></li>'
            )
        head = "What can come next" if lines else "Nothing more can happen"
        no = "".join(f"<li>{escape(line)}</li>" for line in self.refused(state))
        folded = (
            f'<details class="no"><summary>What cannot, and why</summary><ul>{no}</ul></details>'
        )
        steps = f'<p class="next">{head}</p><ol class="coming">{"".join(lines)}</ol>'
        return steps + (folded if no else "")

    def refused(self, state: State) -> Iterator[str]:
        """The moves that cannot happen here, and why."""
        for step in self.model.steps:
            if step.kind in (StepKind.ENVIRONMENT, StepKind.MAY) and "way" not in dict(
                step.arguments
            ):
                why = why_disabled(self.model, step, state)
                if why is not None:  # a network of one's own does not say why
                    yield (
                        f"{step}" if not self.model.declares_quiescence else f"{step}: unmet: {why}"
                    )

    def side(self, run: Execution, of: str, said: str, states: list[State]) -> str:
        """Where one can go from here, and what holds so far."""
        go = [self.link(way, name, name) for name, way in self.ways.items()]
        kept = "".join(
            f'<input type="hidden" name="{name}" value="{escape(str(value))}">'
            for name, value in self.query(run, of).items()
        )
        example = escape(an_example(self.nodes(states[-1])))
        form = (
            f'<form action="{self.root}find">{kept}<label>Go to the next state where'
            f' <input name="where" placeholder="{example}" autocomplete="off"></label></form>'
        )
        told = f'<p class="bad">{escape(said)}</p>' if said else ""
        links = f"<p>Go to the shortest run that breaks {' · '.join(go)}</p>" if go else ""
        return f"{links}{form}{told}{self.so_far(run, states)}"

    def broken(self, states: list[State]) -> dict[str, int]:
        """The properties that a run has broken by now, and in which step first."""
        found = {}
        for name, endings in self.asked.items():
            nodes = (endings.graph.of(state) for state in states)
            number = next((n for n, node in enumerate(nodes) if endings.breach(node)), None)
            if number is not None:
                found[name] = number
        return found

    def broken_before(self, shown: Picture, states: list[State]) -> Picture:
        """What was wrong once stays a breach, though all is well again."""
        broken = self.broken(states)
        if not broken:
            return shown
        name = min(broken, key=lambda name: broken[name])
        said = f"Step {broken[name]} has broken “{name}”; nothing is wrong now."
        return replace(shown, sentence=said, wrong=True)

    def so_far(self, run: Execution, states: list[State]) -> str:
        """For each property, whether the run has broken it yet."""
        rows, broken = [], self.broken(states)
        for name in self.asked:
            bad = "bad" * (name in broken)
            verdict = f"broken in step {broken[name]}" if name in broken else "holds so far"
            rows.append(f'<tr><td>{self.link(run, name, name)}<td class="{bad}">{verdict}')
        for other in self.model.properties:
            if other.name not in self.asked:
                rows.append(f"<tr><td>{escape(other.name)}<td>asked of whole runs, by `check`")
        table = f"<summary>Each property</summary><table>{''.join(rows)}</table>"
        return f'<details class="so-far">{table}</details>'

    def links(self, run: Execution, of: str) -> str:
        """One step back, another beginning, and the run as a file."""
        said = []
        if run.steps:
            before = Execution(run.steps[:-1], run.initial)
            said.append(self.link(before, of, "take the last step back"))
            said.append(self.link(Execution((), run.initial), of, "to the start"))
            said.append(self.link(run, of, "save this run as a trace", "trace"))
        beginnings = len(self.model.initial_states)
        if beginnings > 1:
            other = Execution((), (run.initial + 1) % beginnings)
            said.append(self.link(other, of, f"another of {beginnings} beginnings"))
        return " · ".join(said)

    # ---- going to a state ------------------------------------------------------------------------

    def find(self, run: Execution, where: str) -> Execution | str:
        """The way on to the nearest state where a condition holds, or why there is none.

        Raises ConditionError.
        """
        state = self.trace(run).vectors[-1]
        holds = parse(where, self.nodes(state))

        def check(values: tuple[Any, ...]) -> Violation | None:
            return Violation(where) if holds(self.nodes(values)) else None

        every = tuple(range(len(self.model.layout.slots)))
        wanted = Property("found", PropertyKind.EVERY_STATE, (Predicate(every, check),))
        model = replace(self.model, initial_states=(state,), properties=(wanted,))
        explored = auto.explore(model, max_states=FAR, first=True)
        failure = failure_of(model, explored)  # may raise RebuildModel
        found = explored.verdicts["found"]
        if isinstance(found, Violated):
            return Execution((*run.steps, *found.counterexample.steps), run.initial)
        if failure is not None:
            return f"The search for {where} stopped at an exception: {failure.violation}"
        if explored.complete:
            return f"No state after this one has {where}"
        return f"None of the next {explored.counts.states:,} states has {where}; there are more"


# ---- HTTP ----------------------------------------------------------------------------------------


class ThreadingServer(ThreadingMixIn, WSGIServer):
    """One thread per connection, because browsers open connections that they leave idle."""

    daemon_threads = True


class Quiet(WSGIRequestHandler):
    """Says nothing of requests."""

    def log_message(self, format: str, *args: Any) -> None:
        pass


def serve(result: Result, port: int, start: Trace | None = None) -> tuple[WSGIServer, str]:
    """Return a server on loopback, and the address of the page for `start`. Raises OSError."""
    token = token_urlsafe(12)
    explorer = Explorer(result, token)
    server = make_server("127.0.0.1", port, site(explorer, token), ThreadingServer, Quiet)
    path = (
        explorer.root
        if start is None
        else explorer.address(path_in(explorer.model, start), start.property or "")
    )
    return server, f"http://127.0.0.1:{server.server_port}{path}"


def asked_for() -> tuple[Execution, str]:
    """The run and the property in the address.  Raises ValueError."""
    query = bottle.request.query
    steps = tuple(int(step) for step in query.run.split(".") if step)
    return Execution(steps, int(query.get("from") or 0)), query.of


def site(explorer: Explorer, token: str) -> bottle.Bottle:
    """Three addresses: a state, a search, and a trace."""
    app = bottle.Bottle()

    @app.hook("after_request")  # type: ignore[untyped-decorator]
    def guard() -> None:
        bottle.response.headers.update(HEADERS)

    def answer(page_of: Any) -> Any:
        host, _, _ = bottle.request.get_header("Host", "").partition(":")
        if host not in ("127.0.0.1", "localhost"):
            bottle.abort(403, "This page is for the machine that serves it.")
        try:
            return explorer.respond(page_of, *asked_for())
        except (ValueError, RoamcheckError, CallTimeout) as error:
            bottle.abort(404, f"There is no such run: {error}")

    @app.get(f"/{token}/")  # type: ignore[untyped-decorator]
    def state() -> Any:
        return answer(explorer.page)

    @app.get(f"/{token}/trace")  # type: ignore[untyped-decorator]
    def trace() -> Any:
        name = f"{explorer.system.name}.explored.jsonl"
        bottle.response.content_type = "application/jsonl"
        bottle.response.set_header("Content-Disposition", f'attachment; filename="{name}"')
        return answer(lambda run, of: explorer.trace(run, of).dumps())

    @app.get(f"/{token}/find")  # type: ignore[untyped-decorator]
    def find() -> Any:
        where = bottle.request.query.where

        def there(run: Execution, of: str) -> Any:
            try:
                found = explorer.find(run, where)
            except ConditionError as error:
                return explorer.page(run, of, str(error))
            if isinstance(found, str):
                return explorer.page(run, of, found)
            return bottle.HTTPResponse(
                status=303, headers=HEADERS, Location=explorer.address(found, of)
            )

        return answer(there)

    return app
