"""Fast-forward an execution to a distant timer, so that delays and faults can be tried there.

A plan may have a scheduled fault point at a distant time, such as a token's expiry
(`live/planned/scheduled_points.py`). The clock jumps over rounds of the programs' loops to get
there.

A jump can break a correct program, whose heartbeats then seem to be missing. So the first run
reaches the scheduled fault point with no other delay or fault. If that fails, it is repeated with
shorter jumps, and at last with none. Later plans add a delay or fault, and keep the jump length
that worked. If such a plan fails, it is repeated without jumps at once.

A failure that can be neither confirmed nor refuted gets a warning. A scheduled fault point that is
merely too far away is listed among the verdict's assumptions.
"""

from __future__ import annotations

from collections.abc import Callable

from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.programs.live.ending import FURTHEST
from roamcheck.programs.live.planned.execution import Execution
from roamcheck.programs.live.planned.plans import End, Plan
from roamcheck.programs.runtime.precision import Precision

from .epilogue import SHORTENING, TOO_FAR, after_jump, faults_of

WARNING_KIND = "scheduled fault point"


def fast_forward(
    plan: Plan, run: Callable[[Plan, bool], Execution], precision: Precision, longest: float
) -> Execution:
    """Run a plan with scheduled fault points, and retry it if it fails after a clock jump.

    Return the execution that counts. `run(plan, may_jump)` executes the plan once.
    """
    if plan.scheduled_points[-1].longest_jump is None:
        plan = plan.with_longest_jump(int(min(longest, FURTHEST)))
    logged = dict(precision.logged)
    suspect = None
    while True:
        execution = run(plan, True)
        has_failed = faults_of(execution) or precision.logged.keys() != logged.keys()
        if not (has_failed and execution.has_jumped):
            break
        suspect = execution
        precision.logged = dict(logged)
        if not plan.ends_in_scheduled_point or not execution.greatest_jump:
            break
        plan = plan.with_longest_jump(execution.greatest_jump // SHORTENING)
    if suspect is None or (execution is not suspect and settles(execution, suspect)):
        return execution
    # Try without jumps, unless that was inconclusive before: it takes seconds each time.
    if WARNING_KIND not in precision.warnings:
        walked = run(plan, False)
        if settles(walked, suspect):
            if plan.ends_in_scheduled_point and not faults_of(walked):  # every jump length failed
                walked.abandon()
            return walked
        suspicion = after_jump(suspect, suspect.schedule.now)
        precision.warnings[WARNING_KIND] = CodedWarning(
            Code.DISTANT_TIMER, f"{suspicion}; {TOO_FAR}"
        )
    suspect.abandon()
    return suspect


def settles(execution: Execution, suspect: Execution) -> bool:
    """Return whether the retry `execution` got far enough to judge the failure of `suspect`."""
    if execution.end not in (End.IMPOSSIBLE, End.LOST):
        return True
    return execution.plan.ends_in_scheduled_point and execution.schedule.now > suspect.schedule.now
