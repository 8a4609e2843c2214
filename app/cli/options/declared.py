"""Add options that a `Question` declares to a plain click command, such as `run` or `simulate`.

A command that chooses among several kinds of question is a `QuestionCommand` instead.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any

import click

from roamcheck.checker.questions.entries import describe
from roamcheck.checker.questions.question import COMMAND, Question
from roamcheck.model.support.percentages import parse_rate
lazy from roamcheck.simulator.timing import Span

from .flags import Flag, declaration, flag_settings


class Seconds(click.ParamType):  # type: ignore[type-arg]  # not generic in click 8.1
    """A duration such as 20ms, or a range such as 5-50ms from which one is drawn."""

    name = "span"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Span:
        """Return the (low, high) bounds in seconds. A single duration is both bounds."""
        if isinstance(value, tuple):  # click may pass a value that is already converted
            return value
        match = re.fullmatch(r"(\d+(?:\.\d+)?)(?:-(\d+(?:\.\d+)?))?(ms|s)", value)
        if match is None or float(match[2] or match[1]) < float(match[1]):
            self.fail(
                f"expected a duration such as 20ms, 5-50ms or 0.5-5s, got {value!r}", param, ctx
            )
        unit = 0.001 if match[3] == "ms" else 1.0
        return float(match[1]) * unit, float(match[2] or match[1]) * unit


def rate_of_flag(_: click.Context, param: click.Parameter, text: str | None) -> float | None:
    return None if text is None else parse_rate(text, f"{param.opts[0]} {text!r}")


PARSERS: dict[object, dict[str, Any]] = {
    "SPAN": {"type": Seconds()},
    "P": {"callback": rate_of_flag},
}


def flags_of(kind: type[Question], *names: str) -> Callable[..., Any]:
    """Return a decorator that adds the options `names` of `kind` to a command; by default, all."""

    def add(command: Callable[..., Any]) -> Callable[..., Any]:
        options = kind.options(COMMAND)
        for name in reversed(names or [*options]):  # click lists the last decorator first
            about = options[name]
            settings = flag_settings(about) | PARSERS.get(about.form, {})
            settings |= {"required": about.is_required, "help": about.help}
            if not about.is_verbatim:
                settings |= {"cls": Flag, "help": describe({"": about}, COMMAND)}
            elif about.default is not None:
                settings |= {"default": about.default, "show_default": True}
            command = click.option(declaration(name, about), name, **settings)(command)
        return command

    return add
