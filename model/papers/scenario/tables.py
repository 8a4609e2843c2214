"""Read values from a scenario's parsed TOML tables, and check their types.

A bad value raises a `FieldError` with the keys that lead to it, such as ("network", "links").
"""

from __future__ import annotations

import unicodedata
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
lazy from difflib import get_close_matches

from roamcheck.nodes.support.quoting import show
from roamcheck.spec.filters import NAME, NAME_RULE

KeyPath = tuple[str | int, ...]  # keys and list indices from the top of the file

MAX_BUDGET = 1000


class FieldError(Exception):
    """An error at `path`. `actual` is the formatted offending value, if any; `hint` is the fix."""

    def __init__(self, path: KeyPath, actual: str | None, problem: str, hint: str = "") -> None:
        super().__init__(path, actual, problem, hint)
        self.path = path
        self.actual = actual
        self.problem = problem
        self.hint = hint


def format_names(names: Iterable[str]) -> str:
    """Join names with commas for a message, truncating long lists."""
    shown = [name if NAME.fullmatch(name) else show(name) for name in names]
    return ", ".join(shown if len(shown) <= 20 else [*shown[:18], f"and {len(shown) - 18} more"])


def choices_hint(plural: str, names: Collection[str], actual: object = None) -> str:
    """Return a hint that lists the valid names and suggests the one closest to `actual`."""
    if not names:
        return f"there are no {plural}"
    closest = (
        get_close_matches(actual[:64], names, 1)
        if isinstance(actual, str) and len(names) <= 1000
        else []
    )
    did_you_mean = f"did you mean {format_names(closest)}? " if closest else ""
    return did_you_mean + (
        f"{plural} are {format_names(names)}"
        if len(names) > 1
        else f"the only choice is {format_names(names)}"
    )


def respell(text: str, choices: Iterable[str] | None) -> str:
    """Return the choice that equals `text` apart from letter case, or else `text`."""
    return next((choice for choice in choices or () if choice.lower() == text.lower()), text)


def format_path(path: KeyPath) -> str:
    """Format a key path, such as "network.links" or "moves, number 3"."""
    shown = "".join(
        (
            f", number {part + 1}"
            if isinstance(part, int)
            else f".{part if NAME.fullmatch(part) else show(part)}"
        )
        for part in path
    )
    return shown.removeprefix(".")


