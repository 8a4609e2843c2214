"""Turn the user's values into texts that are the same in every process.

A plain `repr` is not, since it may show a memory address or the order of a set.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import is_dataclass
from enum import Enum
from typing import Any

from roamcheck.nodes.snapshot import Digested
from roamcheck.nodes.support.records import format_record
from roamcheck.nodes.values.added_fields import stored_fields
from roamcheck.nodes.values.identity import SCALARS, SERIALIZATION_TAGS, SET, canonical, identity

ADDRESS = re.compile(r" at 0x[0-9a-fA-F]+(?=>)")


def digest_text(value: Any, format_part: Callable[[Any], str] | None = None) -> str:
    """Return a text for `value`, which is hashed for trace digests and used to sort messages.

    The text is the same in every process and must not change. It does not tell all types apart, so
    use `identity` to compare values. `format_part` replaces the recursive call for nested values.
    """
    if type(value) in SCALARS:
        return repr(value)
    text = format_part or digest_text
    if isinstance(value, frozenset):
        return f"{{{', '.join(sorted(map(text, value)))}}}"
    if isinstance(value, tuple):
        return f"({', '.join(map(text, value))})"
    if is_dataclass(type(value)):
        inside = ", ".join(text(getattr(value, field.name, None)) for field in stored_fields(value))
        return f"{SERIALIZATION_TAGS.get(type(value), type(value).__name__)}({inside})"
    # A frozen copy of a mutable node or message carries its own stable text.
    if isinstance(value, Digested):
        return value.digest
    if isinstance(value, Enum):
        return str(value)
    # A repr that shows a set or a memory address differs between processes.
    is_stable = not (SET in identity(value) or ADDRESS.search(repr(value)))
    return repr(value) if is_stable else canonical(value).decode()


def stable_str(value: Any) -> str:
    """Return `str(value)` with sets sorted, so that it is the same in every process."""
    str_method: Any = type(value).__str__
    return stable_repr(value) if str_method is object.__str__ else str(value)


def stable_repr(value: Any) -> str:
    """Return `repr(value)` with sets sorted and memory addresses removed."""
    kind: Any = type(value)
    if kind is frozenset and value:
        return f"frozenset({{{', '.join(sorted(map(stable_repr, value)))}}})"
    if kind is frozendict and value:
        items = (f"{stable_repr(key)}: {stable_repr(item)}" for key, item in value.items())
        return f"frozendict({{{', '.join(items)}}})"
    if kind is tuple:
        return f"({', '.join(map(stable_repr, value))}{',' if len(value) == 1 else ''})"
    is_generated = kind.__repr__ is format_record or hasattr(kind.__repr__, "__wrapped__")
    if is_generated and is_dataclass(value):
        names = [field.name for field in stored_fields(value) if field.repr]
        inside = ", ".join(f"{name}={stable_repr(getattr(value, name))}" for name in names)
        return f"{kind.__qualname__}({inside})"
    if isinstance(value, tuple) and getattr(kind.__repr__, "__module__", "") == "collections":
        pairs = zip(kind._fields, map(stable_repr, value), strict=True)  # a named tuple
        return f"{kind.__name__}({', '.join(map('='.join, pairs))})"
    if kind in SCALARS:
        return repr(value)
    try:
        return ADDRESS.sub("", repr(value))
    except Exception:  # a faulty `__repr__` must not cost the user a counterexample
        return f"<{kind.__name__}>"
