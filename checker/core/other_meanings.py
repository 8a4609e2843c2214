"""Warn if the verdict on an ambiguous property depends on what its author meant."""

from __future__ import annotations

from dataclasses import replace

from roamcheck.checker.hooks import CheckerHooks
from roamcheck.nodes.errors import RoamcheckError
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .check import Check
from .results.assembly import stopped_by
from .results.result import Result
from .system import OtherMeaning


def compared(result: Result, meaning: OtherMeaning, first: Check, kind: type[Check]) -> Result:
    """Check an ambiguous property again, under its other possible meaning.

    Return `result`, with a warning if the two meanings may have different verdicts. `first` is the
    check that gave `result`. `kind` is the class of the second check, unless it is by deviations.
    """
    own = result.properties.get(meaning.name)
    if own is None or own.undecided or result.stats.interrupted:
        return result
    options = replace(first.full_options, checkpoint=None, resume=False, audit=0)
    verb = "might"
    if options.deviations is not None:
        kind = CheckerHooks.of(meaning.system.runtime).check_by_deviations(kind)
    try:
        second = kind(meaning.system.builder(), first.engine, options).run()
    except KeyboardInterrupt as cause:
        return stopped_by(result, cause)
    except MemoryError, RoamcheckError:  # ignore: the user may never have meant this model
        pass
    else:
        if second.stats.interrupted:
            return stopped_by(result, KeyboardInterrupt())
        if not (other := second[meaning.name]).undecided:
            if other.failed == own.failed:
                return result
            verb = "would"
    verdict = "hold" if own.failed else "be violated"
    text = f"{meaning.name} {verb} {verdict} if {meaning.condition}; {meaning.advice}"
    warning = CodedWarning(Code.PROPERTY_PARAMETER, text, meaning.name)
    return replace(result, warnings=(*result.warnings, warning))
