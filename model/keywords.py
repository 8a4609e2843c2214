"""Let a dataclass accept the former names of its fields, and explain an unknown keyword."""

from __future__ import annotations

import dataclasses
import sys
from collections.abc import Callable, Mapping
from difflib import get_close_matches
from functools import wraps
from inspect import get_annotations
from operator import attrgetter
from types import FrameType
from typing import Any, TypeVar

Class = TypeVar("Class", bound=type)


def renamed_fields(
    former: Mapping[str, str], synonyms: Mapping[str, str] | None = None
) -> Callable[[Class], Class]:
    """Let a dataclass take each key of `former`, as keyword and attribute, for the field it names.

    `synonyms` maps what other tools call a field to its name here. They only improve the error.
    """

    def decorate(cls: Class) -> Class:
        init = vars(cls)["__init__"]
        names = [field.name for field in dataclasses.fields(cls)]
        known = frozenset(names)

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

        def refuse_former_fields(subclass: type) -> None:
            # Such a field would hide the alias, and nothing would read it.
            for word in get_annotations(subclass).keys() & former.keys():
                raise TypeError(f"{subclass.__name__}.{word} would be ignored; use {former[word]}")

        cls.__init__ = translate  # type: ignore[misc]
        cls.__init_subclass__ = classmethod(refuse_former_fields)  # type: ignore[assignment]
        for old, new in former.items():
            setattr(cls, old, property(attrgetter(new)))
        return cls

    return decorate


def being_replaced(caller: FrameType) -> object:
    """Return the object that `dataclasses.replace` is copying in this frame, or None.

    `replace` passes every field, so its keywords alone look like a call with both spellings.
    """
    if caller.f_globals is not vars(dataclasses):
        return None
    return caller.f_locals[caller.f_code.co_varnames[0]]


def suggestion(word: str, names: list[str], synonyms: Mapping[str, str]) -> str:
    """Return the field that `word` probably means, or else all of them."""
    if close := get_close_matches(word, [*names, *synonyms], n=1, cutoff=0.75):
        return f"use {synonyms.get(close[0], close[0])}="
    return f"choose from {', '.join(names)}"
