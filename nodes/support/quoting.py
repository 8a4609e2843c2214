"""Quote untrusted text and values in error messages."""

import json
from collections.abc import Mapping


def printable(text: str) -> str:
    """Escape line breaks and other unprintable characters."""
    return "".join(
        c if c.isprintable() else c.encode("unicode_escape", "surrogatepass").decode() for c in text
    )


def show(value: object) -> str:
    """Format an untrusted value for an error message: short, printable and on one line."""
    if isinstance(value, str):
        start = printable(json.dumps(value[:60], ensure_ascii=False)[1:-1])
        return f'"{start}{"..." if len(value) > 60 else ""}"'
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int):
        return str(value) if abs(value) < 2**64 else "a huge integer"
    if isinstance(value, float):
        return repr(value)
    if isinstance(value, list | tuple):
        items = ", ".join(
            "[...]" if isinstance(item, list | tuple) else show(item) for item in value[:6]
        )
        return f"[{items}{', ...' if len(value) > 6 else ''}]"
    if value is None:
        return "null"
    return "a table" if isinstance(value, Mapping) else f"a {type(value).__name__}"
