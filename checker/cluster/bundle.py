"""Collect the user's modules and data files that must be sent to Spark's executors.

They are found by reading the source, not by running it, so rarely run code is covered too. A file
whose name is computed may be missed. `workspace.py` then fails the job that opens it.
"""

from __future__ import annotations

import ast
import glob
import os
import re
import sys
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from functools import cache
from hashlib import sha256
from itertools import islice
from pathlib import Path

from roamcheck.checker.core.loading.projects import NEVER_HIDDEN, find_module, imported_names
from roamcheck.checker.core.system import json_digest
from roamcheck.nodes.analysis.origins import is_user_path, top_level
from roamcheck.nodes.support.hashing import data_hash

from .failures import PACKAGES
from .session import DRIVER_ID

MAX_DATA_BYTES = 16 << 20  # all data files together
BLOCK_BYTES = 1 << 20  # of a file that is only hashed
MAX_LIBRARY_BYTES = 512 << 10  # one installed package, other than the model's own
MAX_LISTED_FILES = 1000  # per folder tree or pattern
# Executors have these already, although they may lie outside site-packages.
NEVER_SHIPPED = {*NEVER_HIDDEN, *PACKAGES, "pyspark", "py4j", *sys.stdlib_module_names}
SWEEP_MANIFEST = "sweep.json"  # marks a folder of results, which are not inputs of the model
NATIVE_SUFFIXES = (".so", ".pyd", ".dylib", ".dll")
DYNAMIC_IMPORT = re.compile(r"import_module|__import__|resolve_name")
PATH_FUNCTIONS = {"Path", "join", "joinpath", "listdir", "scandir", "walk", "with_name"}
FORMAT_FIELD = re.compile(r"\{[^{}]*\}|%\d*[sd]")


@dataclass(frozen=True, repr=False)
class Bundle:
    """A snapshot of the user's files. All paths are absolute paths on the driver."""

    files: Mapping[str, bytes]
    omitted: frozenset[str]  # neighbouring files that are not shipped
    packages: Mapping[str, str]  # the folder that contains each shipped top-level module
    libraries: frozenset[str]  # imported top-level modules that executors must have installed
    cwd: str
    digest: str  # of the contents; the same if the project is moved
    driver_id: str


