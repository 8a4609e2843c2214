"""Search again without each unstated assumption on which a pass has relied; see `unstated.py`.

If the verdicts stay, the pass stands. Otherwise the result gets a doubt, with the counterexample.
A second search that cannot finish leaves a doubt too, since the pass may still be wrong.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from roamcheck.checker.counterexamples.wording.display import display_name
from roamcheck.checker.support.facts import Coverage
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.checker.verdicts.gate import Gate
from roamcheck.checker.verdicts.untried import luck_warning
from roamcheck.checker.verdicts.verdict import Holds, Reliance, Unreachable
from roamcheck.model.compiler.faults.registry import opens_connections
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.support.call_limit import TooManyCalls, recorded_inputs
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .networks.buildable import BuildableNetwork
from .networks.system import NetworkSystem
from .results.assembly import has_claim
from .results.result import Result
from .unstated import (
    ASSUMPTIONS,
    ATOMIC_HANDLERS,
    EARLY_TIMEOUTS,
    LATE_ACCEPTS,
    MAX_EARLY_TIMEOUTS,
    TICK,
    TRANSPORT,
    Assumption,
    early_timeouts,
)
lazy from .diagnosis.connections import piles_up_connections

GROWTH = 20  # a second search stops at this many times the size of the first
# But it may always take this many states, which cost a few seconds.
LEAST_STATES = 100_000
LEAST_PROGRAM_STATES = 1_000
LEAST_DEPTH = 500
# Calls of handlers cost far more than states. Each early timeout adds less to their limit: its
# copies lengthen the channels, which multiplies the outcomes of each loss.
TIMEOUT_GROWTH, LEAST_CALLS = 5, 75_000
# Code that counts its timeouts must be searched with this many, enough for "more than five missed".
COUNTED_TIMEOUTS = 6
CHEAP_STATES = 8_000  # after a search of at most this size, one more early timeout is always tried
# A search that cannot end can only add a counterexample to the doubt. So it gets `GROWTH` times the
# states of the first search only within this range, and beyond it twice those states.
BRIEF_STATES = 3_000, 20_000
TOO_LARGE = "the search for that grew too large, and was stopped"
PILE_CAPACITY = 2
PILED_UP = CodedWarning(
    Code.PARTLY_TRIED,
    "connections whose end nobody has noticed can pile up, so overlapping reconnects were tried"
    f" only with capacity={PILE_CAPACITY}",
)


class Trial(NamedTuple):
    """What one second search is asked."""

    assumption: Assumption
    signs: Sequence[CodedWarning]  # see `Assumption.signs`
    names: Sequence[str]  # the properties that have held, and `no_exception`


def size_limit(first_size: int, system: BuildableNetwork) -> int:
    """Return how many states or steps a second search may take, given those of the first."""
    least = LEAST_STATES if system.runtime.has_cheap_states else LEAST_PROGRAM_STATES
    return max(least, GROWTH * first_size)


def call_limit(first_calls: int, trial: Trial) -> int:
    if trial.assumption.keyword != EARLY_TIMEOUTS.keyword:
        return max(LEAST_CALLS, GROWTH * first_calls)
    count: int = trial.assumption.dropping
    return count * max(LEAST_CALLS, TIMEOUT_GROWTH * first_calls)


def limited(
    options: EngineOptions,
    first: Sequence[Result],
    system: BuildableNetwork,
    states: int | None = None,
) -> EngineOptions:
    """Return `options` with the limits of a search that follows the `first` ones.

    The depth is limited too. If a fault lets one queue grow for ever, each level has few states,
    but ever larger ones. The limit on `states` alone would then allow many minutes and gigabytes.
    """
    states = states or size_limit(max(each.stats.states for each in first), system)
    least = LEAST_DEPTH if system.runtime.has_cheap_states else LEAST_PROGRAM_STATES
    depth = max(least, GROWTH * max(each.stats.depth for each in first))
    return replace(
        options,
        max_states=min(states, options.max_states or states),
        max_depth=min(depth, options.max_depth or depth),
    )


def brief_limit(first: Result, trial: Trial, system: NetworkSystem) -> int | None:
    """Return the states that a second search may take if it surely cannot end, or else None."""
    if trial.assumption != TRANSPORT or not system.runtime.has_cheap_states:
        return None
    if not piles_up_connections(TRANSPORT.dropped_from(system)):
        return None
    least, most = BRIEF_STATES
    return max(least, min(GROWTH * first.stats.states, most), 2 * first.stats.states)


def with_assumptions_tried[R: Result](
    result: R,
    searched: Sequence[BuildableNetwork],
    gate: Gate,
    search: Callable[[Trial], Result],
) -> R:
    """Return an ungated `result` with a doubt for each unstated assumption that a pass needs.

    `searched` are the systems that gave the result.
    """
    if not has_claim(result):
        return result
    names = [name for name, verdict in result.verdicts.items() if isinstance(verdict, Holds)]
    names = [*dict.fromkeys([*names, NO_EXCEPTION])]
    # Find all signs first, since one assumption's doubt may have the code of another's signs.
    trials = [Trial(each, each.signs(result.warnings), names) for each in ASSUMPTIONS]
    misses_goal = any(isinstance(verdict, Unreachable) for verdict in result.verdicts.values())
    for trial in trials:
        if not any(relies_on(system, trial) for system in searched):
            result = replacing(result, trial, [])
        elif misses_goal and trial.signs:
            continue  # the check fails anyway, and the signs may say why the goal is out of reach
        elif is_accepted(trial, gate):
            # The verdict lists what it has accepted, so there must be a warning.
            if not trial.signs:
                result = replacing(result, trial, [trial.assumption.untried("it is accepted")])
        elif not result.stats.interrupted:
            attempt = tried_timeouts if trial.assumption == EARLY_TIMEOUTS else tried
            result = attempt(result, trial, search, gate)
    return result


def relies_on(system: BuildableNetwork, trial: Trial) -> bool:
    """Return whether the fault of a trial could add executions to the search of `system`."""
    assumption = trial.assumption
    if assumption == LATE_ACCEPTS:
        may_matter = opens_connections(system.network, system.learned)
    else:
        may_matter = assumption == ATOMIC_HANDLERS or bool(trial.signs)
    return may_matter and assumption.is_open(system.network)


def is_accepted(trial: Trial, gate: Gate) -> bool:
    """Return whether `accept` names the trial's doubt. `--no-strict` lists only real doubts."""
    if trial.signs:
        return all(map(Gate(gate.accept).accepts, trial.signs))
    return trial.assumption.code in gate.accept


