"""Let a dataclass accept the former names of its fields, and explain an unknown keyword."""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Callable, Mapping
from functools import wraps
from inspect import get_annotations, signature
from operator import attrgetter
from types import FrameType
from typing import Any, TypeVar

from roamcheck.nodes.guards.determinism import is_generated

Class = TypeVar("Class", bound=type)


def renamed_fields(
    former: Mapping[str, str], synonyms: Mapping[str, str] | None = None
) -> Callable[[Class], Class]:
    """Return a decorator that lets a dataclass accept old field names as keywords and attributes.

    `former` maps each old name to the current one. `synonyms` maps the names that other tools use
    to our field names, and only improves the error for an unknown keyword.
    """

    def translating(cls: type[Any]) -> Callable[..., None]:
        """Return a wrapper of the dataclass's `__init__` that also accepts the old field names."""
        init = cls.__init__
        names = [field.name for field in dataclasses.fields(cls)]
        known = frozenset(signature(init).parameters)

        @wraps(init)
        def translate(self: object, *args: Any, **keywords: Any) -> None:
            if known.issuperset(keywords):
                init(self, *args, **keywords)
                return
            original = being_replaced(sys._getframe(1))
            for word in [word for word in keywords if word not in known]:
                if word not in former:
                    hint = suggestion(word, names, {**former, **(synonyms or {})})
                    raise TypeError(f"{cls.__name__}() has no keyword {word!r}; {hint}")
                name = former[word]
                is_copied = original is not None and keywords[name] is getattr(original, name)
                if name in names[: len(args)] or (name in keywords and not is_copied):
                    raise TypeError(
                        f"{cls.__name__}() got both {name} and its former name {word}; keep {name}"
                    )
                keywords[name] = keywords.pop(word)
            init(self, *args, **keywords)

        return translate

    def new(subclass: type[Any], *args: object, **keywords: object) -> object:
        # `@dataclass` gives a subclass its own `__init__`, and no hook runs after that. So wrap
        # that `__init__` here, when an instance is created.
        for base in subclass.__mro__:
            code = getattr(vars(base).get("__init__"), "__code__", None)
            if code is not None and is_generated(code) and hasattr(base, next(iter(former))):
                base.__init__ = translating(base)  # type: ignore[misc]
        return object.__new__(subclass)

    def rename_fields(subclass: Any) -> None:
        """Rename a subclass's fields from former to current names, before `@dataclass` runs."""
        annotations = get_annotations(subclass)
        for word in annotations.keys() & former.keys():
            if former[word] in annotations:
                raise TypeError(f"{subclass.__name__} has both {former[word]} and {word}; keep one")
            if word in vars(subclass):
                setattr(subclass, former[word], vars(subclass)[word])
                delattr(subclass, word)
        subclass.__annotations__ = {former.get(n, n): kind for n, kind in annotations.items()}
        if subclass.__new__ is object.__new__:
            subclass.__new__ = staticmethod(new)

    def decorate(cls: Class) -> Class:
        cls.__init__ = translating(cls)  # type: ignore[misc]
        cls.__init_subclass__ = classmethod(rename_fields)  # type: ignore[assignment]
        for old, current in former.items():
            setattr(cls, old, alias(current))
        return cls

    return decorate


def alias(name: str) -> property:
    """Return a property that reads and sets the field `name`, as `__post_init__` may do."""
    return property(attrgetter(name), lambda self, value: object.__setattr__(self, name, value))


def being_replaced(caller: FrameType) -> object:
    """Return the object that `dataclasses.replace` is copying in this frame, or None.

    `replace` passes every field by its current name. If its caller adds an old name, that must not
    be mistaken for giving one field twice.
    """
    if caller.f_globals is not vars(dataclasses):
        return None
    return caller.f_locals[caller.f_code.co_varnames[0]]


def suggestion(word: str, names: list[str], synonyms: Mapping[str, str]) -> str:
    """Return a hint that names the field which `word` probably means, or else lists all fields."""
    from difflib import get_close_matches

    if close := get_close_matches(word, [*names, *synonyms], n=1, cutoff=0.75):
        return f"use {synonyms.get(close[0], close[0])}="
    return f"choose from {', '.join(names)}"