class BundleBuilder:
    """Collects all modules that a model imports, and the files that strings in its code name."""

    def __init__(self, search_path: Iterable[str], strings: Iterable[str] = ()) -> None:
        """Start with no modules.

        `search_path` lists the folders in which imports are looked up. `strings` are further
        possible names of data files, such as the values of parameters.
        """
        self.search_path = [os.path.abspath(entry) for entry in search_path]
        self.modules: dict[str, Path] = {}  # to be shipped
        self.scanned: set[Path] = set()  # sources whose strings may name files
        self.data: set[Path] = set()
        self.libraries: set[str] = set()  # imported, but not shipped
        self.visited: set[str] = set()  # names that `add_import` has seen
        self.globbed: set[tuple[str, str]] = set()  # the arguments of `add_matching_modules`
        self.patterns = set(strings)  # every string, as a glob pattern
        self.folder_names = set(self.patterns)  # the strings that are used as parts of a path
        # Whether the code mentions an import function such as `import_module`.
        self.imports_dynamically = False

    def add_model(self, name: str, path: Path) -> None:
        """Add a module of the model, wherever it is installed."""
        self.scan_strings(path)
        self.add_module(name, path)

    def add_module(self, name: str, path: Path) -> None:
        """Ship a module, and follow its imports."""
        if name in self.modules:
            return
        self.modules[name] = path
        # Only the user's code is searched for file names, and only its imports must be available.
        if is_user_path(str(path)):
            self.scan_strings(path)
        for imported in imported_names(name, path):
            self.add_import(imported, is_required=path in self.scanned)

    def add_import(self, name: str, is_required: bool = True) -> None:
        """Add the module `name` to the bundle, or record it as a library that executors need.

        The bundle takes the user's modules, other parts of a shipped package, and small pure-Python
        packages. A library is recorded only if `is_required`. That is false for the imports of a
        third-party package.
        """
        top = top_level(name)
        if name in self.visited or top in NEVER_SHIPPED:
            return
        self.visited.add(name)
        origin = getattr(find_module(name, self.search_path), "origin", None)
        # The module is not installed, or is a namespace package, which has no file.
        if origin is None:
            return
        path = Path(origin).absolute()
        is_source = path.suffix.lower() == ".py" and path.is_file()
        if is_source and (is_user_path(origin) or top in map(top_level, self.modules)):
            self.add_module(name, path)
        elif is_source and name == top and (files := small_library_files(path)):
            self.data.update(files)
            self.add_module(name, path)
        elif is_required:
            self.libraries.add(name)

    def scan_strings(self, path: Path) -> None:
        """Record the strings in a source file, any of which may name a file or a module."""
        if path in self.scanned:
            return
        self.scanned.add(path)
        source = path.read_bytes()
        self.imports_dynamically |= bool(DYNAMIC_IMPORT.search(source.decode(errors="replace")))
        with suppress(SyntaxError, ValueError):  # importing the file reports the error
            for node in ast.walk(ast.parse(source)):
                pattern = string_pattern(node)
                self.patterns.add(pattern)
                if pattern.startswith("."):  # Path(__file__).with_suffix(".json")
                    self.patterns.add(path.stem + pattern)
                self.folder_names.update(map(string_pattern, path_operands(node)))

    def add_dynamic_imports(self) -> None:
        """Add the modules that a string names, and all modules of the user's packages.

        Does nothing unless the scanned code mentions an import function such as `import_module`.
        """
        count = -1  # repeat until no module is added, since each brings new strings
        while self.imports_dynamically and count != len(self.modules):
            count = len(self.modules)
            for pattern in sorted(filter(is_specific, self.patterns)):
                # A dotted module name, in which `*` stands for a computed part.
                if re.fullmatch(r"[\w*]+(\.[\w*]+)*", pattern):
                    for root in filter(is_user_path, self.search_path):
                        for suffix in (".py", "/__init__.py"):
                            self.add_matching_modules(root, pattern.replace(".", "/") + suffix)
            # A computed name may be any module in the packages of the user's scanned files.
            for name, path in list(self.modules.items()):
                if path in self.scanned:
                    self.add_matching_modules(import_root(name, path), f"{top_level(name)}/**/*.py")

    def add_matching_modules(self, root: str, pattern: str) -> None:
        """Add the modules whose files match a glob pattern below `root`."""
        if (root, pattern) in self.globbed:  # every module of a package asks for the whole package
            return
        self.globbed.add((root, pattern))
        for file in sorted(glob.glob(pattern, root_dir=root, recursive=True)):
            dotted = ".".join(Path(file).with_suffix("").parts)
            self.add_import(dotted.removesuffix(".__init__"))

    def named_files(self, folders: set[Path]) -> Iterator[Path]:
        """Yield the files that strings in the model's code name, relative to any of `folders`.

        If a string is used in a path and names a folder, the files below it are yielded too.
        """
        names = [name for name in self.folder_names if is_specific(name)]
        patterns = [pattern for pattern in self.patterns if is_specific(pattern)]
        for folder in folders:
            for pattern in patterns:
                matches = islice(glob.iglob(pattern, root_dir=folder), MAX_LISTED_FILES)
                # A message such as f"{node}s" is not a pattern of file names.
                is_file_pattern = "." in pattern or pattern in names
                candidates = [pattern, *(matches if is_file_pattern else ())]
                yield from filter(os.path.isfile, (folder / name for name in candidates))
            for name in names:
                yield from list_files(folder / name)
                if os.path.isfile(folder.parent / name):  # Path(__file__).parent.parent / name
                    yield folder.parent / name

    def build(self) -> Bundle:
        """Read the modules and the data files, and list the nearby files that are left out."""
        self.add_dynamic_imports()
        packages = {top_level(n): import_root(n, path) for n, path in self.modules.items()}
        folders = {Path.cwd(), *(path.parent for path in self.scanned)}
        named = {Path(os.path.abspath(path)) for path in self.named_files(folders)}
        data = sorted((named | self.data) - self.scanned - {*self.modules.values()})
        contents = {path: path.read_bytes() for path in self.modules.values()} | read_data(data)
        # Only base names are hashed, so that moving the project keeps the digest.
        hashes = [
            (path.name, data_hash(contents[path]) if path in contents else omitted_hash(path))
            for path in [*sorted(self.modules.values()), *data]
        ]
        # Code that is pickled by value needs its source only for tracebacks.
        contents |= {path: path.read_bytes() for path in self.scanned - contents.keys()}
        # Executors get an empty placeholder for each omitted file, so that a read is reported.
        nearby = {path for folder in folders for path in list_files(folder)}
        omitted = {str(path) for path in (nearby | named) - contents.keys()}
        return Bundle(
            files={str(path): content for path, content in contents.items()},
            omitted=frozenset(path for path in omitted if not path.endswith(NATIVE_SUFFIXES)),
            packages=packages,
            libraries=frozenset(self.libraries),
            cwd=os.getcwd(),
            digest=json_digest(hashes),
            driver_id=DRIVER_ID,
        )


