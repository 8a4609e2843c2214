"""The API reference has every public name, and each has a docstring for it to show."""

import ast
import re
from pathlib import Path

import update_docs
from doc_parts.reference import MEMBERS, definition, docstring, source

import roamcheck
from roamcheck import strategies
from roamcheck.server import broker

ROOT = Path(__file__).parent.parent.parent
PAGE = (ROOT / "docs" / "api.md").read_text(encoding="utf-8")
PLUGIN = "roamcheck.app.testing.pytest_plugin"


def public_functions(scope: ast.AST) -> list[ast.FunctionDef | ast.AsyncFunctionDef]:
    functions = (n for n in scope.body if isinstance(n, ast.FunctionDef | ast.AsyncFunctionDef))
    return [function for function in functions if not function.name.startswith("_")]


def test_every_exported_name_is_on_the_page():
    modules = roamcheck, strategies, broker
    names = {f"{module.__name__}.{name}" for module in modules for name in module.__all__}
    assert names - MEMBERS.keys() == {"roamcheck.__version__"}


def test_every_fixture_is_on_the_page():
    fixtures = {
        f"{PLUGIN}.{function.name}"
        for function in public_functions(source(PLUGIN))
        if any("fixture" in ast.unparse(decorator) for decorator in function.decorator_list)
    }
    assert fixtures
    assert fixtures - MEMBERS.keys() == set()


def test_what_the_promise_of_compatibility_names_is_on_the_page():
    promise = (ROOT / "docs" / "README.md").read_text(encoding="utf-8")
    (modules,) = re.findall(r"`roamcheck\.spec\.\{(.*?)\}`", promise)
    names = {"roamcheck.app.cli.main", *(f"roamcheck.spec.{name}" for name in modules.split(","))}
    assert names - MEMBERS.keys() == set()


def test_classes_that_have_only_methods_for_users_list_them_all():
    classes = "Node", "Harness", "Checker", "ModelAssertions", "LogAssertions", "Client"
    paths = [path for path in MEMBERS if path.rpartition(".")[2] in classes]
    assert len(paths) == len(classes)
    for path in paths:
        methods = {function.name for function in public_functions(definition(path).node)}
        assert methods - {*MEMBERS[path]} == set(), path


def test_everything_on_the_page_has_a_docstring():
    members = [f"{path}.{name}" for path, names in MEMBERS.items() for name in names]
    assert [path for path in (*MEMBERS, *members) if not docstring(path)] == []


def test_a_docstring_that_lists_arguments_lists_them_all():
    for path in MEMBERS:
        if "Args:" not in (text := docstring(path)):
            continue
        node = definition(path).node
        if isinstance(node, ast.ClassDef) and node.decorator_list:  # a dataclass
            names = [field.target.id for field in node.body if isinstance(field, ast.AnnAssign)]
        else:
            function = (
                definition(f"{path}.__init__").node if isinstance(node, ast.ClassDef) else node
            )
            names = [each.arg for each in (*function.args.args, *function.args.kwonlyargs)]
        assert {name for name in names if f"\n    {name}: " not in text} <= {"self"}, path


def test_the_index_has_every_exported_name():
    index = PAGE.partition("<!-- generated: exports -->")[2].partition("<!-- end -->")[0]
    assert sorted(re.findall(r"`(\w+)`", index)) == sorted(roamcheck.__all__)


def test_a_reader_of_the_markdown_finds_the_current_signatures():
    assert update_docs.regenerate(PAGE) == PAGE, "run: python benchmarks/update_docs.py"
    assert ":::" not in PAGE
    assert re.findall(r"^### \[(.*?)\]", PAGE, re.MULTILINE) == [*MEMBERS]
    functions = {"check", "hunt", "sweep", "compare", "replay", "roamcheck"}
    assertions = {"holds", "violated", "proved", "no_regressions", "counts", "runs", "is_a_run"}
    assert functions | assertions <= {*re.findall(r"^(?: +\.)?(\w+)\(", PAGE, re.MULTILINE)}
