"""Summarize a finished random run as `RunFacts`, from which the report's warnings are made.

The facts say, for example, which properties the run could not judge, and which goals it missed.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from functools import cached_property

from roamcheck.checker.core.networks.livelock import livelock_warning
from roamcheck.checker.core.networks.reach import beyond_at_most
from roamcheck.checker.hunts.totals import AT_STEP_LIMIT, RunFacts, Unfinished
from roamcheck.checker.support.text import plural
from roamcheck.model.compiler.predicates.properties import declared_properties
from roamcheck.model.compiler.predicates.traps import rests_only_after
from roamcheck.model.interface import PropertyKind
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .coverage.exercise import count_moves, move_name, own_move_name
from .execution.actions import key_of
from .runs import PASSING, FastRun, Shortfall
from .slow_path import SearchedRun
from .system import GraphSystem

MAX_REACH_NODES = 300  # `beyond_at_most` looks at every pair of nodes
NEEDS = {  # for each kind of property, what a run must do to judge it
    PropertyKind.QUIESCENT: "becomes quiescent",
    PropertyKind.TERMINATION: "becomes quiescent",
    PropertyKind.EVENTUALLY_ALWAYS: "settles",
    PropertyKind.LEADS_TO: "meets its trigger and then settles",
}


class RunReview:
    def __init__(self, system: GraphSystem) -> None:
        self.system = system
        self.kinds = {name: kind for name, (kind, _) in declared_properties(system.network)}
        self.goals = [n for n, kind in self.kinds.items() if kind is PropertyKind.REACHABILITY]

    def facts(self, run: FastRun | SearchedRun, unjudged: Iterable[str]) -> RunFacts:
        warnings = {name: livelock_warning(self.system, name) for name in run.false_in_cycle}
        warnings |= {each.warning.label: each.warning for each in run.refusals if each.warning}
        if isinstance(run, FastRun) and run.rested_only_after:
            text = (
                f"some work is not judged in a run that {rests_only_after(run.rested_only_after)}"
            )
            warnings[text] = CodedWarning(Code.NEVER_RESTS, text)
        warnings |= {each.name: each.warning for each in run.doubts if not each.warning.subject}
        claims = [*run.claims.items()] if isinstance(run, SearchedRun) else []
        claims += run.exercise.hops.items() if run.exercise else ()
        facts = RunFacts(
            # A failure ends a run early, so routes may have had no time to form.
            shortfalls=sorted(
                {each for each, is_false in claims if not (is_false or run.failures)}
            ),
            refuted=sorted({str(each) for each, is_false in claims if is_false}),
            warnings=warnings,
            # A doubt about one property is left out if all properties are violated anyway.
            observed=[each.warning for each in run.doubts if each.warning.subject],
            unjudged={name: self.never_judged_warning(name) for name in unjudged},
            false_in_cycle=run.false_in_cycle,
            unreached_goals=[name for name in self.goals if name not in run.reached],
            is_cut_off=run.is_out_of_steps,
            unfinished=self.unfinished(run) if run.is_out_of_steps and run.unchecked else None,
            is_restless=run.rest_timed_out,
        )
        if (exercise := run.exercise) is not None:
            facts = replace(
                facts,
                far_limits=exercise.far_limits,
                observed=[*facts.observed, *exercise.warnings],
                supported=sorted(map(self.softened, exercise.supported.difference(Shortfall.ALL))),
                shortfalls=sorted([*facts.shortfalls, *exercise.supported & {*Shortfall.ALL}]),
                refuted=sorted([*facts.refuted, *map(str, exercise.refuted)]),
            )
        if isinstance(run, SearchedRun):
            return replace(
                facts,
                warnings={**facts.warnings, **run.caveats},
                searched=run.warnings,
                unfired_timer=run.unfired_timer,
                outlasts_timers=not run.unfired_timer,
            )
        if run.timing is not None and run.ending in PASSING:
            return replace(facts, unfired_timer=run.timing.unawaited, held=run.timing.held)
        return facts

    def softened(self, warning: CodedWarning) -> CodedWarning:
        """Return the warning, but as a note if `at_most` keeps its move out of reach."""
        if warning.code is Code.UNUSED_MOVE and warning.subject in self.moves_beyond_bound:
            # Keep the text, by which a run that makes the move refutes the warning.
            return CodedWarning(Code.UNREACHED_MOVE, warning, warning.subject)
        return warning

    @cached_property
    def moves_beyond_bound(self) -> set[str]:
        """The names that warnings use for the optional moves which need earlier moves."""
        network = self.system.network
        if len(network.initial_nodes()[0]) > MAX_REACH_NODES:
            return set()
        keys = map(key_of, beyond_at_most(network))
        return {name for key in keys for name in (move_name(key), own_move_name(key))}

    def unfinished(self, run: FastRun | SearchedRun) -> Unfinished:
        names = ", ".join(map(self.system.label, run.unchecked))
        text = f"{AT_STEP_LIMIT}, which left {names} unchecked there"
        if PropertyKind.QUIESCENT in map(self.kinds.get, run.unchecked):
            text += " (if it is meant to run for ever, use eventually_always)"
        size = plural(len(run.graph), "node")
        if isinstance(run, FastRun):
            size += f", {plural(count_moves(self.system.network, run), 'move')}"
        rank = [isinstance(run, SearchedRun), len(run.graph)]  # only the fast path gives a trace
        return Unfinished(rank, size, run.unchecked, text)

    def never_judged_warning(self, name: str) -> CodedWarning:
        kind = self.kinds[name]
        label = self.system.label(name)
        text = f"{label} was never judged: it needs a run that {NEEDS.get(kind, 'takes a step')}"
        if self.system.network.constraint is not None:
            text += " within the constraint"
        if kind is not PropertyKind.TERMINATION:
            text += ", and nodes that match its parameters"
        return CodedWarning(Code.NEVER_JUDGED, text, label)
