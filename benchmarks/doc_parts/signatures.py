"""Signatures for those who read docs/api.md as Markdown, without MkDocs."""

import inspect
import re
import textwrap
from collections.abc import Callable
from typing import Any

import roamcheck
from roamcheck.app.testing.assertions import LogAssertions, ModelAssertions
from roamcheck.app.testing.fixture import Checker
from roamcheck.checker.questions.entries import Entry
from roamcheck.checker.questions.question import PYTHON

from .transcripts import TABLED_FUNCTIONS


def signature(name: str, function: Callable[..., Any]) -> str:
    """Return the parameters with their defaults. `**options` stands for the keywords' table."""
    tabled = Entry(name, PYTHON).help() if name in TABLED_FUNCTIONS else {}
    hidden = {"self", "unknown", *tabled}  # `**unknown` only serves to refuse a keyword
    parameters = [
        parameter.replace(annotation=parameter.empty)
        for parameter in inspect.signature(function).parameters.values()
        if parameter.name not in hidden
    ]
    if tabled:
        parameters.append(inspect.Parameter("options", inspect.Parameter.VAR_KEYWORD))
    indent = " " * len(f"{name}(")
    # A default that only marks "not given" prints an address, which differs between runs.
    text = re.sub(r"<object object at \w+>", "...", f"{name}{inspect.Signature(parameters)}")
    return textwrap.fill(text, 88, subsequent_indent=indent)


def function_signatures() -> str:
    """Return the signatures of the functions that do the work of the main commands."""
    names = ("check", "hunt", "sweep", "compare", "replay")
    lines = [signature(name, getattr(roamcheck, name)) for name in names]
    return "\n".join(["```text", *lines, "```", "", "`options` are [the keywords](#keywords)."])


def assertions_of(cls: type) -> list[str]:
    """Return the signatures of the assertions, which are the methods that can be chained."""
    return [
        signature(f"    .{name}", method)
        for name, method in vars(cls).items()
        if inspect.isfunction(method)
        and not name.startswith("_")
        and method.__annotations__["return"] == "Self"
    ]


def fixture_signatures() -> str:
    """Return the calls of pytest's fixture, each with the assertions that may follow it."""
    lines = [
        signature("roamcheck", Checker.__call__),
        *assertions_of(ModelAssertions),
        signature("roamcheck.log", Checker.log),
        *assertions_of(LogAssertions),
    ]
    return "\n".join(["```text", *lines, "```"])
