"""Validate the labels, `CODE` or `CODE:SUBJECT`, with which an option or a file accepts a doubt."""

from __future__ import annotations

lazy from difflib import get_close_matches

from .errors import UsageError
from .warning_codes import Code

# These codes report unfinished work, so there is no verdict that a user could accept.
UNFINISHED = {Code.UNFINISHED_SEARCH, Code.FAILED_AUDIT, Code.OLD_RESULT}


def accepted_label(entry: object) -> str:
    """Return one entry of `accept` without its spaces. Raises UsageError."""
    if not isinstance(entry, str):
        raise UsageError(f"accept takes the codes of warnings, as in 'unused-move'; got {entry!r}")
    name, colon, subject = (part.strip() for part in entry.partition(":"))
    if "," in name:
        raise UsageError(f"cannot accept {entry!r}: give each code separately")
    try:
        code = Code(name)
    except ValueError:
        raise UsageError(f"unknown warning code {name!r}; the nearest is {nearest(name)}") from None
    if code in UNFINISHED:
        raise UsageError(f"cannot accept {code}: it means that there is no verdict to trust")
    # With `--accept CODE:$UNSET`, an empty subject must not accept every subject.
    if colon and not subject:
        raise UsageError(f"cannot accept {entry!r}: name a subject, or leave out the colon")
    return f"{code}{colon}{subject}"


def nearest(name: str) -> str:
    choices = [code.value for code in Code if code not in UNFINISHED]
    return get_close_matches(name.lower(), choices, n=1, cutoff=0)[0]
