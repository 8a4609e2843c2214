"""Make one condition in the user's code come out true or false, by recompiling its function.

This shows whether the other branch would have avoided a violation. The condition (or *test*) `T`
becomes `(T, OUTCOME)[switch.is_on]`, which is OUTCOME while the switch is on. It adds no call, so
the checks for side effects treat it like the user's own code. The switch is thread-local, since
another thread may be checking the same functions.
"""

from __future__ import annotations

import ast
import threading
import warnings
from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from types import CodeType, FunctionType

from .source import SourceFile, is_dispatch

PLACEHOLDER = "<roamcheck switch>"  # stands for SWITCH until the code has been compiled
# The names that pytest adds to a function when it rewrites an `assert`, which keeps its meaning.
PYTEST_NAMES = {
    *("@pytest_ar", "@py_builtins", "AssertionError", "append", "locals", "_call_assertion_pass"),
    *("_call_reprcompare", "_check_if_assertion_pass_impl", "_format_assertmsg", "_format_boolop"),
    *("_format_explanation", "_saferepr", "_should_repr_global_name"),
}


class Switch(threading.local):
    is_on = False


SWITCH = Switch()


def forced_codes(file: SourceFile, test: ast.expr, outcome: bool) -> Iterator[CodeType]:
    """Yield the code of each function that encloses `test`, recompiled to force `outcome`."""
    # Keep the parts that test a message's kind: `kind == "ack" and self.is_waiting` must not become
    # true for other messages.
    is_conjunction = isinstance(test, ast.BoolOp) and isinstance(test.op, ast.And)
    parts = ast.iter_child_nodes(test) if is_conjunction and outcome else ()
    kept = [part for part in parts if isinstance(part, ast.expr) and is_dispatch(part)]
    result = ast.BoolOp(ast.And(), [*kept, ast.Constant(True)]) if kept else ast.Constant(outcome)
    choices = ast.Tuple([test, result], ast.Load())
    switch = ast.Attribute(ast.Constant(PLACEHOLDER), "is_on", ast.Load())
    forced = ast.fix_missing_locations(
        ast.copy_location(ast.Subscript(choices, switch, ast.Load()), test)
    )
    # Compile only the definition that contains the test. Keep the file's imports too, since `from
    # __future__` changes how code is compiled.
    body = [each for each in file.tree.body if isinstance(each, ast.Import | ast.ImportFrom)]
    around = [s for s in file.tree.body if s.lineno <= test.lineno <= (s.end_lineno or 0)]
    nodes = (node for each in around for node in ast.walk(each))
    parent = next((node for node in nodes if test in ast.iter_child_nodes(node)), file.tree)
    replace_test(parent, test, forced)
    try:
        with warnings.catch_warnings(action="ignore"):
            module = compile(ast.Module(body + around, []), file.path, "exec", dont_inherit=True)
    finally:
        replace_test(parent, forced, test)
    codes: list[CodeType] = []
    with_switch(module, codes)
    return iter(codes)


def replace_test(parent: ast.AST, old: ast.expr, new: ast.expr) -> None:
    if isinstance(parent, ast.comprehension):
        parent.ifs = [new if each is old else each for each in parent.ifs]
    elif isinstance(parent, ast.If | ast.IfExp):
        parent.test = new


def with_switch(code: CodeType, changed: list[CodeType]) -> CodeType:
    """Return `code` with SWITCH in place of PLACEHOLDER. Add each altered code to `changed`."""
    count = len(changed)
    constants = [with_switch(c, changed) if type(c) is CodeType else c for c in code.co_consts]
    if len(changed) == count and PLACEHOLDER not in constants:
        return code
    changed.append(
        code.replace(co_consts=tuple(SWITCH if c == PLACEHOLDER else c for c in constants))
    )
    return changed[-1]


def is_compiled_alike(old: CodeType, new: CodeType) -> bool:
    """Return whether two code objects come from one definition, which only pytest has rewritten."""
    ignored = PYTEST_NAMES if "@pytest_ar" in old.co_names else set()

    def key(code: CodeType) -> tuple[object, ...]:
        names = {*code.co_names, "is_on"} - ignored
        return code.co_filename, code.co_firstlineno, code.co_qualname, code.co_freevars, names

    return key(old) == key(new)


@contextmanager
def forcing(
    functions: Iterable[FunctionType], file: SourceFile, test: ast.expr, outcome: bool
) -> Iterator[None]:
    """Give a test this outcome within the block, in whichever of the functions contain it."""
    codes = [*forced_codes(file, test, outcome)]
    swaps = [
        (function, function.__code__, code)
        for function in functions
        for code in codes
        if function.__code__.co_firstlineno == code.co_firstlineno
        and is_compiled_alike(function.__code__, code)
    ]
    try:
        for function, _, code in swaps:
            function.__code__ = code
        SWITCH.is_on = True
        yield
    finally:
        SWITCH.is_on = False
        for function, original, _ in swaps:
            function.__code__ = original