class Table:
    """A TOML table with typed accessors, which raise FieldError on invalid values."""

    def __init__(self, path: KeyPath, data: object, keys: Collection[str] | None) -> None:
        """Wrap `data`, which is at `path` in the file. Raises FieldError unless it is a table.

        `keys` are the allowed keys; None allows any.
        """
        if not isinstance(data, Mapping):
            raise FieldError(
                path, show(data), "not a table", f"keys are {format_names(keys)}" if keys else ""
            )
        self.path = path
        # The table's own name, such as "s1" for [subscribers.s1].
        self.key = str(path[-1]) if path else ""
        self.data: Mapping[str, object] = data
        if keys is not None:
            self.reject_unknown_keys(keys)

    def reject_unknown_keys(self, keys: Collection[str]) -> None:
        for key in self.data:
            if key not in keys:
                raise FieldError(
                    (*self.path, str(key)),
                    show(self.data[key]),
                    "unknown key",
                    choices_hint("keys", keys, key),
                )

    def get(self, key: str, default: object = None) -> object:
        """Return a value without checking its type."""
        return self.data.get(key, default)

    def require(self, key: str, hint: str = "") -> object:
        """Return the value of a mandatory key without checking its type."""
        if key not in self.data:
            raise FieldError(self.path, None, f"{key} is missing", hint)
        return self.data[key]

    def name(self, key: str, default: str | None = None) -> str:
        """Return a valid name. The key is mandatory unless there is a default."""
        return require_name(
            (*self.path, key),
            self.require(key, NAME_RULE) if default is None else self.get(key, default),
        )

    def optional_name(self, key: str) -> str | None:
        """Return a valid name, or None if the key is absent."""
        return self.name(key) if key in self.data else None

    def names(self, key: str) -> tuple[str, ...]:
        """Return a list of distinct names, empty if the key is absent."""
        path = (*self.path, key)
        names = tuple(require_name(path, name) for name in require_list(path, self.get(key, [])))
        if len(set(names)) < len(names):
            duplicate = next(name for name, times in Counter(names).items() if times > 1)
            raise FieldError(
                path, show(names), f"{duplicate} is listed twice", "remove the duplicate"
            )
        return names

    def choice(self, key: str, values: Collection[str], default: str | None = None) -> str:
        """Return one of `values`. The key is mandatory unless there is a default."""
        raw = (
            self.require(key, choices_hint("choices", values))
            if default is None
            else self.get(key, default)
        )
        if not isinstance(raw, str) or respell(raw, values) not in values:
            raise FieldError(
                (*self.path, key), show(raw), "no such choice", choices_hint("choices", values, raw)
            )
        return respell(raw, values)

    def line(self, key: str) -> str:
        """Return a single-line string, empty if the key is absent."""
        raw = require_string((*self.path, key), self.get(key, ""))
        if not all(map(is_text_character, raw)):
            raise FieldError(
                (*self.path, key),
                show(raw),
                "invalid text",
                "expected one line of printable characters",
            )
        return raw

    def count(self, key: str) -> int:
        """Return an integer from 0 to MAX_BUDGET, or 0 if the key is absent."""
        raw = self.get(key, 0)
        if isinstance(raw, bool) or not isinstance(raw, int) or not 0 <= raw <= MAX_BUDGET:
            raise FieldError(
                (*self.path, key),
                show(raw),
                "invalid count",
                f"expected an integer from 0 to {MAX_BUDGET}",
            )
        return raw

    def entries(self, key: str) -> list[tuple[str, object]]:
        """Return the (name, value) pairs of a subtable, sorted by name."""
        raw = self.get(key, {})
        if not isinstance(raw, Mapping):
            raise FieldError(
                (*self.path, key),
                show(raw),
                "not a table",
                f"expected a table of {key} by name",
            )
        return sorted(
            (
                (require_name((*self.path, key, str(name)), name), value)
                for name, value in raw.items()
            ),
            key=lambda entry: entry[0],
        )

    def tables(self, key: str, keys: Collection[str]) -> Iterator[Table]:
        """Yield the named tables under `key`, each restricted to `keys`."""
        return (Table((*self.path, key, name), table, keys) for name, table in self.entries(key))


def require_list(path: KeyPath, raw: object) -> list[object]:
    if not isinstance(raw, list):
        raise FieldError(path, show(raw), "not a list", "")
    return raw


def require_link(path: KeyPath, raw: object) -> tuple[str, str]:
    """Return the two broker names of a link. Raises FieldError."""
    pair = [require_name(path, end) for end in require_list(path, raw)]
    if len(pair) != 2:
        raise FieldError(
            path, show(raw), "not a link", 'expected a list of two brokers, such as ["b1", "b2"]'
        )
    return pair[0], pair[1]


def require_string(path: KeyPath, raw: object) -> str:
    if not isinstance(raw, str):
        raise FieldError(path, show(raw), "not a string", 'expected quoted text, such as "b1"')
    return raw


def require_name(path: KeyPath, raw: object) -> str:
    text = require_string(path, raw)
    if not NAME.fullmatch(text):
        raise FieldError(path, show(raw), "not a name", NAME_RULE)
    return text


def is_text_character(character: str) -> bool:
    """Return whether a character may be in a line of prose, which has spaces of any width."""
    is_space = unicodedata.category(character) == "Zs"
    # Also allow the soft hyphen, and the joiners that Persian and emoji need, but no direction
    # controls.
    return character.isprintable() or is_space or character in "\u00ad\u200c\u200d"
