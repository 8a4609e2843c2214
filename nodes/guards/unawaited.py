"""Word the doubt about a coroutine that the user's code has made, and dropped before it began.

The body of such a call never runs, so a property can lose its `assert`, and a handler its effect.
"""

from __future__ import annotations

from types import CoroutineType, FrameType
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, location, origin_of
from roamcheck.nodes.warning_codes import Code, CodedWarning


def unawaited_warning(
    coroutine: CoroutineType[Any, Any, Any], dropper: FrameType
) -> CodedWarning | None:
    """Return the doubt, or None if the user wrote neither the coroutine nor what drops it."""
    if origin_of(dropper.f_globals) is Origin.USER:
        place = f"at {location(dropper.f_code, dropper.f_lineno)}"
    elif coroutine.cr_frame and origin_of(coroutine.cr_frame.f_globals) is Origin.USER:
        place = f"defined at {location(coroutine.cr_code, None)}"
    else:
        return None
    name = coroutine.__qualname__.rpartition("<locals>.")[2]
    return CodedWarning(
        Code.DISCARDED_RESULT,
        f"{name}() {place} is an `async def` that was never awaited, so its body never runs;"
        " await it, or make it a plain function",
        name,
    )
