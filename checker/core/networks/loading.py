"""Load a Python network as the user names it."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from roamcheck.checker.core.loading.factories import (
    build_network,
    find_factory,
    param_texts,
)
from roamcheck.checker.core.loading.projects import FILE_TARGET, Project, model_errors
from roamcheck.checker.core.storage.files import FileError
from roamcheck.nodes.analysis.origins import is_source_name, top_level
from roamcheck.nodes.errors import UsageError

from .system import UNNAMED, NetworkSystem


class LocatedTarget(str):
    """A Python target that is imported through `project` instead of being searched for."""

    project: Project


def without_unset(options: Mapping[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in options.items() if value is not None and value != {}}


def split_target(target: str) -> tuple[str, str]:
    """Return a Python target's file or module, and the name after the colon."""
    if match := FILE_TARGET.fullmatch(target):
        return match[1], match[2] or ""
    module, _, name = target.partition(":")
    return module, name


def locate(target: str) -> tuple[Project, str, str]:
    """Return a Python target's project, its file or module, and the name after the colon."""
    module, name = split_target(target)
    if isinstance(target, LocatedTarget):
        return target.project, module, name
    project = Project.from_file(module) if is_source_name(module) else Project.from_module(module)
    if project is None:
        raise FileError(f"{module}: no such file, bundled scenario or module")
    return project, module, name


def load_network(target: Any, params: Mapping[str, object], recorded: str = "") -> NetworkSystem:
    """Load a Python target. `recorded` is the network's name in a stored file, if any."""
    texts = param_texts(params)
    with model_errors(target):
        if not isinstance(target, str):
            name = getattr(target, "__name__", UNNAMED)
            return NetworkSystem(build_network(name, target, params), name, texts)
        project, file, requested = locate(target)
        module = project.import_model()
        for key, value in params.items():
            # The model has a fresh copy of each hidden module, so its classes are not the caller's.
            if top_level(type(value).__module__) in project.hidden:
                raise UsageError(
                    f"the class of parameter {key} may be out of date: its file has changed;"
                    " restart Python, or pass the network's function instead of its file"
                )
        if not requested and recorded in vars(module):
            requested = recorded
        name = find_factory(module, file, requested, params)
        with project.imports():
            network = build_network(name, vars(module)[name], params)
    # Building the network may have imported files that no import statement names.
    project.add_dynamic_sources()
    return NetworkSystem(network, name, texts, project, file=str(target))
