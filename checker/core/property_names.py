"""Let a user give a property by its name, or by its function."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

lazy from roamcheck.model.compiler.predicates.properties import function_label

lazy from .function_matching import name_among

type PropertyName = str | Callable[..., Any]  # a name, or the property's function


class FunctionName(str):
    """A function's name, which keeps the function until `System.declared_name` has looked it up."""

    function: Callable[..., Any]

    def among(self, declared: Mapping[str, tuple[object, Any]]) -> str:
        """Return the function's name in `declared`, which has each property's kind and function."""
        return name_among(self.function, declared)

    def __reduce__(self) -> tuple[Any, ...]:
        return str, (str(self),)  # a lambda cannot be pickled for a worker


def property_name(key: PropertyName) -> str:
    """Return `key` as a name. Pass it to `System.stored_name` before comparing it with others."""
    if isinstance(key, str):
        return key
    name = FunctionName(function_label(key))
    name.function = key
    return name
