"""Choose the jumps on the way to an appointment, and judge what fails after them.

A jump is no step of the model, and can break a correct program; see `epilogue.py`. So if the
appointment's own execution fails, it is repeated with shorter jumps, and at last with none. Its
branches keep the length that worked. If one of those fails, it is repeated without jumps at once.

A failure that neither goes away nor comes back gets a warning. An appointment that is merely too
far away is an assumption of the verdict.
"""

from __future__ import annotations

from collections.abc import Callable

from roamcheck.nodes.warning_codes import Code, CodedWarning
from roamcheck.programs.live.ending import FURTHEST
from roamcheck.programs.live.planned.execution import Execution
from roamcheck.programs.live.planned.plans import End, Plan
from roamcheck.programs.runtime.precision import Precision

from .epilogue import SHORTENING, TOO_FAR, after_jump, faults_of

WARNING_KIND = "appointment"


def travel(
    plan: Plan, run: Callable[[Plan, bool], Execution], precision: Precision, longest: float
) -> Execution:
    """Return the execution of a plan with appointments. `run` is told whether it may jump."""
    if plan.appointments[-1].longest_jump is None:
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
        if not plan.ends_in_appointment or not execution.greatest_jump:
            break
        plan = plan.with_longest_jump(execution.greatest_jump // SHORTENING)
    if suspect is None or (execution is not suspect and settles(execution, suspect)):
        return execution
    # Such a walk takes seconds, and after one has failed, the others probably would.
    if WARNING_KIND not in precision.warnings:
        walked = run(plan, False)
        if settles(walked, suspect):
            if plan.ends_in_appointment and not faults_of(walked):  # no jumps would do
                walked.abandon()
            return walked
        suspicion = after_jump(suspect, suspect.schedule.now)
        precision.warnings[WARNING_KIND] = CodedWarning(
            Code.DISTANT_TIMER, f"{suspicion}; {TOO_FAR}"
        )
    suspect.abandon()
    return suspect


def settles(execution: Execution, suspect: Execution) -> bool:
    """Return whether an execution has come as far as the one that has failed after its jumps."""
    if execution.end not in (End.IMPOSSIBLE, End.LOST):
        return True
    return execution.plan.ends_in_appointment and execution.schedule.now > suspect.schedule.now
