"""Unpack the user's files on a Spark executor, and run the model against these files only.

The driver sends the files as a `Bundle`. Their absolute paths are mirrored below a private folder.
Each file that was not sent gets an empty placeholder, so that directory listings match the
driver's. A `sys.addaudithook` hook refuses to read a placeholder.
"""

from __future__ import annotations

import atexit
import os
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, chdir, contextmanager
from dataclasses import dataclass, field
from functools import cache
from importlib.machinery import ModuleSpec, PathFinder
from pathlib import Path
from types import ModuleType
from typing import Any, NoReturn
from zipimport import zipimporter

from roamcheck.checker.core.loading.projects import Project
from roamcheck.checker.support.storage.scratch import scratch
from roamcheck.nodes.analysis.origins import top_level

from .bundle import MAX_DATA_BYTES, Bundle
from .failures import ShippingError
from .session import DRIVER_ID, DRIVER_VARIABLE

_unpacked: dict[object, Workspace] = {}
_active: list[Workspace] = []  # a stack; the audit hook consults the last


class Workspace:
    """The files of a bundle below `root`, or at their original paths if `root` is empty."""

    def __init__(self, bundle: Bundle, root: str = "") -> None:
        self.bundle = bundle
        self.root = root
        # The local paths of the empty files that stand in for files that were not shipped.
        self.placeholders = {self.path(file) for file in bundle.omitted} if root else set()
        # The message of the latest ShippingError, which `activate` raises again on exit.
        self.failure: str | None = None

    def path(self, driver_path: str) -> str:
        """Return the local path of one of the driver's files."""
        if not self.root:
            return driver_path
        return os.path.normpath(f"{self.root}/{driver_path.replace(os.sep, '/')}")

    def is_intact(self) -> bool:
        """Return whether every file has the contents that the driver read."""
        try:
            files = self.bundle.files.items()
            return all(Path(self.path(file)).read_bytes() == content for file, content in files)
        except OSError:
            return False

    def unpack(self) -> None:
        """Write the shipped files, and an empty placeholder for each omitted one."""
        os.makedirs(self.path(self.bundle.cwd), exist_ok=True)
        for file in (*self.bundle.omitted, *self.bundle.files):
            path = Path(self.path(file))
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_bytes(self.bundle.files.get(file, b""))

    @contextmanager
    def activate(self) -> Iterator[None]:
        """Within the block, take imports and relative paths from this workspace.

        Raises ShippingError if the model needs a file that was not shipped.
        """
        # Blocks may be nested. Only the outermost one forgets an earlier failure.
        if self not in _active:
            self.failure = None
        folder = self.path(self.bundle.cwd)
        if folder != os.getcwd():
            make_import_paths_absolute()
        # This object is an import hook, and the audit hook for `open` consults `_active`.
        sys.meta_path.insert(0, self)
        _active.append(self)
        try:
            with chdir(folder):
                yield
        finally:
            _active.pop()
            sys.meta_path.remove(self)
            # The model may have caught the error, or the checker taken it for a violation.
            if self.failure is not None:
                raise ShippingError(self.failure) from None

    def fail(self, message: str) -> NoReturn:
        """Raise ShippingError, and record it so that `activate` raises it even if it is caught."""
        self.failure = message
        raise ShippingError(message)

    def find_spec(
        self, name: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        """Import hook: prefer a shipped module to any installed one of the same name.

        Raises ShippingError for a library that the model needs, but that is neither shipped nor
        installed. Otherwise returns None, which leaves the module to the other finders.
        """
        if name in self.bundle.packages:
            return PathFinder.find_spec(name, [self.path(self.bundle.packages[name])])
        # Ask only the later finders: the earlier ones have declined, or are calling this one.
        later = sys.meta_path[sys.meta_path.index(self) + 1 :]
        others = (finder for finder in later if not isinstance(finder, Workspace))
        if name in self.bundle.libraries and not any(f.find_spec(name, path) for f in others):
            # Installing part of a shipped package would not help: the shipped package hides it.
            is_part = top_level(name) in self.bundle.packages
            action = "move it to a separate package, installed" if is_part else "install it"
            self.fail(
                f"the model imports {name}, which is compiled, zipped or too large to ship;"
                f" {action} on the executors"
            )
        return None

    def on_open(self, path: str, flags: int) -> None:
        """Audit hook: raise ShippingError if the model opens a placeholder for reading.

        A placeholder is the empty stand-in for a file that was not shipped. `flags` are those of
        `os.open`.
        """
        if path not in self.placeholders:
            return
        if flags & os.O_TRUNC:  # the model overwrites the file, so it may read it afterwards
            self.placeholders.remove(path)
        elif not flags & os.O_WRONLY:
            name = os.path.relpath(path, self.path(self.bundle.cwd))
            self.fail(
                f"the model reads {name!r}, which was not shipped; name it in a string literal"
                f" (at most {MAX_DATA_BYTES >> 20} MiB in total), or use an absolute path that"
                " the executors can read"
            )


def make_import_paths_absolute() -> None:
    """Let imports survive a change of the working folder.

    Spark adds each shipped archive to `sys.path` as `./NAME.zip`. Python makes the paths of modules
    absolute if they come from a folder, but not if they come from an archive.
    """
    if all(map(os.path.isabs, sys.path)):
        return
    # Spark adds its relative entries again for each task, so drop the duplicates.
    sys.path[:] = dict.fromkeys(map(os.path.abspath, sys.path))
    for entry in [entry for entry in sys.path_importer_cache if not os.path.isabs(entry)]:
        del sys.path_importer_cache[entry]
    for module in [*sys.modules.values()]:
        names = getattr(module, "__dict__", {})  # asking for a missing attribute may run code
        if isinstance(loader := names.get("__loader__"), zipimporter):
            loader.archive = os.path.abspath(loader.archive)
            names["__file__"] = os.path.abspath(names["__file__"])
            if "__path__" in names:
                names["__path__"] = [*map(os.path.abspath, names["__path__"])]


def open_workspace(bundle: Bundle) -> Workspace:
    """Return the original files if they are unchanged and Spark is local, or else a copy."""
    # True in the driver itself, and in the workers of local mode, which get the driver's ID.
    is_local = bundle.driver_id in (DRIVER_ID, os.environ.get(DRIVER_VARIABLE))
    if is_local and (original := Workspace(bundle)).is_intact():
        return original
    # Copies are cached for each process. The digest does not cover paths, so the key adds them.
    key = (os.getpid(), bundle.digest, bundle.cwd, bundle.omitted, *bundle.files)
    if key not in _unpacked or not _unpacked[key].is_intact():
        cleanup = ExitStack()
        atexit.register(cleanup.close)
        try:
            workspace = Workspace(bundle, str(cleanup.enter_context(scratch()).resolve()))
            workspace.unpack()
        except OSError as error:
            raise ShippingError(f"cannot unpack the model on an executor: {error}") from None
        install_audit_hook()
        _unpacked[key] = workspace
    return _unpacked[key]


def with_driver_paths(text: str) -> str:
    """Replace the paths of unpacked copies in a text by the driver's original paths."""
    for workspace in _unpacked.values():
        text = text.replace(workspace.root, "")
    return text


@cache
def install_audit_hook() -> None:
    """Report every `open` to the active workspace. Runs once, as a hook cannot be removed."""

    def audit(event: str, args: tuple[Any, ...]) -> None:
        # The arguments of this event are (path or file descriptor, mode, flags).
        if event == "open" and _active and not isinstance(args[0], int):
            _active[-1].on_open(os.path.abspath(os.fsdecode(args[0])), args[2])

    sys.addaudithook(audit)


@dataclass(frozen=True)
class ProjectLayout:
    """Where the driver found a project's modules."""

    path: str
    module_name: str
    roots: Sequence[str]
    fallback_roots: Sequence[str]
    files: Mapping[str, str] = field(default_factory=dict)  # by module name


class ShippedProject(Project):
    """A model file and its modules, imported from the files that were shipped to an executor.

    The shipped modules are used whatever the process has imported before.
    """

    def __init__(self, layout: ProjectLayout, workspace: Workspace) -> None:
        """Translate the driver's paths in `layout` to those of the local files in `workspace`.

        `layout.path` is the model file. Imports search `roots` before `sys.path`, and
        `fallback_roots` after it.
        """
        roots = [Path(workspace.path(root)) for root in layout.roots]
        super().__init__(Path(workspace.path(layout.path)), layout.module_name, roots)
        self.layout = layout
        self.workspace = workspace
        # Traces identify the model by its path on the driver, not by that of the copy.
        self.origin = layout.path
        self.fallback_roots = [workspace.path(root) for root in layout.fallback_roots]
        # Already imported modules with these top-level names are set aside while the model runs.
        self.hidden = set(workspace.bundle.packages)

    @contextmanager
    def imports(self) -> Iterator[None]:
        """Run the block with the shipped modules and working directory. Blocks may be nested."""
        if self.is_active:
            yield
            return
        with self.workspace.activate(), super().imports():
            yield

    def owns(self, name: str, module: ModuleType) -> bool:
        """Return whether a module is shipped or the user's own, and so private to this project."""
        return top_level(name) in self.workspace.bundle.packages or super().owns(name, module)

    def find_sources(self) -> dict[str, Path]:
        """Return the local path of each source file that the driver found, by module name."""
        return {name: Path(self.workspace.path(file)) for name, file in self.layout.files.items()}
