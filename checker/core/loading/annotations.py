"""Convert a model parameter from the command line to the type that its annotation asks for.

`--set root=2` does not show whether 2 is a number or a name. With the wrong type, a comparison in
the model is silently false. The check then runs on a model that the user did not mean, and may
pass. If no conversion fits, `Annotation.examples` shows how to write a valid value.
"""

from __future__ import annotations

import ast
import builtins
import typing
from collections import ChainMap
from collections.abc import Iterable, Mapping
from contextlib import suppress
from enum import Enum
from inspect import Parameter
from types import NoneType, UnionType
from typing import Annotated, Any, ForwardRef, Literal, Union, get_args, get_origin

from roamcheck.model.network import ALL

from .factories import BOOLEANS, NOT_PARSED, parse_literal

SEQUENCES = (list, tuple, set, frozenset)
TABLES = dict, frozendict


class MisfitError(ValueError):
    """A value cannot be converted to the annotated type."""


class Annotation:
    """The type of one parameter. `namespace` has the globals of its function."""

    def __init__(self, parameter: Parameter, namespace: Mapping[str, Any]) -> None:
        kind = type(parameter.default)
        # Names for evaluating annotations. The default's type may be a local class, and names from
        # `typing` may be imported only under TYPE_CHECKING.
        self.names = ChainMap({**namespace}, vars(builtins), {kind.__name__: kind}, vars(typing))
        self.hints = self.alternatives(parameter.annotation)

    def alternatives(self, hint: Any) -> list[Any]:
        """Return the members of a union, without quotes, aliases and `Annotated`."""
        if isinstance(hint, str | ForwardRef):
            try:
                text = hint if isinstance(hint, str) else hint.__forward_arg__
                return self.alternatives(eval(text, {}, self.names))
            except Exception:  # ignore an annotation that cannot be evaluated
                return [Parameter.empty]
        if get_origin(hint) in (Union, UnionType):
            return [each for part in get_args(hint) for each in self.alternatives(part)]
        if get_origin(hint) is Annotated:
            return self.alternatives(get_args(hint)[0])
        for name in ("__value__", "__supertype__"):  # of `type X = …`, and of `NewType`
            with suppress(AttributeError, NameError):
                return self.alternatives(getattr(hint, name))
        return [NoneType if hint is None else hint]

    def fit(self, hints: Iterable[Any], value: Any, text: str) -> Any:
        """Return `value` if it fits one of `hints`, or else `text` converted to a type that does.

        `text` is the source from which `value` was parsed. Raises MisfitError.
        """
        choices = [each for hint in hints for each in self.alternatives(hint)]
        found = []
        # Try str last: it accepts nearly all.
        for hint in sorted(choices, key=lambda hint: hint is str):
            with suppress(MisfitError):
                found.append(self.fit_one(hint, value, text))
        if not found:
            raise MisfitError
        return value if any(each is value for each in found) else found[0]

    def fit_one(self, hint: Any, value: Any, text: str) -> Any:
        kind = get_origin(hint) or hint
        if choices := choices_of(hint):
            return choose(choices, value, text)
        if kind is bool:
            return choose([("", each) for each in (True, False, 1, 0)], value, text)
        # Don't turn None or a list into a str: they may mean no node, or several. They get a
        # warning.
        if kind is str and value is not None and not text.startswith(("[", "(", "{")):
            return value if isinstance(value, str) else text
        is_whole = isinstance(value, int | float) and (value == ALL or value % 1 == 0)
        if kind in (int, float) and is_whole:
            return value
        try:
            is_instance = kind is Parameter.empty or isinstance(value, kind)
            containers = [each for each in (*SEQUENCES, *TABLES) if issubclass(each, kind)]
        except TypeError:  # `Any`, a protocol or the like, against which nothing can be tested
            return value
        if containers and issubclass(kind, Iterable) and (get_args(hint) or not is_instance):
            return self.fit_items(containers, get_args(hint) or (Any, ...), value, text)
        if not is_instance:
            raise MisfitError
        return value

    def fit_items(self, kinds: list[Any], hints: tuple[Any, ...], value: Any, text: str) -> Any:
        """Convert a container to one of `kinds`, and its items to `hints`. Raises MisfitError."""
        source = text.strip()
        is_unchanged = type(value) in kinds
        tables = [kind for kind in kinds if kind in TABLES]

        def item(hint: Any, node: Any) -> Any:
            nonlocal is_unchanged
            # Each item is read from its own text, so 1.10 keeps its zero and names need no quotes.
            part = ast.get_source_segment(source, node) or ""
            given = parse_literal(part)
            fitted = self.fit([hint], given, part)
            is_unchanged &= fitted is given
            return fitted

        with suppress(*NOT_PARSED):
            match ast.parse(source, mode="eval").body:
                case ast.Dict(keys, values) if tables and all(keys):
                    of_key, of_value, *_ = *hints, Any
                    pairs = zip(keys, values, strict=True)
                    mapping = {item(of_key, k): item(of_value, v) for k, v in pairs}
                    return value if is_unchanged else tables[0](mapping)
                case ast.List(nodes) | ast.Tuple(nodes) | ast.Set(nodes) if kinds != tables:
                    if kinds != [tuple] or hints[-1] is ...:
                        hints = hints[:1] * len(nodes)
                    items = [item(*pair) for pair in zip(hints, nodes, strict=True)]
                    kind = type(value) if type(value) in kinds else kinds[0]
                    return value if is_unchanged else kind(items)
                case _ if is_unchanged:  # `set()`
                    return value
        raise MisfitError

    def examples(self, hint: Any, depth: int = 3) -> list[str]:
        """Return sample `--set` values of the type `hint`. `depth` limits their nesting."""
        kind = get_origin(hint) or hint
        if choices := choices_of(hint):
            return [name or repr(choice) for name, choice in choices]
        plain = {str: "'a'", int: "1", float: "0.5", bool: "true", NoneType: "None"}
        if not isinstance(kind, type) or getattr(kind, "_is_protocol", False):
            return []
        if kind in plain:
            return [plain[kind]]
        parts = [self.alternatives(each)[0] for each in get_args(hint) if depth and each is not ...]
        items = [text for part in parts for text in self.examples(part, depth - 1)[:1]]
        if issubclass(kind, Mapping):
            return ["{" + ":".join(items) + "}" if len(items) == 2 else "{}"]
        is_sequence = any(issubclass(each, kind) for each in SEQUENCES)
        return [f"[{','.join(items)}]"] if is_sequence else []


