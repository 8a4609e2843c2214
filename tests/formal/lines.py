"""Tell which lines of the handlers a case executes.

roamcheck's own `LineCoverage` sees only the lines that cite pseudocode, so it would miss the
clients, the returns and the helpers.
"""

import ast
import sys
from functools import cache

from roamcheck.checker.engines.memoized.engine import MemoizedSearch
from roamcheck.checker.papers.coverage.instrumentation import source
from roamcheck.model.papers.build import build
from roamcheck.spec.protocols import ALGORITHMS

MODULE_OF_FILE = {module.__file__: name for name, module in ALGORITHMS.items()}
HANDLERS = [
    name
    for name, module in ALGORITHMS.items()
    if ".algorithms." in module.__name__ or name.startswith("mftr_")
]


@cache
def executed(case):
    """Return the (module, line number) pairs that a search of the case executes."""
    lines = set()

    def trace(frame, event, _):
        module = MODULE_OF_FILE.get(frame.f_code.co_filename)
        if module is None:
            return None
        lines.add((module, frame.f_lineno))
        return trace

    search = MemoizedSearch(build(case.system().config.layout(), ()), None, None, False)
    previous = sys.gettrace()
    sys.settrace(trace)
    try:
        search.explore(None)
    finally:
        sys.settrace(previous)
    return lines


def missed(cases):
    """Yield ("module.function", first line) for each outermost statement that no case executes."""
    lines = set().union(*map(executed, cases))

    def missed_in(module, node):
        for child in ast.iter_child_nodes(node):
            is_docstring = isinstance(child, ast.Expr) and isinstance(child.value, ast.Constant)
            if not isinstance(child, ast.stmt | ast.match_case) or is_docstring:
                continue
            if isinstance(child, ast.match_case) or any(
                (module, line) in lines for line in range(child.lineno, child.end_lineno + 1)
            ):
                yield from missed_in(module, child)
            else:
                yield ast.unparse(child).partition("\n")[0]

    for module in HANDLERS:
        for function in ast.parse(source(module)).body:
            if isinstance(function, ast.FunctionDef):
                name = f"{module}.{function.name}"
                yield from ((name, statement) for statement in missed_in(module, function))