def tried[R: Result](result: R, trial: Trial, search: Callable[[Trial], Result], gate: Gate) -> R:
    """Run one second search, and return `result` with what follows from it."""
    assumption = trial.assumption
    try:
        second = search(trial)
        if second.stats.interrupted:
            raise KeyboardInterrupt
    except KeyboardInterrupt:
        stopped = replace(result, stats=replace(result.stats, interrupted=True))
        return unsettled(stopped, trial, "the search for that was stopped")
    except TooManyCalls:
        return unsettled(result, trial, TOO_LARGE)
    except (MemoryError, RoamcheckError) as error:
        why = str(error).partition("\n")[0] or "out of memory"
        return unsettled(result, trial, f"the search for that failed ({why})")
    # If the first search has found an exception, the second finds it too.
    names = [name for name in trial.names if name != NO_EXCEPTION or result.failure is None]
    failed = {name: trace for name in names if (trace := second[name].trace) is not None}
    doubts = [
        assumption.doubt(
            f"{display_name(name, trace.system)} is violated", None if trace.error else name
        )
        for name, trace in failed.items()
    ]
    traces = {f"{name}.{assumption.keyword}": trace for name, trace in failed.items()}
    for logged in second.warnings:
        if logged.code is Code.LOGGED_EXCEPTION and logged not in result.warnings:
            doubts.append(assumption.doubt(f"a program logs the exception {logged.subject}"))
            traces |= {f"{k}.{assumption.keyword}": v for k, v in second.warning_traces.items()}
    result = replace(result, warning_traces={**result.warning_traces, **traces})
    if any(doubt.subject is None for doubt in doubts):  # it concerns every property
        return replacing(result, trial, doubts)
    # A pass that rests on doubtful luck settles nothing, unless the first one has that doubt too.
    lucky = {n for n in names if second[n].reliance > max(result[n].reliance, Reliance.DRAWS)}
    if left := [n for n in names if n not in failed and (n in lucky or not second[n].ok)]:
        if not failed:
            return unsettled(result, trial, why_undecided(second, left[0]))
        # The search has stopped at its first violation, before it could decide the rest.
        rest = trial._replace(names=[name for name in trial.names if name not in failed])
        # An exception matters only if these doubts would let the result pass.
        if left != [NO_EXCEPTION] or not gate.objections(doubts):
            return tried(replacing(result, trial, doubts), rest, search, gate)
    if assumption == TICK and not failed:  # the tick may still be too coarse
        doubts = TICK.signs(second.warnings)
    doubts += [PILED_UP] * (PILED_UP in second.warnings and not failed)
    return replacing(result, trial, doubts)


