"""Stop the check with an error if C code would bypass a program's virtual disk.

A checked program's files exist only in memory. C code, as in NumPy or pyarrow, asks the operating
system instead, and would find no file or an outdated real file. The program would then fail, or
pass, for a reason that no real run has.

The checker's I/O *barrier* already intercepts these C functions, to protect real files. This module
gives it a rule for each function, in `FILE_RULES`. During a program's step, the barrier calls the
rule with the calling frame and the arguments. The rule may end the check, with `refuse`.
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
    """Return whether the program's virtual disk differs from the real disk at this path."""
    disk = running_disk()
    return disk is not None and disk.differs_at(path)


def refuse_array_file(
    name: str, position: int, frame: FrameType | None, arguments: tuple[Any, ...]
) -> None:
    """Refuse NumPy's `tofile` or `fromfile`, unless the file has a real descriptor for C to use.

    `position` is the index of the file argument. A path is refused too, since NumPy passes it to
    `open`, which returns a virtual file.
    """
    file = arguments[position] if position < len(arguments) else None
    is_real_file = hasattr(file, "fileno") and is_real(arguments[position].fileno())
    if not is_real_file and acts_for_program(frame):
        refuse(name, USE_BYTES)


def refuse_arrow_write(rule: Rule, frame: FrameType | None, arguments: tuple[Any, ...]) -> None:
    """Refuse a write by pyarrow, and advise `io.BytesIO`.

    The barrier's own error would advise `open`. That does not help, since pandas gives pyarrow only
    the opened file's name.
    """
    if applies(rule, arguments) and acts_for_program(frame):
        refuse(rule.name, USE_MEMORY)


def refuse_arrow_open(frame: FrameType | None, arguments: tuple[Any, ...]) -> None:
    """End the check if pyarrow opens a path for writing, or a path that the program has changed."""
    rule = LIBRARY_FUNCTIONS[OPEN_PATH]
    if (is_own(arguments[0]) or applies(rule, arguments)) and acts_for_program(frame):
        refuse(rule.name, USE_MEMORY)


def refuse_arrow_look_up(name: str, frame: FrameType | None, arguments: tuple[Any, ...]) -> None:
    """Refuse to let pyarrow's local file system read a path that the program has changed.

    The arguments are the file system, and then a path, a list of paths, or a folder selector. A
    path passed by keyword is not visible here, so it counts as "/", which covers every path.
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
    """Fill `FILE_RULES` with a rule for each intercepted C function.

    The keys look like "pyarrow._fs:FileSystem.move". pyarrow's functions count as writes, except
    `OPEN_PATH` and the `LOOK_UPS`. `DESCRIPTOR_USES` are the functions of `os` that the virtual
    disk does not implement, such as `dup2`.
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
