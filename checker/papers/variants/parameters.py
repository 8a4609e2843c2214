"""Give values to the parameters of a file's function that returns a variant.

The values travel in the name of the file, as in "FILE.py:NAME,cap=1,ttl=4". So traces, workers and
stored sweeps keep them wherever they keep the file.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from inspect import isfunction
from types import ModuleType
from typing import Any

from roamcheck.checker.core.loading.arguments import argument
from roamcheck.checker.core.loading.factories import SIZE_PARAMETER, ParamText
from roamcheck.checker.core.loading.projects import FILE_TARGET, Project, model_errors
from roamcheck.checker.support.options import require_choice
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.inspection import signature_of
from roamcheck.spec.own import UNEXCUSED

LABEL = re.compile(r"[\w.-]+")


def is_variant_file(protocol: object) -> bool:
    return isinstance(protocol, str) and FILE_TARGET.fullmatch(protocol) is not None


def split_target(target: str) -> tuple[str, str | None, dict[str, str]]:
    """Return the file, the NAME and the values of "FILE.py[:NAME][,KEY=VALUE…]"."""
    match = FILE_TARGET.fullmatch(target)
    assert match is not None
    items = [item.partition("=") for item in (match[2] or "").split(",")]
    name = next((key for key, equals, _ in items if key and not equals), None)
    return match[1], name, {key: text for key, equals, text in items if equals}


def with_params(protocol: Any, params: Mapping[str, object]) -> Any:
    """Return a variant's file with these values, unless it has its own. Leave other protocols."""
    target = os.fspath(protocol) if isinstance(protocol, os.PathLike) else protocol
    if not is_variant_file(target) or not params:
        return protocol
    for key, value in params.items():
        if not LABEL.fullmatch(str(value)):
            raise UsageError(f"--set {key}={value}: a variant takes one number, boolean or word")
    file, name, own = split_target(target)
    pairs = (f"{key}={value}" for key, value in {**params, **own}.items())
    return f"{file}:{','.join(filter(None, [name, *pairs]))}"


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
    """Return the names that `--set` may give to a protocol."""
    target = os.fspath(protocol) if isinstance(protocol, os.PathLike) else protocol
    if not is_variant_file(target):
        return []
    file, name, _ = split_target(target)
    factory = factory_in(imported(file)[1], name)
    return [*(signature_of(factory).parameters if factory else ()), UNEXCUSED]


def with_offered(protocols: Sequence[Any], grid: Iterable[Mapping[str, object]]) -> list[Any]:
    """Return each protocol with each of the grid's points, as far as it has those parameters.

    Raises UsageError if no protocol has one of them.
    """
    grid, known = [*grid], [*map(offered, protocols)]
    for key in (key for point in grid for key in point if not any(key in each for each in known)):
        names = sorted({name for each in known for name in each} - {UNEXCUSED})
        advice = f"a variant's FILE.py can offer `def protocol({key}=…)`, which returns the variant"
        raise UsageError(
            f"--set {key}: no such parameter; "
            + (f"choose from {', '.join(names)}" if names else advice)
        )
    return [
        with_params(protocol, {key: point[key] for key in point if key in names})
        for protocol, names in zip(protocols, known, strict=True)
        for point in grid
    ]


def call_factory(file: str, factory: Any, given: Mapping[str, str]) -> tuple[Any, dict[str, str]]:
    """Return the function's result for these `--set` values, and the text of each simple value."""
    parameters = signature_of(factory).parameters
    for key in given:
        require_choice(f"--set for {file}", key, tuple(parameters))
    values = {}
    for key, parameter in parameters.items():
        if key in given:
            values[key], _, warning = argument(file, factory, key, ParamText(given[key]))
            if warning is not None:
                raise UsageError(str(warning))
        elif parameter.default is not parameter.empty:
            values[key] = parameter.default
        elif parameter.kind not in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD):
            raise UsageError(f"{file} needs --set {key}=VALUE")
    try:
        with model_errors(file):
            made = factory(**values)
    except UsageError as error:
        raise UsageError(f"{file}: {error}") from None
    texts = {
        key: str(value) if type(value) in (int, float, bool, str) else given.get(key, "")
        for key, value in values.items()
    }
    return made, {key: text for key, text in texts.items() if LABEL.fullmatch(text)}
