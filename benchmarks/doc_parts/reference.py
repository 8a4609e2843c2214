"""The list of public objects in docs/api.md, for those who read the page without MkDocs.

docs/api_objects.txt names the objects, as directives of mkdocstrings. Their docstrings are read
from the source, as mkdocstrings does. `__doc__` would not do: a constant has none, and a dataclass
makes one up.
"""

import ast
import inspect
import pkgutil
import re
from functools import cache
from importlib.util import resolve_name
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

from .signatures import signature
from .tables import ROOT

OBJECTS = (ROOT / "docs" / "api_objects.txt").read_text(encoding="utf-8")
ENTRY = re.compile(r"^::: (\S+)(?:\n +options: \{(?:members: \[(.*?)\])?.*)?", re.MULTILINE)
MEMBERS = {path: re.findall(r"\w+", members) for path, members in ENTRY.findall(OBJECTS)}


class Definition(NamedTuple):
    node: ast.AST
    docstring: str | None
    file: Path


def object_list() -> str:
    """Return each object's signature and summary, and those of its public members."""
    return ENTRY.sub(entry, OBJECTS).rstrip()


def entry(directive: re.Match[str]) -> str:
    path = directive[1]
    file = file_of(path) or definition(path).file
    is_only_returned = "merge_init_into_class: false" in directive[0]
    call = "" if is_only_returned else call_of(path)
    parts = [f"### [{path}](../{file.relative_to(ROOT).as_posix()})"]
    if call:
        parts.append(f"```text\n{call}\n```")
    parts.append(summary(path))
    members = []
    for name in MEMBERS[path]:
        shown = " ".join(call_of(f"{path}.{name}").split()) or name
        members.append(f"* `{shown}`: {summary(f'{path}.{name}')}")
    return "\n\n".join([*parts, "\n".join(members)]).rstrip()


def summary(path: str) -> str:
    return " ".join(docstring(path).partition("\n\n")[0].split())


def call_of(path: str) -> str:
    """Return the signature of a function or constructor, and "" for any other object."""
    if file_of(path):
        return ""
    match definition(path).node:
        case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
            value = pkgutil.resolve_name(path)
        case _:
            return ""
    has_constructor = inspect.isclass(value) and any(
        map(inspect.isfunction, (value.__init__, value.__new__))
    )
    if has_constructor or inspect.isfunction(value):
        return signature(path.rpartition(".")[2], value)
    return ""


@cache
def file_of(path: str) -> Path | None:
    """Return the file of a module, without importing it. None if the path names no module."""
    parts = path.split(".")[1:]
    files = (
        file
        for base in (
            ROOT.joinpath(*parts),
            ROOT.joinpath("extensions", *parts),
            ROOT.joinpath("app", "_parent", *parts),
        )
        for file in (Path(f"{base}.py"), base / "__init__.py")
    )
    # A file system that ignores case would take the class `Client` for the module `client`.
    return next(filter(Path.is_file, files), None) if path.islower() else None


@cache
def source(module: str) -> ast.Module:
    return ast.parse(file_of(module).read_text(encoding="utf-8"))


@cache
def definition(path: str) -> Definition:
    """Return the statement that defines a dotted name. Follows imports."""
    parent, _, name = path.rpartition(".")
    scope = source(parent) if file_of(parent) else definition(parent).node
    file = file_of(parent) or definition(parent).file
    # The last definition counts, since the earlier ones are overloads.
    for node, following in reversed([*pairwise([*scope.body, None])]):
        if getattr(node, "name", None) == name:
            return Definition(node, ast.get_docstring(node), file)
        match node:
            case ast.Assign([target, *_]) | ast.AnnAssign(target) | ast.TypeAlias(target):
                if ast.unparse(target) == name:
                    return Definition(node, ast.get_docstring(ast.Module([following], [])), file)
    for node in ast.walk(scope):
        if isinstance(node, ast.ImportFrom) and name in [alias.name for alias in node.names]:
            is_package = file_of(parent).name == "__init__.py"
            package = parent if is_package else parent.rpartition(".")[0]
            module = resolve_name("." * node.level + node.module, package)
            return definition(f"{module}.{name}")
    raise LookupError(f"{path} does not exist")


def docstring(path: str) -> str | None:
    return ast.get_docstring(source(path)) if file_of(path) else definition(path).docstring
