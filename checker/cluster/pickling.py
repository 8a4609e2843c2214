"""Pickle a model for Spark's executors, together with the user's code that it refers to.

The code is pickled by value because the driver's objects may differ from their files: a notebook
can assign to a module's global, and a file can be edited after it was imported.
"""

from __future__ import annotations

import dis
import io
import os
import pickle
import sys
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from dataclasses import dataclass
from enum import Enum
from functools import _lru_cache_wrapper, lru_cache
from hashlib import sha256
from importlib.util import resolve_name
from pathlib import Path
from types import CodeType, FunctionType, LazyImportType, ModuleType
from typing import Any

from pyspark import cloudpickle
from pyspark.cloudpickle.cloudpickle import _DYNAMIC_CLASS_TRACKER_BY_CLASS as CLASS_IDS

from roamcheck.checker.verdicts.failures import summarize
from roamcheck.nodes.analysis.origins import is_user_path, top_level
from roamcheck.nodes.guards.lazy_imports import resolve_lazy_imports

from .bundle import DYNAMIC_IMPORT, NEVER_SHIPPED, Bundle, BundleBuilder
from .failures import ShippingError
from .workspace import ProjectLayout, ShippedProject, open_workspace

NOT_COPIED = {"__builtins__", "__loader__", "__spec__", "__cached__", "__warningregistry__"}
# The functions of cloudpickle that create a class. The last argument but one is the class's id.
CLASS_MAKERS = ("_make_skeleton_class", "_make_skeleton_enum")
is_restoring = ContextVar("is_restoring", default=False)  # whether `restore` is unpickling


@dataclass(frozen=True, repr=False)
class PickledObject:
    """A pickled function, network or system, with the files that it needs."""

    content: bytes
    bundle: Bundle  # the modules that the code imports when it runs, and its data files
    digest: str

    def restore(self, has_own_classes: bool = False) -> tuple[Any, ShippedProject]:
        """Return the unpickled object, and the project under whose `imports()` it must run.

        If this process already has a class of the pickle, cloudpickle reuses it, and overwrites its
        attributes with the pickled ones. With `has_own_classes`, the object gets new classes.
        """
        workspace = open_workspace(self.bundle)
        cwd = self.bundle.cwd
        # An object has no model file, so the driver's working directory stands in for one.
        layout = ProjectLayout(path=cwd, module_name="", roots=(), fallback_roots=(cwd,))
        project = ShippedProject(layout, workspace)

        class Unpickler(pickle.Unpickler):
            def persistent_load(self, pid: tuple[bool, bytes]) -> str | Path:
                """Relocate a path that `ModelPickler.persistent_id` has marked."""
                is_text, driver_path = pid
                path = workspace.path(os.fsdecode(driver_path))
                return path if is_text else Path(path)

            def find_class(self, module: str, name: str) -> Any:
                found = super().find_class(module, name)
                if has_own_classes and name in CLASS_MAKERS:
                    return lambda *arguments: found(*arguments[:-2], None, arguments[-1])
                return found

        with project.imports():
            token = is_restoring.set(True)
            try:
                # `modules` maps names to the user's modules that were copied into the pickle.
                # `class_names` maps each copied class to its qualified name.
                value, modules, class_names = Unpickler(io.BytesIO(self.content)).load()
            except Exception as error:
                raise ShippingError(
                    f"cannot unpickle the model on an executor: {summarize(error)};"
                    " pass the model's file instead of an object"
                ) from None
            finally:
                is_restoring.reset(token)
        for cls, name in class_names.items():  # traces show these names, but cloudpickle drops them
            cls.__qualname__ = name
        project.modules |= modules
        return value, project


