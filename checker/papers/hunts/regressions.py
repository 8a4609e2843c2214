"""Make a random run for `--regressions`, which reports only failures caused by a user's change.

An inherited failure ends the run early, and may hide a regression. The published protocols fail in
nearly every long run, so:

* The user's code counts as tested only up to the last point where all properties were checked.
* If the failure leaves the network intact, the run goes on without checking the failed property.
  That part can reveal a regression, but does not count as coverage.
* A very long run is repeated without races, which the base usually survives.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from roamcheck.checker.families.sizes import Peaks
from roamcheck.checker.papers.families.blame import own_failures, recorded_run, run_outcome
from roamcheck.checker.papers.families.runs import BrokerRun
from roamcheck.checker.verdicts.failures import NO_EXCEPTION

from .hunter import Hunter
from .reach import VariantReach

# A run may continue after violating one of these properties, since they concern only received
# events. After any other failure, routes are wrong or events are astray, so what else breaks is a
# matter of chance.
WAIVABLE = frozenset({"no-duplicate", "publisher-order", "no-replay", "no-phantom"})


def regression_run(hunter: Hunter, reach: VariantReach | None, seed: int) -> BrokerRun:
    """Return a seed's run, whose `failures` omit those that the base shares."""
    run = sifted(hunter, reach, partial(hunter.run, seed))
    hunt = hunter.hunt
    if not (run.inherited and (hunt.is_long(seed) or hunt.is_bursty(seed))):
        return run
    race_free = sifted(hunter, reach, partial(hunter.draw, hunt, seed, is_race_free=True))
    if race_free.failures:
        return race_free
    return replace(run, peaks=Peaks(*map(max, run.judged.peaks, race_free.judged.peaks)))


def sifted(hunter: Hunter, reach: VariantReach | None, draw: Callable[..., BrokerRun]) -> BrokerRun:
    """Make a run with `draw`, and keep only regressions in its `failures`.

    If the base shares all the failures, they are moved to `inherited`.
    """
    draw = partial(recorded_run, hunter, draw)
    run = draw() if reach is None else reach.watch(draw)
    own = own_failures(hunter, run)
    if own or not run.failures:
        return replace(run, failures=own)
    if reach is not None:
        reach.forget_unjudged(partial(judged_run, hunter, run))
    if later := later_regression(hunter, run, draw):
        return later
    return replace(run, failures=(), inherited=run.failures, peaks=run.judged.peaks)


def judged_run(hunter: Hunter, run: BrokerRun) -> BrokerRun:
    network = hunter.start(run.setup)
    for step in run.steps[: run.judged.length]:
        network.take(step)
    return network.run()


def later_regression(
    hunter: Hunter, run: BrokerRun, draw: Callable[..., BrokerRun]
) -> BrokerRun | None:
    """Continue the run past its inherited failures. Return it if a regression follows, else None.

    No random choice depends on which properties are checked, so `draw` repeats the steps so far.
    """
    while hunter.hunt.has_base and run.failures:
        names = {each.property for each in run.failures}
        if not names <= WAIVABLE:
            break
        run = draw(waived=run.setup.waived | names)
        # A property that the base lacks may fail merely as a result of the inherited failure.
        comparable = {NO_EXCEPTION, *hunter.base.checks.names}
        failures = (each for each in run.failures if each.property in comparable)
        if own := tuple(f for f in failures if run_outcome(hunter, run, f) == "survives"):
            return replace(run, failures=own)
    return None
