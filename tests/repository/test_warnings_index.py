"""The index of warnings and refusals quotes the source, and leaves none of its messages out."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterable, Iterator
from pathlib import Path
from types import CodeType

import pytest

ROOT = Path(__file__).parent.parent.parent
PAGE = (ROOT / "docs" / "reference" / "warnings.md").read_text(encoding="utf-8")
PACKAGES = ("app", "checker", "model", "nodes", "programs", "spec")
GAP = "…"  # stands for the part of a message that varies

# The classes and functions whose arguments are a warning, a refusal or the reason for `unknown`.
MAKERS = {
    *("Caveat", "CaveatForGoals", "Doubt", "DroppedDial", "SkippedOrders", "UnfiredMove"),
    *("Finding", "SymmetryUnavailable", "warn", "warning"),
    *("ModelError", "NestingError", "UnsupportedState", "refuse", "refuse_sql"),
    *("CheckpointError", "EngineSetupError", "ShippingError"),
    *("Suspected", "Unknown", "doubted"),
}
GIVES_WARNINGS = re.compile(r"warnings?(_|$)|caveats$")  # the name of a function
# Elsewhere, a UsageError is about an option. In these folders it may refuse a model.
REFUSING_FOLDERS = ("checker/pubsub/variants/", "checker/core/networks/", "model/", "programs/")
# Here, a constant that ends in advice is a message, which some other module may fill in and give.
GUARDING_FOLDERS = ("nodes/", "model/classes/", "programs/")
ADVICE = re.compile(r"[a-z}]; [a-z]+ ")
# The words of plain errors of usage and of notes on progress, which need no entry.
PLAIN = (
    *("; got …", ", got …", "choose from", "expected one of", "expected e.g.", "must consist of"),
    *("there is no node", "has no node …, only", "names must not be empty", "must be a mapping"),
    *("is a string, not a tuple", "twice; a node can be", "applies only to TOML scenarios"),
    *("is not installed", "cannot write the log", "save it as UTF-8", "spark.submit.pyFiles:"),
    *("note: ", "error: ", "interrupted; ", "warning: …: in the … world"),
)


def sources(*more_packages: str) -> Iterator[tuple[str, str]]:
    for package in (*PACKAGES, *more_packages):
        for path in sorted((ROOT / package).rglob("*.py")):
            yield path.relative_to(ROOT).as_posix(), path.read_text(encoding="utf-8")


def fixed_words(node: ast.AST) -> Iterator[str]:
    """Yield the strings in a piece of code, with a gap for each field and without backticks."""
    if isinstance(node, ast.JoinedStr):
        parts = (part.value if isinstance(part, ast.Constant) else GAP for part in node.values)
        yield "".join(map(str, parts)).replace("`", "")
    elif isinstance(node, ast.Constant) and isinstance(node.value, str):
        yield node.value.replace("`", "")
    elif not (isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)):  # a docstring
        for child in ast.iter_child_nodes(node):
            yield from fixed_words(child)


def quotes() -> list[str]:
    return [quote.replace("`", "") for quote in re.findall(r"^> \* (.*)", PAGE, re.MULTILINE)]


def quoted_phrases() -> set[str]:
    return {phrase.strip() for quote in quotes() for phrase in quote.split(GAP)} - {""}


def message_in(node: ast.AST, makers: set[str], function_name: str) -> ast.expr | None:
    """Return the expression with which a piece of code makes a message for the user, if any."""
    match node:
        case ast.Call(ast.Name(name) | ast.Attribute(attr=name)) if name in makers:
            return node
        case ast.Call(ast.Attribute(ast.Attribute(attr="warnings"), "setdefault")):
            return node
        case ast.Assign([ast.Subscript(ast.Attribute(attr="warnings"))], value):
            return value
        case ast.Yield(value) | ast.Return(value) if GIVES_WARNINGS.search(function_name):
            return value
    return None


def assigned_values(nodes: Iterable[ast.AST]) -> dict[str, list[ast.expr]]:
    values: dict[str, list[ast.expr]] = {}
    for node in nodes:
        match node:
            case ast.Assign([ast.Name(name)], value):
                values.setdefault(name, []).append(value)
    return values


def functions_in(scope: ast.Module | ast.ClassDef) -> Iterator[ast.FunctionDef]:
    for statement in scope.body:
        if isinstance(statement, ast.FunctionDef):
            yield statement
        elif isinstance(statement, ast.ClassDef):
            yield from functions_in(statement)


def messages(path: str, source: str) -> Iterator[tuple[int, list[str]]]:
    """Yield the line and the strings of each message, with those of the variables that it names.

    A message whose words all come from another function is not found.
    """
    makers = MAKERS | {"UsageError"} if path.startswith(REFUSING_FOLDERS) else MAKERS
    mention = re.compile("|".join([*makers, "caveats"]))
    module = ast.parse(source)
    constants = assigned_values(module.body)
    for value, *_ in constants.values() if path.startswith(GUARDING_FOLDERS) else ():
        texts = list(fixed_words(value))
        if any(ADVICE.search(text) for text in texts):
            yield value.lineno, texts
    lines = source.splitlines()
    for function in functions_in(module):
        if not any(map(mention.search, lines[function.lineno - 1 : function.end_lineno])):
            continue  # which saves most of the time
        nodes = list(ast.walk(function))
        variables = constants | assigned_values(nodes)
        for expression in filter(None, (message_in(n, makers, function.name) for n in nodes)):
            names = (node.id for node in ast.walk(expression) if isinstance(node, ast.Name))
            parts = [expression, *(part for name in names for part in variables.get(name, ()))]
            yield expression.lineno, [text for part in parts for text in fixed_words(part)]


def strings_in(code: CodeType) -> Iterator[str]:
    """Yield the strings in compiled code, which is much faster to search than its syntax."""
    pending = list(code.co_consts)
    for constant in pending:  # the list grows during the loop
        if isinstance(constant, str):
            yield constant.replace("`", "")
        elif isinstance(constant, CodeType):
            pending += constant.co_consts
        elif isinstance(constant, tuple):
            pending += constant


@pytest.mark.sampled_in_ci
def test_each_quoted_phrase_is_in_a_string_of_the_source() -> None:
    # Optimizing removes the docstrings, which may repeat a message that has since changed.
    modules = (compile(source, path, "exec", optimize=2) for path, source in sources("pubsub"))
    strings = "\n".join(text for module in modules for text in strings_in(module))
    assert sorted(phrase for phrase in quoted_phrases() if phrase not in strings) == []


@pytest.mark.sampled_in_ci
def test_each_warning_and_refusal_has_an_entry() -> None:
    # One or two words would match messages that the entry is not about.
    phrases = [phrase for phrase in (*quotes(), *quoted_phrases()) if len(phrase.split()) >= 3]
    found = {
        f"{path}:{line}": "\n".join(texts)
        for path, source in sources()
        for line, texts in messages(path, source)
        if any(len(re.findall(r"[a-z]+", text)) >= 4 for text in texts)
    }
    assert len(found) > 300, "the source makes its messages in a way that this test does not know"
    missing = [
        f"{place}: {text}"
        for place, text in found.items()
        if not any(words in text for words in (*phrases, *PLAIN))
    ]
    assert not missing, "\n".join(["add these to docs/reference/warnings.md:", *missing])


def test_each_entry_gives_its_effect_and_links_to_the_rule() -> None:
    entries = re.findall(r"^> \* (.*)\n\n(.*)", PAGE, re.MULTILINE)
    effects = re.findall(r"^\| (\*\*.*?)\*\*", PAGE, re.MULTILINE)
    assert entries
    assert [quote for quote, text in entries if not text.startswith(tuple(effects))] == []
    assert [quote for quote, text in entries if not re.search(r"\]\(\S+\.md", text)] == []
