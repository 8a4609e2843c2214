"""Count lines of code for the tests' bounds, so that nobody squeezes a sentence to meet one."""

import ast
from pathlib import Path


def code_lines(path: Path) -> int:
    """Return the number of lines that are not blank, a comment or part of a docstring."""
    source = path.read_text(encoding="utf-8")
    prose = {
        number
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant)
        for number in range(node.lineno, node.end_lineno + 1)
    }
    return sum(
        number not in prose and line.strip()[:1] not in ("", "#")
        for number, line in enumerate(source.split("\n"), 1)
    )