class ModelPickler(cloudpickle.Pickler):  # type: ignore[misc,unused-ignore]
    """Reports the imports and strings of the code that it pickles to a `BundleBuilder`."""

    def __init__(self, builder: BundleBuilder, by_value: set[str], files: Iterable[str]) -> None:
        """Create a pickler that writes to `self.output`.

        `by_value` names the modules whose contents are copied into the pickle instead of imported.
        `files` are the driver's paths of the shipped files.
        """
        self.output = io.BytesIO()
        super().__init__(self.output)  # type: ignore[no-untyped-call,unused-ignore]
        self.builder = builder
        self.by_value = by_value
        # The files and their folders, whose paths are translated on the executor.
        self.paths = {path for file in files for path in (file, os.path.dirname(file))} - {os.sep}
        # The qualified name of each class that was pickled by value, which cloudpickle drops.
        self.class_names: dict[type, str] = {}

    def persistent_id(self, obj: object) -> tuple[bool, bytes] | None:
        """Mark the path of a shipped file or its folder, so that the executor can translate it.

        Returns (whether `obj` is a `str`, the encoded path). For any other object it returns None,
        and pickle treats the object as usual.
        """
        if (type(obj) is str or isinstance(obj, Path)) and str(obj) in self.paths:
            return isinstance(obj, str), os.fsencode(obj)
        return None

    def reducer_override(self, obj: Any) -> Any:
        """Return the recipe to rebuild `obj`, and tell the builder what that depends on."""
        if isinstance(obj, type | ModuleType) and self.is_own(obj):
            # Reading `__annotations__` may create it, which changes the pickle. Always read it, so
            # that the digest does not depend on earlier reads.
            with suppress(Exception):  # this evaluates them
                _ = obj.__annotations__
        if isinstance(obj, ModuleType):
            if obj.__name__ in self.by_value:  # unlike cloudpickle's reducer, this allows cycles
                state = {
                    key: item
                    for key, item in vars(obj).items()
                    # A lazy import that is still pending is one that the model does not name.
                    if key not in NOT_COPIED and type(item) is not LazyImportType
                }
                return ModuleType, (obj.__name__,), state
            self.builder.add_import(top_level(obj.__name__))
        # By default an `lru_cache` wrapper is pickled by name, without the user's function.
        elif isinstance(obj, _lru_cache_wrapper) and obj.__module__ in self.by_value:
            return cached_function, (obj.__wrapped__, obj.cache_parameters())
        reduced = super().reducer_override(obj)  # type: ignore[no-untyped-call,unused-ignore]
        if isinstance(obj, type | FunctionType) and reduced is NotImplemented:  # pickled by name
            self.builder.add_import(top_level(obj.__module__ or "builtins"))
        # CLASS_IDS is cloudpickle's table of the classes that it pickles by value.
        elif isinstance(obj, type) and obj in CLASS_IDS:
            self.class_names[obj] = obj.__qualname__
            # Drop `__slotnames__`, a cache that Python adds when an instance is first copied. It
            # would change the digest.
            attributes, _ = reduced[2]
            attributes.pop("__slotnames__", None)
            if "__slots__" in vars(obj) and not issubclass(obj, Enum):
                return with_slots(obj, reduced)
        elif isinstance(obj, FunctionType):
            self.scan_function(obj)
        return reduced

    def is_own(self, obj: type | ModuleType) -> bool:
        return (obj.__module__ if isinstance(obj, type) else obj.__name__) in self.by_value

    def scan_function(self, function: FunctionType) -> None:
        """Report the strings and imports of a user's function, including its nested code."""
        namespace = function.__globals__
        builder = self.builder
        # Executors already have roamcheck and the standard library.
        if top_level(namespace.get("__name__") or "") in {"roamcheck", *sys.stdlib_module_names}:
            return
        if os.path.isfile(file := namespace.get("__file__") or ""):
            builder.scan_strings(Path(file).absolute())
        codes = [function.__code__]
        for code in codes:  # the list grows during the loop
            codes += [const for const in code.co_consts if isinstance(const, CodeType)]
            # A file name may be a constant of the code, or the value of a global that it reads.
            values = [*code.co_consts, *map(namespace.get, code.co_names)]
            builder.patterns.update(str(item) for item in values if isinstance(item, str | Path))
            builder.imports_dynamically |= any(map(DYNAMIC_IMPORT.match, code.co_names))
            for name in imports_in(code, namespace.get("__package__")):
                builder.add_import(name)


