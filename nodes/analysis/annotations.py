"""Evaluate the annotations of a function's parameters, even if they name a class out of scope.

Under `from __future__ import annotations`, an annotation is a string. It may name a class that is
local to another function, or imported only for a type checker. A stand-in then replaces the class,
and matches any class of that name.
"""

from __future__ import annotations

from annotationlib import Format
from collections.abc import Callable
from functools import cache, reduce
from inspect import Parameter, signature, unwrap
from operator import or_
from typing import Any


class KnownByName(type):
    """A stand-in for any class of the same name."""

    def __subclasscheck__(cls, other: type) -> bool:
        return any(base.__name__ == cls.__name__ for base in other.__mro__)


@cache
def stand_in(name: str) -> type:
    return KnownByName(name, (), {})


def resolved_parameters(func: Callable[..., Any]) -> list[Parameter]:
    function = unwrap(getattr(func, "func", func))
    namespace = getattr(function, "__globals__", {})

    def resolve(annotation: Any) -> Any:
        if not isinstance(annotation, str):
            return annotation
        try:
            return eval(annotation, namespace)
        except NameError:
            parts = [part.strip() for part in annotation.partition("[")[0].split("|")]
            if parts != [annotation]:  # some parts may be in scope, such as an alias
                return reduce(or_, map(resolve, parts))
            return stand_in(annotation.rpartition(".")[2])

    try:
        declared = signature(func)
    except NameError:  # from a deferred annotation
        declared = signature(func, annotation_format=Format.STRING)
    return [p.replace(annotation=resolve(p.annotation)) for p in declared.parameters.values()]
