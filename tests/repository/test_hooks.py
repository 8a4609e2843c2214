"""A hook that is renamed on one side must fail mypy, rather than fall back to its default.

mypy sees to that if each hook is a method, and each replacement says `@override`. These tests keep
both premises true without running it.
"""

import ast
import tomllib
from collections.abc import Iterator
from functools import cache, cached_property
from importlib import import_module
from pathlib import Path
from types import FunctionType

import pytest

from roamcheck import Program
from roamcheck.checker.hooks import CheckerHooks
from roamcheck.checker.hunts.sampling.hooks import HuntHooks
from roamcheck.checker.sweeps.hooks import SweepHooks
from roamcheck.model.hooks import ModelHooks
from roamcheck.nodes.objects.references import FreezerHooks
from roamcheck.nodes.runtime import PLAIN_RUNTIME, Runtime
from roamcheck.nodes.typed_handlers import Handlers
from support.sources import source_files

ROOT = Path(__file__).parents[2]
PACKAGES = ("app", "checker", "model", "nodes", "programs")
LAYERS = (FreezerHooks, ModelHooks, CheckerHooks, HuntHooks, SweepHooks)
METHODS = (FunctionType, property, cached_property, staticmethod, classmethod)


def is_core(kind: type) -> bool:
    module = kind.__module__
    return module.startswith("roamcheck.") and not module.startswith("roamcheck.programs")


@cache
def subclasses() -> list[tuple[type, ast.ClassDef]]:
    """Return the classes of `programs/` that have a base, each with its definition."""
    found = []
    for path, file in source_files("programs"):
        name = ".".join(("roamcheck", *Path(path).with_suffix("").parts))
        for node in ast.parse(file.read_text(encoding="utf-8")).body:
            if isinstance(node, ast.ClassDef) and node.bases:
                found.append((getattr(import_module(name), node.name), node))
    return found


def marked_methods(definition: ast.ClassDef) -> Iterator[str]:
    for node in definition.body:
        if isinstance(node, ast.FunctionDef) and "override" in map(
            ast.unparse, node.decorator_list
        ):
            yield node.name


def test_mypy_requires_every_override_in_programs_to_be_marked():
    settings = tomllib.loads((ROOT / "pyproject.toml").read_text(encoding="utf-8"))
    assert any(
        "roamcheck.programs.*" in each["module"]
        and "explicit-override" in each.get("enable_error_code", ())
        for each in settings["tool"]["mypy"]["overrides"]
    )


@pytest.mark.parametrize("layer", LAYERS)
def test_programs_replace_every_hook_of_a_layer(layer):
    runtime = Program.__runtime__
    assert layer.of(runtime) is runtime
    assert type(layer.of(PLAIN_RUNTIME)) is layer
    hooks = {name for name in vars(layer) if not name.startswith("_")}
    assert hooks
    assert hooks <= vars(type(runtime)).keys()


def test_every_method_of_the_programs_runtime_is_a_hook():
    declared = {name for base in (Runtime, *LAYERS) for name in vars(base)}
    assert vars(type(Program.__runtime__)).keys() <= declared


def test_each_marked_method_overrides_one():
    marked = [(kind, name) for kind, node in subclasses() for name in marked_methods(node)]
    assert marked
    assert [
        f"{kind.__name__}.{name}"
        for kind, name in marked
        if not any(name in vars(base) for base in (*kind.__mro__[1:], Handlers))
    ] == []


def test_no_hook_is_a_class_attribute_which_cannot_be_marked():
    assert (
        [
            f"{kind.__name__}.{name}"
            for kind, _ in subclasses()
            if kind is not Program  # it narrows the public API of `Node`, whose names are fixed
            for name, value in vars(kind).items()
            if not name.startswith("_") and not isinstance(value, METHODS)
            if any(name in vars(base) for base in filter(is_core, kind.__mro__[1:]))
        ]
        == []
    )


def test_no_hook_is_found_by_the_names_of_an_objects_methods():
    files = (file for _, file in source_files(*PACKAGES))
    assert [
        file for file in files if "@runtime_checkable" in file.read_text(encoding="utf-8")
    ] == []
