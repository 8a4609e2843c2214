"""extension.pyi declares what the module has. mypy's stubtest would take half a minute."""

import ast
import inspect
from importlib import import_module, resources

from roamcheck import native


def parameters(node):
    arguments = node.args
    declared = [*arguments.posonlyargs, *arguments.args, arguments.vararg, *arguments.kwonlyargs]
    return [argument.arg for argument in [*declared, arguments.kwarg] if argument]


def mismatches(declarations, owner):
    """Yield the declared names that `owner` lacks, or has with other parameters."""
    for node in declarations:
        match node:
            case ast.ClassDef(bases=[ast.Name(id="Protocol" | "TypedDict")]):
                continue
            case ast.AnnAssign(annotation=ast.Name(id="TypeAlias")):
                continue
            case ast.ClassDef(name=name) | ast.FunctionDef(name=name):
                pass
            case ast.AnnAssign(target=ast.Name(id=name)):
                pass
            case _:
                continue
        if not hasattr(owner, name):
            yield f"{owner.__name__}.{name} is missing"
            continue
        actual = getattr(owner, name)
        if isinstance(node, ast.ClassDef):
            yield from mismatches(node.body, actual)
        elif isinstance(node, ast.FunctionDef) and hasattr(actual, "__code__"):  # not a slot
            signature = inspect.signature(actual)
            if [*signature.parameters] != parameters(node):
                yield f"{owner.__name__}.{name} takes {[*signature.parameters]}"


def test_the_stub_matches_the_module():
    stub = ast.parse((resources.files(native) / "extension.pyi").read_text())
    assert [*mismatches(stub.body, import_module(native.EXTENSION))] == []


def test_mismatches_are_noticed():
    stub = ast.parse("def parameters(other): ...\nclass Absent: ...")
    assert [*mismatches(stub.body, inspect.getmodule(parameters))] == [
        f"{__name__}.parameters takes ['node']",
        f"{__name__}.Absent is missing",
    ]
