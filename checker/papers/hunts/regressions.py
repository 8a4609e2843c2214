"""Run a seed under `--regressions`, where a failure of the base must not hide the variant's.

The published protocol fails in nearly every long run, mostly before the subscriber is back whose
queue has grown. Such a run has tested little, so three things are done about it:

* Its sizes and lines count only as far as it was judged; see `JudgedPart`.
* It goes on without the property, if the failure leaves the network intact. That can show a
  regression, but adds nothing to what a pass has exercised, since one property is not checked.
* A long run or a burst is drawn again as a calm one, which the base usually survives.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from roamcheck.checker.hunts.totals import Peaks
from roamcheck.checker.verdicts.failures import NO_EXCEPTION

from .blame import own_failures, recorded_run, run_outcome
from .hunter import Hunter
from .reach import VariantReach
from .runs import BrokerRun

# These only judge what a subscriber has received. After any other failure, routes are wrong or
# events are astray, and the slightest difference in the schedule decides what else breaks.
WAIVABLE = frozenset({"no-duplicate", "publisher-order", "no-replay", "no-phantom"})


def regression_run(hunter: Hunter, reach: VariantReach | None, seed: int) -> BrokerRun:
    """Return a seed's run, whose `failures` are only the variant's own."""
    run = sifted(hunter, reach, partial(hunter.run, seed))
    hunt = hunter.hunt
    if not (run.inherited and (hunt.is_long(seed) or hunt.is_bursty(seed))):
        return run
    calm = sifted(hunter, reach, partial(hunter.draw, hunt, seed, is_calm=True))
    if calm.failures:
        return calm
    return replace(run, peaks=Peaks(*map(max, run.judged.peaks, calm.judged.peaks)))


def sifted(hunter: Hunter, reach: VariantReach | None, draw: Callable[..., BrokerRun]) -> BrokerRun:
    """Return the run that `draw` makes, with either its own failures or its inherited ones."""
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
    """Go on past a run's inherited failures, and return it if it then fails and the base does not.

    No choice depends on which properties are checked, so `draw` repeats the steps so far.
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