def import_root(name: str, path: Path) -> str:
    """Return the `sys.path` entry under which the file has this module name."""
    depth = name.count(".")
    if path.stem == "__init__":
        depth += 1
    return str(path.parents[depth])


@cache
def file_hash(path: Path, version: object) -> str:
    """Hash a file of any size as `data_hash` does, but block by block. Raises OSError.

    The file is read once for each `version`, such as its size and time of change.
    """
    digest = sha256()
    with path.open("rb") as file:
        # A block ends with a line, so that it does not split a CRLF.
        while block := file.read(BLOCK_BYTES) + file.readline(BLOCK_BYTES):
            digest.update(block if b"\0" in block else block.replace(b"\r\n", b"\n"))
    return digest.hexdigest()


def omitted_hash(path: Path) -> str:
    """Return the hash of a data file that is not shipped, or its size if it cannot be read."""
    status = path.stat()
    try:
        return file_hash(path, (status.st_size, status.st_mtime_ns))
    except OSError:
        return str(status.st_size)


def read_data(paths: Iterable[Path]) -> dict[Path, bytes]:
    """Read the smallest files that fit in MAX_DATA_BYTES."""
    contents = {}
    remaining = MAX_DATA_BYTES
    for size, path in sorted((path.stat().st_size, path) for path in paths):
        if size <= remaining:
            with suppress(OSError):
                contents[path] = path.read_bytes()
                remaining -= size
    return contents


def list_files(folder: Path) -> list[Path]:
    """Return the files below `folder`, breadth first, among its first MAX_LISTED_FILES entries.

    Hidden entries, `__pycache__` and folders of sweep results are skipped.
    """
    # The first entry is the folder itself, which is left out of the result.
    entries = [folder]
    for entry in entries:  # the list grows during the loop
        if len(entries) > MAX_LISTED_FILES:
            break
        with suppress(OSError):
            names = sorted(os.listdir(entry))
            if SWEEP_MANIFEST in names:
                continue
            entries += [entry / name for name in names if not name.startswith((".", "__pycache__"))]
    return list(filter(os.path.isfile, entries[1 : MAX_LISTED_FILES + 1]))


def small_library_files(origin: Path) -> list[Path]:
    """Return the files of an installed package if it is small and pure Python, or else none.

    `origin` is the package's `__init__.py`, or the only file of a top-level module.
    """
    files = list_files(origin.parent) if origin.stem == "__init__" else [origin]
    is_pure = not any(path.suffix in NATIVE_SUFFIXES for path in files)
    return files if is_pure and sum(p.stat().st_size for p in files) <= MAX_LIBRARY_BYTES else []


def is_specific(pattern: str) -> bool:
    """Return whether a string can be a relative path, and is more than wildcards and dots."""
    # A very long string is taken for text, and not for a file name.
    is_path = len(pattern) < 200 and pattern.isprintable() and not os.path.isabs(pattern)
    return is_path and any(map(str.isalnum, pattern))


def string_pattern(node: ast.AST) -> str:
    """Return a glob pattern for the value of an expression, with `*` for each computed part."""
    match node:
        case ast.Constant(value=str(text)):
            pattern = FORMAT_FIELD.sub("*", text)
        case ast.JoinedStr(values=parts):
            pattern = "".join(map(string_pattern, parts))
        case ast.BinOp(op=ast.Add()):
            pattern = string_pattern(node.left) + string_pattern(node.right)
        case ast.BinOp(op=ast.Div()):
            pattern = f"{string_pattern(node.left)}/{string_pattern(node.right)}"
        case _:
            pattern = "*"
    # A computed leading folder is dropped, which leaves a relative pattern.
    return re.sub(r"\*+", "*", pattern).removeprefix("*/")


def path_operands(node: ast.AST) -> list[ast.expr]:
    """Return the expressions that `node` uses as parts of a path."""
    match node:
        case ast.BinOp(op=ast.Div()):
            return [node, node.right]
        case ast.Call(func=ast.Name(id=name) | ast.Attribute(attr=name)) if name in PATH_FUNCTIONS:
            return node.args
    return []
