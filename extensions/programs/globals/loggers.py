"""Give each checked program its own configuration of `logging`, if its behaviour may depend on it.

States refer to a logger without holding its settings. Yet a program can set a logger's level and
later branch on it. So the configuration can be owned like any other global.

Most programs only write to their logs, so swapping would waste time. The configuration is therefore
owned only once the user's code could observe it, through an attribute such as `level` or through
its own handler or filter.

A handler has a stream and a lock, which states cannot compare. So the real configuration goes in
the dict `kept`, outside the state, and only a summary goes in `changed`, which is part of the
state.
"""

from __future__ import annotations

import logging
from collections.abc import Iterable
from itertools import islice
from typing import Any, NamedTuple, override

from roamcheck.nodes.analysis.origins import Origin, is_user_code, origin_of
from roamcheck.nodes.guards.process_settings import LOG_READERS, LOGGERS
from roamcheck.nodes.guards.reachability import Scan
from roamcheck.nodes.support.inspection import is_a

from .variables import Global, Store

MANAGER = logging.root.manager
# The attributes that `logging`'s own handler classes use for output. States leave them out.
OUTPUT_FIELDS = frozenset({"_name", "_closed", "lock", "stream", "formatter", "filters"})


class LoggerSettings(NamedTuple):
    level: int = logging.NOTSET
    disabled: bool = False
    propagate: bool = True
    filters: tuple[Any, ...] = ()
    handlers: tuple[tuple[logging.Handler, int], ...] = ()  # each with its level


DEFAULTS = LoggerSettings()


class Configuration(NamedTuple):
    disabled_level: int  # as given to `logging.disable`
    loggers: dict[logging.Logger, LoggerSettings]  # a missing logger has the default settings


class Loggers(Global):
    """The settings of all loggers, as one global. A program stores only what it has changed."""

    label = LOGGERS
    target = MANAGER

    def __init__(self) -> None:
        self.initial = read_configuration()
        self.is_swapped_in = False
        self.codes_seen = self.values_seen = 0  # how much of the scan `may_be_learned` has read

    def may_be_learned(self, scan: Scan) -> bool:
        """Return whether newly scanned code of the user could observe the loggers' settings."""
        codes = [*islice(scan.code.values(), self.codes_seen, None)]
        values: list[Any] = [*islice(scan.visited.values(), self.values_seen, None)]
        self.codes_seen += len(codes)
        self.values_seen += len(values)
        kinds = (value for value in values if is_a(value, type))
        receivers = (kind for kind in kinds if issubclass(kind, logging.Handler | logging.Filter))
        return names_reader(codes) or any(map(is_user_code, receivers))

    @override
    def swap_in(self, changed: Store, kept: Store) -> None:
        """Apply the program's settings, after recording the present settings as `initial`.

        They are read anew because the checker or a test may have added a handler since the last
        step.
        """
        self.initial = read_configuration()
        self.is_swapped_in = True
        changed.pop(self.label, None)
        if (own := kept.pop(self.label, None)) is not None:
            write_configuration(own)

    @override
    def swap_out(self, changed: Store, kept: Store) -> None:
        if self.is_swapped_in and (own := self.take_changes()) is not None:
            kept[self.label] = own
            changed[self.label] = summary(own)
        self.is_swapped_in = False

    @override
    def reset(self) -> None:
        self.swap_out({}, {})

    @override
    def rebase(self) -> None:
        if not self.is_swapped_in:
            self.initial = read_configuration()

    def take_changes(self) -> Configuration | None:
        """Restore the initial configuration. Return the part that differed, if any did."""
        initial = self.initial
        present = read_configuration()
        if present == initial:
            return None
        before = {}
        after = {}
        for logger in initial.loggers | present.loggers:
            old = initial.loggers.get(logger, DEFAULTS)
            new = present.loggers.get(logger, DEFAULTS)
            if old != new:
                before[logger] = old
                after[logger] = new
        write_configuration(Configuration(initial.disabled_level, before))
        return Configuration(present.disabled_level, after)


def names_reader(codes: Iterable[tuple[Any, dict[str, Any]]]) -> bool:
    """Return whether the user's code uses a name that can read a logger's settings, like `level`.

    `codes` has pairs of a code object and its globals.
    """
    return any(
        not LOG_READERS.isdisjoint(code.co_names) and origin_of(namespace) is Origin.USER
        for code, namespace in codes
    )


def leads_to_loggers(value: object) -> bool:
    is_logger = is_a(value, logging.Logger | logging.LoggerAdapter)
    return is_logger or value is logging or value is logging.getLogger


def read_configuration() -> Configuration:
    """Return the present configuration, without the loggers that have only default settings.

    Most loggers of libraries are skipped that way. That matters, since this runs twice per step.
    """
    loggers = {
        each: LoggerSettings(
            level=each.level,
            disabled=each.disabled,
            propagate=each.propagate,
            filters=tuple(each.filters),
            handlers=tuple([(handler, handler.level) for handler in each.handlers]),
        )
        for each in (logging.root, *MANAGER.loggerDict.values())
        if isinstance(each, logging.Logger)
        and (each.level or each.handlers or each.disabled or each.filters or not each.propagate)
    }
    return Configuration(MANAGER.disable, loggers)


def write_configuration(configuration: Configuration) -> None:
    for logger, settings in configuration.loggers.items():
        logger.level = settings.level
        logger.disabled = settings.disabled
        logger.propagate = settings.propagate
        logger.filters = [*settings.filters]
        logger.handlers = [handler for handler, _ in settings.handlers]
        for handler, level in settings.handlers:
            handler.level = level
    logging.disable(configuration.disabled_level)  # also clears the caches of `isEnabledFor`


def summary(configuration: Configuration) -> tuple[object, ...]:
    """Return a comparable summary of a program's logging configuration, for its state."""
    parts: list[object] = [configuration.disabled_level]
    for logger in sorted(configuration.loggers, key=lambda logger: logger.name):
        settings = configuration.loggers[logger]
        handlers = tuple((data_of(handler), level) for handler, level in settings.handlers)
        filters = tuple(map(data_of, settings.filters))
        switches = settings.level, settings.disabled, settings.propagate
        parts.append((logger, switches, filters, handlers))
    return tuple(parts)


def data_of(receiver: Any) -> object:
    """Return what states compare of a handler or filter.

    That is a handler's class, plus its attributes if the user wrote the class. A plain `Filter`
    gives its class and name, and any other filter is returned itself.
    """
    kind = type(receiver)
    if not issubclass(kind, logging.Handler):
        return (kind, receiver.name) if kind is logging.Filter else receiver
    if not is_user_code(kind):
        return kind
    return kind, tuple(item for item in vars(receiver).items() if item[0] not in OUTPUT_FIELDS)