def with_slots(cls: type, reduced: tuple[Any, ...]) -> tuple[Any, ...]:
    """Amend cloudpickle's recipe for a class, which sets `__slots__` too late to take effect.

    `reduced` is that recipe: (function that creates the class, its arguments, *state to set
    afterwards). The result has `__slots__` in the namespace with which the class is created.
    """
    create, (metaclass, name, _, namespace, *tracking), *state = reduced
    early = {key: vars(cls)[key] for key in ("__slots__", "__orig_bases__") if key in vars(cls)}
    return create, (metaclass, name, cls.__bases__, namespace | early, *tracking), *state


def cached_function(function: Any, options: dict[str, Any]) -> Any:
    """Rebuild an `lru_cache` function on unpickling, with an empty cache."""
    return lru_cache(**options)(function)


def imports_in(code: CodeType, package: str | None) -> Iterator[str]:
    """Yield every name that may be a module imported by `code`, with its parent packages.

    `package` is the one against which relative imports are resolved.
    """
    steps = [step for step in dis.get_instructions(code) if step.opname != "EXTENDED_ARG"]
    # An import compiles to three instructions: load the level, load the members, IMPORT_NAME.
    for level, members, step in zip(steps, steps[1:], steps[2:], strict=False):
        if step.opname == "IMPORT_NAME":
            with suppress(ImportError):
                parts = resolve_name("." * level.argval + step.argval, package).split(".")
                yield from (".".join(parts[: end + 1]) for end in range(len(parts)))
                yield from (".".join([*parts, member]) for member in members.argval or ())


@contextmanager
def user_modules_by_value(model_module: str) -> Iterator[set[str]]:
    """Make cloudpickle copy the user's modules and the model's package, and yield their names."""
    modules = {}
    for name, module in list(sys.modules.items()):
        # Skip what executors already have, proxy objects, and modules listed under an alias.
        if (
            top_level(name) in NEVER_SHIPPED
            or type(module) is not ModuleType
            or module.__name__ != name
        ):
            continue
        file = vars(module).get("__file__") or ""
        is_own = is_user_path(file) or top_level(name) == top_level(model_module)
        if file.lower().endswith(".py") and is_own:
            modules[name] = module
    registry: Any = cloudpickle
    # Afterwards, unregister only the modules that the caller had not registered.
    added = modules.keys() - registry.list_registry_pickle_by_value()
    for name in added:
        registry.register_pickle_by_value(modules[name])
    try:
        yield {"__main__", *modules}
    finally:
        for name in added:
            registry.unregister_pickle_by_value(modules[name])


def pickle_object(value: object, strings: Iterable[str] = ()) -> PickledObject:
    """Pickle `value` for executors that have none of the user's files. Raises ShippingError.

    `strings` are further possible names of data files, such as the values of parameters.
    """
    resolve_lazy_imports(value)
    builder = BundleBuilder(sys.path, strings)
    class_names: dict[type, str] = {}
    files: set[str] = set()
    with user_modules_by_value(getattr(value, "__module__", None) or "") as by_value:
        # Pickling discovers imports within functions, data files and classes. The pickle must
        # record these too, so repeat it until nothing new is found.
        while True:
            # Pickle the modules too, or an import on the executor would redefine their classes.
            modules = {name: sys.modules[name] for name in sorted(by_value & {*builder.modules})}
            pickler = ModelPickler(builder, by_value, files)
            try:
                pickler.dump((value, modules, class_names))  # type: ignore[no-untyped-call,unused-ignore]
            except Exception as error:
                raise ShippingError(
                    f"cannot ship the model: {summarize(error)}; create that object where it is"
                    " used, or do not import the model and pass it as 'FILE.py:NAME'"
                ) from None
            bundle = builder.build()
            has_modules = (by_value & {*builder.modules}) == {*modules}
            if has_modules and files == {*bundle.files} and class_names == pickler.class_names:
                break
            files = {*bundle.files}
            class_names = pickler.class_names
    # `stable` is the pickle without its random parts, so that equal code gets an equal digest.
    content = stable = pickler.output.getvalue()
    for cls in class_names:  # these identifiers are random
        stable = stable.replace(CLASS_IDS[cls].encode(), b"")
    return PickledObject(content, bundle, sha256(stable + bundle.digest.encode()).hexdigest())
