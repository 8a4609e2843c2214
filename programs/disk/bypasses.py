"""Refuse C code that would look for a program's file in the operating system.

It would find no such descriptor, no such path, or an outdated real file. The program would then
fail, or pass, for a reason that no real run has.

The barrier intercepts such C functions, to keep real files from changing. In a program's step, it
passes the calling frame and the arguments to the entry in `FILE_RULES`. One of its own rules
`applies` if the call may change a real file. `acts_for_program` leaves out the calls of imports and
of the checker, and `refuse` ends the check with an error.
"""

from __future__ import annotations

import os
from functools import partial
from types import FrameType
from typing import Any

from roamcheck.nodes.guards.barrier import applies
from roamcheck.nodes.guards.library_files import (
    FROM_FILE,
    LIBRARY_FUNCTIONS,
    LOOK_UPS,
    OPEN_PATH,
    TO_FILE,
)
from roamcheck.nodes.guards.outside import DESCRIPTOR_USES, Rule, is_real
from roamcheck.programs.runtime.refusals import FILE_RULES, refuse

from .callers import acts_for_program
from .tree import running_disk

UNSEEN = "it cannot see the program's own disk"
USE_BYTES = f"{UNSEEN}; use numpy.save and numpy.load, or tobytes and frombuffer"
USE_MEMORY = f"{UNSEEN}; give it an io.BytesIO, and copy that to or from the file"


def is_own(path: Any) -> bool:
    """Return whether the program's disk differs from the real one at this path."""
    disk = running_disk()
    return disk is not None and disk.differs_at(path)


def refuse_array_file(
    name: str, position: int, frame: FrameType | None, arguments: tuple[Any, ...]
) -> None:
    """NumPy opens a path with `open`, and hands the descriptor to C. Only a real one would do.

    `position` says which argument is the file. A path is refused too, since `open` gives ours.
    """
    file = arguments[position] if position < len(arguments) else None
    is_real_file = hasattr(file, "fileno") and is_real(arguments[position].fileno())
    if not is_real_file and acts_for_program(frame):
        refuse(name, USE_BYTES)


def refuse_arrow_write(rule: Rule, frame: FrameType | None, arguments: tuple[Any, ...]) -> None:
    """The barrier would stop it too, but advise `open`. pandas passes on only that file's name."""
    if applies(rule, arguments) and acts_for_program(frame):
        refuse(rule.name, USE_MEMORY)


def refuse_arrow_open(frame: FrameType | None, arguments: tuple[Any, ...]) -> None:
    """Let pyarrow open a path only to read a real file that the program has not changed."""
    rule = LIBRARY_FUNCTIONS[OPEN_PATH]
    if (is_own(arguments[0]) or applies(rule, arguments)) and acts_for_program(frame):
        refuse(rule.name, USE_MEMORY)


def refuse_arrow_look_up(name: str, frame: FrameType | None, arguments: tuple[Any, ...]) -> None:
    """Refuse a read through pyarrow's local file system of a path that the program has changed.

    After the file system comes a path, a list of them, or a selector of a folder. One that is
    passed by keyword cannot be seen, and counts as "/", which covers every path.
    """
    system, target, *_ = (*arguments, "/")
    base = ""
    while system.type_name == "subtree":  # a wrapper that prefixes each path
        base = system.base_path + base
        system = system.base_fs
    if system.type_name != "local" or not acts_for_program(frame):
        return
    paths = target if isinstance(target, list | tuple) else [getattr(target, "base_dir", target)]
    if any(is_own(base + os.fsdecode(path).removeprefix("file://")) for path in paths):
        refuse(name, USE_MEMORY)


def refuse_own_descriptor(name: str, _frame: object, arguments: tuple[Any, ...]) -> None:
    if arguments and isinstance(arguments[0], int) and not is_real(arguments[0]):
        refuse(name, f"{UNSEEN}; use the file's own methods, or stub the call")


def register_file_rules() -> None:
    """Give each intercepted function its rule, with the name that users know it by.

    The keys are paths such as "pyarrow._fs:FileSystem.move". pyarrow's functions count as writes,
    except the one through which it opens a path, and the look-ups. `DESCRIPTOR_USES` are the
    functions of `os` that the disk does not serve, such as `dup2`.
    """
    for path, rule in LIBRARY_FUNCTIONS.items():
        if path.startswith("pyarrow"):
            FILE_RULES[path] = partial(refuse_arrow_write, rule)
    FILE_RULES[OPEN_PATH] = refuse_arrow_open
    for path in LOOK_UPS:
        FILE_RULES[path] = partial(refuse_arrow_look_up, path.replace("_fs:", ""))
    FILE_RULES.update(dict.fromkeys(TO_FILE, partial(refuse_array_file, "ndarray.tofile", 1)))
    FILE_RULES.update(dict.fromkeys(FROM_FILE, partial(refuse_array_file, "numpy.fromfile", 0)))
    for path in DESCRIPTOR_USES:
        FILE_RULES[path] = partial(refuse_own_descriptor, f"os.{path.partition('.')[2]}")
