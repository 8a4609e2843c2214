"""Search with hulls and then with exact zones, and join the results.

Hulls may take a step that no execution takes. That can hide a warning that the step never happens,
and with it that a pass is vacuous. So exact zones follow even if the hulls have proved everything,
and go on until they have no warning that the hulls lack.
"""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace

from roamcheck.checker.core.check import CheckSetup
from roamcheck.checker.core.check_network import NetworkCheck
from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.verdict import ZONES
from roamcheck.model.compiler.durations import ENDLESS_TICK
from roamcheck.model.compiler.faults.ticks import without_widening
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.learned import Learned

from .automaton import Unsupported
from .stage import ZoneStage, doubts_in

# The limit, unless the user sets one. A zone costs far more than a state of ticks, which come next.
DEFAULT_ZONES = 250_000
# In a trace's model all timers are ready. With too few steps for them, the search would restart.
FOR_ZONES = Learned(tick_bounds=frozenset({ENDLESS_TICK}), outcomes={"timeout": 8})
UNCONFIRMED = "as far as exact zones have searched, {}; raise --max-states"


def with_zones(
    check: NetworkCheck, known: Result, is_final: Callable[[Result], bool]
) -> tuple[Result, bool]:
    """Return what is known after zones, and whether all that the hulls reached is confirmed."""
    hulls = new_stage(check, known)
    with suppress(Unsupported, MemoryError, RoamcheckError):  # perhaps in an impossible step
        known = filled(hulls.run(), known)
    is_proved = known.stats.reductions == (ZONES,) and known.stats.complete
    is_stopped = known.exit_code in (ExitCode.INTERRUPTED, ExitCode.DISAGREES)
    if is_stopped or (is_final(known) and not is_proved):
        return known, True
    exact = new_stage(check, known)
    exact.uses_hulls = False
    exact.hulls = hulls if is_proved else None
    try:
        latest = filled(exact.run(), known)
    except Unsupported, MemoryError:
        return (known.doubted("exact zones could not confirm this") if is_proved else known), False
    if not is_proved:
        return latest, True
    if latest.stats.complete and (exact.gaps != hulls.gaps or not is_final(known)):
        return latest, True
    hidden = exact.gaps - hulls.gaps
    doubts = sorted(each.reworded(UNCONFIRMED.format(each)) for each in doubts_in(hidden))
    stats = replace(known.stats, interrupted=latest.stats.interrupted)
    known = replace(filled(known, latest), stats=stats, warnings=(*known.warnings, *doubts))
    return known, not doubts


def new_stage(check: NetworkCheck, known: Result) -> ZoneStage:
    """Return a stage with a builder of its own, since that records which code has run."""
    system = check.builder.system
    options = check.options
    # Ticks may have been refined to the exact scale, which would override the tick of zones.
    learned = replace(without_widening(system.learned), stays_exact=False)
    builder = NetworkBuilder(replace(system, learned=learned | FOR_ZONES))
    builder.record_reach()
    if options.max_states == system.default_max_states:
        options = replace(options, max_states=DEFAULT_ZONES)
    stage = ZoneStage(
        builder, check.engine, options, check.plain_progress, CheckSetup(diagnoses=False)
    )
    stage.earlier = check.earlier
    stage.settled = {name: prop for name, prop in known.properties.items() if not prop.undecided}
    return stage


def with_proofs(ticks: Result, zones: Result) -> Result:
    """Return the result of ticks, with the verdicts that only zones have reached."""
    result = filled(ticks, zones)
    if ticks.stats.complete or not zones.stats.complete:
        return result
    # Only a complete search can warn that what it has proved is vacuous.
    return replace(result, warnings=tuple(dict.fromkeys((*ticks.warnings, *zones.warnings))))


def filled(result: Result, other: Result) -> Result:
    """Return `result`, with the verdicts of `other` where it has none."""
    is_trusted = result.exit_code is not ExitCode.DISAGREES
    known = {
        name: prop
        for name, prop in other.properties.items()
        if not prop.undecided and (is_trusted or prop.trace is not None)
        if name not in result.properties or result[name].undecided
    }
    disagreements = tuple(dict.fromkeys((*other.disagreements, *result.disagreements)))
    return replace(result, properties={**result.properties, **known}, disagreements=disagreements)
