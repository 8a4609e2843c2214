"""Turn a parameter such as `--set size=3` into an argument for the function that builds a model.

A value that does not fit the parameter's annotation or default gets a warning.
"""

from __future__ import annotations

import re
from contextlib import suppress
from enum import Enum
from typing import Any, NamedTuple

from roamcheck.checker.support.text import shell_command
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.inspection import signature_of
from roamcheck.nodes.warning_codes import Code, CodedWarning

from .annotations import SEQUENCES, Annotation, MisfitError, choices_of, is_same_kind
from .factories import (
    BOOLEANS,
    GRAPH,
    ParamText,
    StoredText,
    convert,
    expected_types,
    function_of,
    param_texts,
    parse_literal,
)


class Argument(NamedTuple):
    value: object
    # The `--set` text to store. It is set if reading `value` back needs the type annotation.
    typed_text: str | None = None
    warning: CodedWarning | None = None


def argument(name: str, factory: Any, key: str, given: object) -> Argument:
    """Return the argument for parameter `key` of `factory`, converted to its annotated type.

    Only text from `--set` is converted. A value from Python is kept, but may get a warning.
    """
    value = convert(name, factory, key, given)
    # Hunts and scopes supply `graph` themselves. Pass such a graph unchanged, even if it comes back
    # through `--set`. Don't test it against the annotation: it may be a stand-in that raises on any
    # use, to find out whether the function reads it.
    if key == GRAPH and (type(given) is not ParamText or has_named_nodes(value)):
        return Argument(value)
    parameters = signature_of(factory).parameters
    parameter = parameters.get(key) or [*parameters.values()][-1]  # the last is `**keywords`
    default = parameter.default
    plain = with_names(value)
    text = param_texts({key: given if isinstance(given, ParamText) else plain})[key]
    text = str(text)
    is_exact = type(given) is not ParamText
    is_all = isinstance(value, str) and value == "all" and "bool" in expected_types(parameter)
    if text.startswith("<object ") or is_all or (value is None and default is None):
        return Argument(value)
    function = function_of(factory)
    annotation = Annotation(parameter, function.__globals__ if function else {})
    if repr(plain) != repr(value):  # it has members of an `Enum`, which a trace stores by name
        with suppress(MisfitError):
            if repr(annotation.fit(annotation.hints, plain, text)) == repr(value):
                return Argument(value, plain if isinstance(plain, str) else text)
        return Argument(value)
    if annotation.hints == [parameter.empty]:
        if is_same_kind(value, default):
            return Argument(value)
        problem = f"but its default is {default!r}"
        examples = [repr(text) if type(default) is str else param_texts({key: default})[key]]
        remedy = f"annotate {key} with its type"
    else:
        with suppress(MisfitError):
            fitted = annotation.fit(annotation.hints, value, text)
            if fitted is value:
                return Argument(value)
            if not is_exact:
                return Argument(fitted, text)
            if type(value) in SEQUENCES and {*map(repr, fitted)} == {*map(repr, plain)}:
                return Argument(value)  # such as a tuple for a list
            meant = fitted if isinstance(fitted, Enum) else repr(fitted)
            warning = (
                f"parameter {key} gets the {type(value).__name__} {value!r}, which does not fit its"
                f" annotation; pass {meant}, or change the annotation"
            )
            return Argument(value, warning=CodedWarning(Code.MISTYPED_PARAMETER, warning, key))
        # Accept a str or float if the default is one, as in `names: Sequence[str] = "abc"`.
        has_choices = any(map(choices_of, annotation.hints))
        if type(value) is type(default) in (str, float) and not has_choices:
            return Argument(value)
        problem = "which does not fit its annotation"
        examples = [each for hint in annotation.hints for each in annotation.examples(hint)]
        remedy = "change the annotation"
    if examples := [shell_word(each) for each in examples if not each.startswith("<object ")]:
        remedy = f"write it as in --set {key}={' or '.join(examples)}, or {remedy}"
    elif not isinstance(default, Enum):
        remedy = f"annotate {key} as {type(value).__name__}, and make the object in {name}"
    warning = f"parameter {key} gets the {type(value).__name__} {value!r}, {problem}; {remedy}"
    return Argument(value, warning=CodedWarning(Code.MISTYPED_PARAMETER, warning, key))


def value_text(name: str, value: object) -> str:
    """Return the value as `--set` takes it, and a trace stores it. Raises UsageError."""
    # A string needs no quotes unless it would be read back as a boolean or another literal.
    if type(value) is str and value.lower() not in BOOLEANS and parse_literal(value) == value:
        return StoredText(value)
    if isinstance(value, Enum):  # the parameter's annotation turns the name back into the member
        return value.name
    text = param_texts({name: value})[name]
    if text.startswith("<object "):
        raise UsageError(
            f"parameter {name} must be a Python literal, got {value!r}; pass a name, and"
            " look the object up in your function"
        )
    return text


def has_named_nodes(graph: object) -> bool:
    return isinstance(graph, dict | frozendict) and all(type(name) is str for name in graph)


def shell_word(text: str) -> str:
    """Quote a literal for a shell. `shlex` alone would spell '2' with ten more quotes."""
    return f'"{text}"' if "'" in text and not re.search(r'["$`!\\]', text) else shell_command(text)


def with_names(value: Any) -> Any:
    """Return `value` with each member of an `Enum` replaced by its name."""
    if type(value) in (list, tuple):
        return type(value)(map(with_names, value))
    if type(value) in (dict, frozendict):
        return type(value)(map(with_names, value.items()))
    return value.name if isinstance(value, Enum) else value
