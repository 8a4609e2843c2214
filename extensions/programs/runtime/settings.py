"""Validate and copy the settings of a `Program`, such as `overlaps`, that shape the search."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from math import inf
from operator import attrgetter
from typing import Any, NamedTuple


class Settings(NamedTuple):
    """A program's settings as they were when its `__init__` ended. `Program` documents them."""

    overlaps: float
    patient: bool
    horizon: float | None
    tick: float | None
    hosts: Mapping[str, str]


class Bounds(NamedTuple):
    """The settings that keep some timers from ever firing. The program's clock stores them."""

    clock_limit: float | None = None
    dormant_timers: tuple[str, ...] = ()


NO_BOUNDS = Bounds()


def is_count(value: Any) -> bool:
    return value == inf or (type(value) is int and value >= 0)


def is_size(value: Any) -> bool:
    return is_count(value) and value > 0


def is_duration(value: Any) -> bool:
    return type(value) in (int, float) and value > 0


def is_function_list(value: Any) -> bool:
    return isinstance(value, tuple | list | set | frozenset) and all(
        isinstance(name, str) and all(name.split(".")) for name in value
    )


def is_exception_list(value: Any) -> bool:
    return isinstance(value, tuple | list | set | frozenset) and all(
        issubclass(each, BaseException) if isinstance(each, type) else str(each).isidentifier()
        for each in value
    )


def is_host_table(value: Any) -> bool:
    return isinstance(value, Mapping) and all(isinstance(s, str) for s in (*value, *value.values()))


RULES: dict[str, tuple[Callable[[Any], bool], str]] = {
    "overlaps": (is_count, "a non-negative integer or ALL"),
    "patient": (lambda value: isinstance(value, bool), "True or False"),
    "horizon": (lambda value: value is None or is_duration(value), "positive seconds or None"),
    "tick": (
        lambda value: value is None or (is_duration(value) and value < inf),
        "positive seconds or None",
    ),
    "clock_limit": (lambda value: value is None or is_duration(value), "positive seconds or None"),
    "dormant_timers": (is_function_list, 'a tuple of names, such as ("Server.heartbeat",)'),
    "exits_with_main": (lambda value: value is None or isinstance(value, bool), "True or False"),
    "expected_exceptions": (is_exception_list, "a tuple of classes, such as (KeyError,)"),
    "tcp_segment": (is_size, "a positive number of bytes or ALL"),
    "tcp_window": (is_size, "a positive number of bytes or ALL"),
    "hosts": (is_host_table, 'a dict of node names, such as {"db.example.com": "db"}'),
}


def setting_errors(program: object) -> Iterator[str]:
    """Yield a message for each invalid setting, including a method that has a setting's name."""
    for name, (is_valid, expected) in RULES.items():
        if not is_valid(value := getattr(program, name)):
            found = "a method; rename it" if callable(value) else repr(value)
            yield f"{type(program).__name__}.{name} must be {expected}, got {found}"


def settings_of(program: object) -> Settings:
    """Return a copy of a program's valid settings."""
    settings = Settings(*(getattr(program, name) for name in Settings._fields))
    return settings._replace(hosts=dict(settings.hosts))


def bounds_of(program: Any) -> Bounds:
    """Return a copy of a program's valid bounds."""
    return Bounds(program.clock_limit, tuple(sorted(program.dormant_timers)))


read_settings = attrgetter(*Settings._fields)


def changed_setting(program: Any, settings: Settings, bounds: Bounds) -> str | None:
    """Return the name of a setting that no longer has its value from `__init__`.

    The runtime reads the settings only once, so a later change would be silently ignored. The
    original values are in `settings` and `bounds`, or else on the loop and its kernel.
    """
    if program.exits_with_main is not program._loop.exits_with_main:
        return "exits_with_main"
    sizes = program._loop.kernel.sizes
    if (program.tcp_segment, program.tcp_window) != sizes:
        return "tcp_window" if program.tcp_segment == sizes.tcp_segment else "tcp_segment"
    if program.clock_limit != bounds.clock_limit:
        return "clock_limit"
    # The stored names are a sorted tuple, but the program's may be any collection.
    if (names := program.dormant_timers) != bounds.dormant_timers and (
        not is_function_list(names) or {*names} != {*bounds.dormant_timers}
    ):
        return "dormant_timers"
    if (values := read_settings(program)) == settings:
        return None
    pairs = zip(Settings._fields, values, settings, strict=True)
    return next((name for name, new, old in pairs if new != old), None)
