"""What nodes of one's own say, as JSON and back.

Ping(3)          {"kind": "Ping", "n": 3}
("put", 1)       ["put", 1]
frozenset({2})   {"kind": "frozenset", "of": [2]}
"""

from __future__ import annotations

import sys
from collections.abc import Iterable, Mapping
from dataclasses import fields, is_dataclass
from enum import Enum
from math import isfinite
from types import ModuleType
from typing import Any

from roamcheck.spec.errors import (
    ModelError,
)

from .unordered import as_text

PLAIN = (str, int, float, bool, type(None))


class Words:
    """Knows the types whose values are sent, by name."""

    def __init__(self, kinds: Iterable[type]) -> None:
        self.kinds = {kind.__name__: kind for kind in kinds}

    def encode(self, value: Any) -> Any:
        """Raises ModelError for what cannot be sent."""
        kind = type(value)
        if kind in PLAIN and (kind is not float or isfinite(value)):
            return value
        if kind is tuple or kind is list:
            return [self.encode(part) for part in value]
        if kind is frozenset:
            return {"kind": "frozenset", "of": [self.encode(p) for p in sorted(value, key=as_text)]}
        if kind.__name__ not in self.kinds:
            raise ModelError(
                f"{value!r} cannot be sent: a {kind.__name__} is no text, number, tuple, frozenset,"
                " nor a dataclass or Enum of the nodes' module"
            )
        if isinstance(value, Enum):
            return {"kind": kind.__name__, "name": value.name}
        return {"kind": kind.__name__} | {
            name: self.encode(getattr(value, name)) for name in names(kind)
        }

    def decode(self, data: Any) -> Any:
        """Raises ValueError for what nobody sends."""
        if isinstance(data, list):
            return tuple([self.decode(part) for part in data])
        if not isinstance(data, dict):
            return data
        parts = {name: self.decode(part) for name, part in data.items() if name != "kind"}
        if data.get("kind") == "frozenset" and parts.keys() == {"of"}:
            return frozenset(parts["of"])
        kind = self.kinds.get(str(data.get("kind")))
        if kind is None:
            raise ValueError(f"no kind is called {data.get('kind')!r}")
        if issubclass(kind, Enum):
            if parts.get("name") not in kind.__members__:
                raise ValueError(f"{kind.__name__} has no {parts.get('name')!r}")
            return kind[parts["name"]]
        if parts.keys() != set(names(kind)):
            raise ValueError(f"{kind.__name__} has {', '.join(names(kind)) or 'no fields'}")
        return kind(**parts)


def names(kind: Any) -> tuple[str, ...]:
    """The fields of a type."""
    if is_dataclass(kind):
        return tuple(field.name for field in fields(kind) if field.init)
    return getattr(kind, "_fields", ())


def kinds_of(nodes: Mapping[str, Any]) -> list[type]:
    """The types that the modules of these nodes know."""
    modules = {type(node).__module__ for node in nodes.values()}
    known = [value for name in modules for value in vars(sys.modules[name]).values()]
    for module in [value for value in known if isinstance(value, ModuleType)]:  # `import messages`
        if module.__name__.partition(".")[0] not in (*sys.stdlib_module_names, "roamcheck"):
            known[:0] = vars(module).values()
    return [
        kind
        for kind in known
        if isinstance(kind, type) and (names(kind) or is_dataclass(kind) or issubclass(kind, Enum))
    ]
