"""Number the *branches*: each entry of a function, and both ways of each conditional jump.

These are branches of the bytecode, so `a and b` and a comprehension have some too. A function that
has not changed keeps its numbers, which lets an interrupted measurement go on after an edit.
"""

import marshal
from pathlib import Path

import roamcheck
from roamcheck.nodes.analysis.bytecode import nested_code

from . import FOLDER
from .probe import name_of

STARTS = FOLDER / "starts"
UNUSED = ""  # its key for the first number that no function has


def read_starts():
    return marshal.loads(STARTS.read_bytes()) if STARTS.exists() else {UNUSED: 0}


def functions():
    """Yield the code of the source. Annotations have code of their own, which never runs."""
    root = Path(roamcheck.__file__).parent
    for path in sorted(root.rglob("*.py")):
        file = path.relative_to(root).as_posix()
        if not file.startswith("examples/"):
            module = compile(path.read_bytes(), file, "exec")
            yield from (code for code in nested_code(module) if code.co_name != "__annotate__")


def number_branches():
    """Return the file, line and function of each branch, by its number."""
    starts = read_starts()
    places = {}
    for code in functions():
        name = name_of(code, code.co_filename)
        if name not in starts:
            starts[name] = starts[UNUSED]
            starts[UNUSED] += len(code.co_code) // 2
        lines = [line or code.co_firstlineno for line, *_ in code.co_positions()]
        jumps = (offset // 2 + way for offset, *_ in code.co_branches() for way in (0, 1))
        for index in (0, *jumps):
            places[starts[name] + index] = code.co_filename, lines[index], code.co_qualname
    FOLDER.mkdir(parents=True, exist_ok=True)
    STARTS.write_bytes(marshal.dumps(starts))
    return places
