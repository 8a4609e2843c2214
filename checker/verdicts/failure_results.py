"""Combine the results of searches that each exclude one more place where a handler raises."""

from __future__ import annotations

from dataclasses import replace

from roamcheck.checker.result import PropertyResult, Result

from .failures import NO_EXCEPTION
from .verdict import NO_FAIR_EXECUTION, Unknown


def combine(earlier: Result, later: Result) -> Result:
    """Return the verdicts and counts of the later search, with the traces of both."""
    properties = {
        name: best_result(prop, later[name]) if prop.failure is None else prop
        for name, prop in earlier.properties.items()
    }
    if later.failure is not None:
        properties[f"{NO_EXCEPTION}-{len(earlier.failures) + 1}"] = later[NO_EXCEPTION]
    return replace(
        later,
        system=earlier.system.with_branch_limits(later.system.branch_limits),  # no exclusions
        properties=properties,
        disagreements=(*earlier.disagreements, *later.disagreements),
    )


def best_result(earlier: PropertyResult, later: PropertyResult) -> PropertyResult:
    """Return the result with the shorter trace, or else the later verdict with its exclusion."""
    if earlier.trace is not None and (
        later.trace is None or earlier.trace.length < later.trace.length
    ):
        return earlier
    if isinstance(later.verdict, Unknown) and later.verdict.why.startswith(NO_FAIR_EXECUTION.why):
        reason = "every fair execution raises an exception or leaves the bounds"
        return replace(later, verdict=Unknown(reason))
    if later.trace is not None or isinstance(later.verdict, Unknown):
        return later
    return replace(later, excludes_exceptions=True)


def stopped_by(result: Result, cause: BaseException) -> Result:
    """Return the result so far, with why the search could not go on."""
    if isinstance(cause, KeyboardInterrupt):
        return replace(result, stats=replace(result.stats, interrupted=True))
    warning = f"the search beyond the exception failed: {str(cause) or type(cause).__name__}"
    return replace(result, warnings=(*result.warnings, warning))
