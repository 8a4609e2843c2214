"""Give values to the parameters of a file's function that returns a variant.

A variant keeps each value in a form that a trace can store: None, a Boolean, a finite number or a
string as it is, and any other value as the `ParamText` that `--set` would parse into it.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping
from inspect import isfunction
from math import isfinite
from types import ModuleType
from typing import Any

from roamcheck.checker.core.loading.arguments import argument, value_text
from roamcheck.checker.core.loading.factories import (
    SIZE_PARAMETER,
    VARIADIC,
    ParamText,
    expected_types,
)
from roamcheck.checker.core.loading.projects import FILE_TARGET, Project, model_errors
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.inspection import signature_of
from roamcheck.spec.own import UNEXCUSED

LABEL = re.compile(r"[\w.-]+")
NOT_FINITE = ("inf", "-inf", "nan")  # how Python prints the floats that have no literal


def is_variant_file(protocol: object) -> bool:
    path = os.fspath(protocol) if isinstance(protocol, os.PathLike) else protocol
    return isinstance(path, str) and FILE_TARGET.fullmatch(path) is not None


def split_target(target: str) -> tuple[str, str | None]:
    """Return the file and the NAME of "FILE.py[:NAME]"."""
    match = FILE_TARGET.fullmatch(target)
    assert match is not None
    return match[1], match[2] or None


def imported(file: str) -> tuple[Project, ModuleType]:
    project = Project.from_file(file)
    try:
        with model_errors(file):
            return project, project.import_model()
    except UsageError as error:
        raise UsageError(f"{file}: {error}") from None


def factory_in(module: ModuleType, name: str | None) -> Callable[..., Any] | None:
    """Return the function that a file offers, unless it is that of a `pubsub` model."""
    found = vars(module).get(name or "protocol")
    return found if isfunction(found) and not hasattr(found, SIZE_PARAMETER) else None


def offered(protocol: Any) -> list[str]:
    """Return the names that `--set` may give to a protocol. A bundled protocol has none."""
    if not is_variant_file(protocol):
        return [UNEXCUSED] if hasattr(protocol, UNEXCUSED) else []
    file, name = split_target(os.fspath(protocol))
    factory = factory_in(imported(file)[1], name)
    return [*(signature_of(factory).parameters if factory else ()), UNEXCUSED]


def require_offered(params: Mapping[str, object], names: list[str]) -> None:
    """Raise UsageError if a parameter is not among `names`."""
    for key in (key for key in params if key not in names):
        choices = ", ".join(sorted({*names} - {UNEXCUSED}))
        advice = f"a variant's FILE.py can offer `def protocol({key}=…)`, which returns the variant"
        raise UsageError(
            f"--set {key}: no such parameter; {f'choose from {choices}' if choices else advice}"
        )


def is_unexcused(value: object) -> bool:
    """Return the value of the parameter `unexcused`. Raises UsageError unless it is a Boolean."""
    read = read_argument("--set", lambda unexcused=False: None, UNEXCUSED, value)
    if read not in (True, False):
        raise UsageError(f"--set: parameter {UNEXCUSED} must be true or false, got {read!r}")
    return bool(read)


def read_argument(file: str, factory: Any, key: str, given: object) -> object:
    """Return the argument for a value from Python or `--set`. Raises UsageError if it misfits."""
    parameter = signature_of(factory).parameters[key]
    default = parameter.default
    is_text = type(given) is ParamText
    if is_text and given in NOT_FINITE and expected_types(parameter) != {"str"}:
        given = float(str(given))
    # Traces record defaults too, so a default must load even if it contradicts its annotation.
    if type(given) is type(default) and repr(given) == repr(default):
        return default
    value, _, warning = argument(file, factory, key, given)
    if warning is None:
        return value
    if is_text and given == str(default):
        return default
    raise UsageError(str(warning))


def call_factory(
    file: str, factory: Any, given: Mapping[str, object]
) -> tuple[Any, dict[str, object]]:
    """Return the function's result for the `given` values, and the values to record.

    Defaults that are a number or a word are recorded too, since the file may change them later.
    """
    values = {}
    recorded = {}
    for key, parameter in signature_of(factory).parameters.items():
        default = parameter.default
        if key in given:
            values[key] = read_argument(file, factory, key, given[key])
            recorded[key] = storable(key, values[key], given[key])
        elif type(default) in (int, float, bool, str) and LABEL.fullmatch(str(default)):
            values[key] = default
            recorded[key] = storable(key, default, default)
        elif default is parameter.empty and parameter.kind not in VARIADIC:
            raise UsageError(f"{file} needs --set {key}=VALUE")
    try:
        with model_errors(file):
            return factory(**values), recorded
    except UsageError as error:
        raise UsageError(f"{file}: {error}") from None


def storable(key: str, value: object, given: object) -> object:
    """Return the form in which a variant keeps the `value` that it has read from `given`."""
    if type(value) is float:
        return value if isfinite(value) else ParamText(value)
    if value is None or type(value) in (bool, int, str):
        return value
    return ParamText(given if isinstance(given, ParamText) else value_text(key, value))


def set_texts(params: Mapping[str, object]) -> dict[str, str]:
    """Return recorded values as `--set` takes them. The string "2" gets quotes."""

    def text(key: str, value: object) -> str:
        if isinstance(value, ParamText):
            return str(value)
        return repr(value) if value in NOT_FINITE else str(value_text(key, value))

    return {key: text(key, value) for key, value in params.items()}


def set_options(params: Mapping[str, object]) -> list[str]:
    """Return the words of a command that give these recorded values."""
    return [word for key, text in set_texts(params).items() for word in ("--set", f"{key}={text}")]


def name_part(key: str, text: str) -> str:
    """Return what a parameter with this `--set` text adds to a variant's name, such as ".cap-1"."""
    return f".{key}-" + re.sub(r"[^\w.-]", "_", text)


def params_to_json(params: Mapping[str, object]) -> dict[str, Any]:
    """Return recorded values as JSON data. One that JSON lacks becomes {"set": TEXT}."""
    return {k: {"set": str(v)} if isinstance(v, ParamText) else v for k, v in params.items()}


def params_from_json(data: Mapping[str, Any]) -> dict[str, object]:
    """Undo `params_to_json`."""
    return {k: ParamText(v.get("set")) if isinstance(v, dict) else v for k, v in data.items()}