def choices_of(hint: Any) -> list[tuple[str, Any]]:
    """Return (name, value) for each choice of an `Enum` or `Literal`.

    The name is "" unless the value is a member of an `Enum`.
    """
    if isinstance(hint, type) and issubclass(hint, Enum):
        return [*hint.__members__.items()]
    values = get_args(hint) if get_origin(hint) is Literal else ()
    return [(each.name if isinstance(each, Enum) else "", each) for each in values]


def choose(choices: list[tuple[str, Any]], value: Any, text: str) -> Any:
    """Return the choice that the user means, or raise MisfitError.

    Try an exact match, then an `Enum` member's name, then its value, then its name in any case.
    """
    if any(type(choice) is type(value) and choice == value for _, choice in choices):
        return value
    word = value if isinstance(value, str) else text
    for name, choice in choices:
        if name and word in (name, f"{type(choice).__name__}.{name}"):
            return choice
    for meaning in (value, word, BOOLEANS.get(word.lower(), word)):
        for name, choice in choices:
            if (choice.value if name else choice) == meaning:
                return choice
    alike = [choice for name, choice in choices if name and name.lower() == word.lower()]
    if len(alike) != 1:
        raise MisfitError
    return alike[0]


def is_same_kind(value: Any, default: Any) -> bool:
    """Return whether `value` has roughly the type of `default`. None matches every type."""
    if value is None or default is None or default is Parameter.empty or default is ...:
        return True
    for kinds in (SEQUENCES, Mapping):
        if isinstance(default, kinds) and isinstance(value, kinds):
            return not default or all(any(is_same_kind(v, d) for d in default) for v in value)
    return isinstance(value, int | float if type(default) in (bool, int, float) else type(default))