def tried_timeouts[R: Result](
    result: R, trial: Trial, search: Callable[[Trial], Result], gate: Gate
) -> R:
    """Search with 1, 2, 3… early timeouts, so that a doubt names the fewest that fail.

    If a property holds throughout, the result says how many were tried.
    """
    sizes: list[int] = []

    def measured(trial: Trial) -> Result:
        second = search(trial)
        if second.stats.complete:
            sizes.append(second.stats.states)
        return second

    with recorded_inputs() as inputs:
        for assumption, is_needed in growing_timeouts(sizes, inputs):
            latest = tried(result, trial._replace(assumption=assumption), measured, gate)
            doubts = assumption.signs(latest.warnings)
            doubted = {doubt.subject for doubt in doubts}
            has_failed = len(latest.warning_traces) > len(result.warning_traces)
            if None in doubted and not (is_needed or has_failed or latest.stats.interrupted):
                break
            result = latest
            names = [name for name in trial.names if name not in doubted]
            if None in doubted or (names == [NO_EXCEPTION] and gate.objections(doubts)):
                return result
            trial = Trial(assumption, [], names)
    note = Coverage("untested", f"more than {plural(trial.assumption.dropping, 'early timeout')}")
    return replace(result, stats=replace(result.stats, notes=(*result.stats.notes, note)))


def growing_timeouts(
    sizes: Sequence[int], inputs: Collection[object]
) -> Iterator[tuple[Assumption, bool]]:
    """Yield the assumption with ever more early timeouts, and whether a pass needs that search.

    The caller runs each search within `recorded_inputs`, and appends its number of states to
    `sizes`. If the latest timeout has brought some handler a new input, the code may be counting
    them, and the next search is needed. Otherwise more timeouts mostly lengthen the channels, and
    a doubt would be needless. The searches then go on only while they are cheap, since a bug may
    need timeouts of several nodes.
    """
    is_needed = True
    for count in range(1, MAX_EARLY_TIMEOUTS + 1):
        known = len(inputs)
        yield early_timeouts(count), is_needed
        if len(sizes) > 1 and sizes[-1] == sizes[-2]:  # no execution has that many
            return
        is_needed = len(inputs) > known and count < COUNTED_TIMEOUTS
        if not is_needed and max(sizes, default=0) > CHEAP_STATES:
            return


def why_undecided(second: Result, name: str) -> str:
    if second.stats.complete:
        why = luck_warning(name, second[name].reliance) or second[name].reason
        return f"{name} is then undecided ({why})"
    return TOO_LARGE


def unsettled[R: Result](result: R, trial: Trial, why: str) -> R:
    """Return `result` with the doubt that stays if a second search has decided nothing."""
    # A sign says where the search relied on the assumption, and what to write.
    doubts = [sign.reworded(f"{sign} ({why})") for sign in trial.signs]
    return replacing(result, trial, doubts or [trial.assumption.untried(why)])


def replacing[R: Result](result: R, trial: Trial, doubts: Sequence[CodedWarning]) -> R:
    """Return `result` with `doubts` in place of the trial's signs."""
    kept = (each for each in result.warnings if each not in trial.signs)
    return replace(result, warnings=(*kept, *doubts))
