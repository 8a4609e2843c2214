"""Decide whether a file call goes to the checked program's virtual disk or to the real files.

An import, a traceback or the checker may need a file in the middle of a program's step. Whether
they do depends on their caches, so they must get the real files and leave the program's state
alone.

They call the same `open` as the program does, so only the stack tells the callers apart. Each frame
has the `Role` of its module.
"""

from __future__ import annotations

import sys
from enum import Enum, auto
from types import FrameType
from typing import Any

from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.analysis.origins import Origin, origin_of, top_level
from roamcheck.nodes.guards.barrier import IMPORTERS
from roamcheck.programs.runtime.environment import INSTALLATION_MODULES
from roamcheck.programs.runtime.refusals import RUNNING

LOGGERS = ("logging", "loguru", "structlog")
# These modules pass a file's descriptor to C code if the file has one, and otherwise call the
# file's methods.
DESCRIPTOR_PROBES = ("numpy.lib._format_impl", "numpy.lib.format", "PIL.ImageFile")
FILE_LAYERS = ("_pyio", roles.PROGRAM_FILES, "tempfile")


class Role(Enum):
    """What a frame on the stack says about whose files a call is meant for."""

    PROGRAM = auto()  # the user's code, its libraries, and the loop that calls them
    HELPER = auto()  # the standard library, such as `pathlib`, which acts for its caller
    MACHINERY = auto()  # the checker, or a reader of installed files, such as `linecache`
    LOGGER = auto()  # like MACHINERY, but its writes to a program's text file are dropped
    IMPORTER = auto()  # the import system; what an imported module runs is not the program
    STEP = auto()  # the start of the step; all outer frames are the checker's


ROLES: dict[object, Role] = {}  # by the file of a module, or else its name


def role_of(frame: FrameType) -> Role:
    """Return the role of a frame's module. It is cached, since each file call walks the stack."""
    namespace = frame.f_globals
    key = namespace.get("__file__") or namespace.get("__name__")
    return ROLES.get(key) or ROLES.setdefault(key, module_role(namespace))


def module_role(namespace: dict[str, Any]) -> Role:
    """Return the role of the module with these globals, judged by its name and origin.

    The user's code is always PROGRAM, whatever its name. So is `OWN_PROGRAMS`, the bundled broker,
    which can be checked like the user's code.
    """
    name = str(namespace.get("__name__"))
    origin = origin_of(namespace)
    if origin is Origin.USER or name.startswith(roles.OWN_PROGRAMS):
        return Role.PROGRAM
    if name == roles.PROGRAM_STEP:
        return Role.STEP
    if name == roles.INTERCEPTOR:  # it only passes a call on
        return Role.HELPER
    if name.startswith(IMPORTERS) or name == roles.HOST_ALARM:
        return Role.IMPORTER
    if top_level(name) in LOGGERS:
        return Role.LOGGER
    if origin is Origin.DIAGNOSTIC or name.startswith((*INSTALLATION_MODULES, "inspect")):
        return Role.MACHINERY
    if origin is Origin.CHECKER:  # our loop may call `open` itself, as a callback or job
        return Role.PROGRAM if name.startswith(roles.PROGRAMS) else Role.MACHINERY
    return Role.HELPER if origin is Origin.STANDARD else Role.PROGRAM


def is_called_by_program(depth: int = 2) -> bool:
    """Return whether the frame at this depth of the stack acts for the running program.

    Depth 1 is the function that asks, and 2 is its caller. Between steps, no program is running.
    """
    return RUNNING.effects is not None and acts_for_program(sys._getframe(depth - 1).f_back)


def acts_for_program(frame: FrameType | None) -> bool:
    """Return whether a file call from `frame` is meant for the program's disk.

    The nearest caller decides, skipping helpers such as `pathlib`. So the program's call of
    `pathlib` uses the disk, but its call of `linecache` gets the real files. Imports always get the
    real files, since all programs share the imported module.
    """
    is_program = False
    previous = None
    while frame is not None:
        if frame.f_globals is not previous:  # most frames are of the same module as their callee
            previous = frame.f_globals
            if (role := role_of(frame)) is Role.STEP:
                break
            if role is Role.PROGRAM:
                is_program = True
            elif role is Role.IMPORTER or not (is_program or role is Role.HELPER):
                return False
        frame = frame.f_back
    return True


def user_of_file(frame: FrameType | None) -> str | None:
    """Return the name of the module that called a file's method, skipping the `FILE_LAYERS`.

    Return None if no other frame is on the stack, as in a thread that C code has started.
    """
    while frame is not None and frame.f_globals.get("__name__") in FILE_LAYERS:
        frame = frame.f_back
    return None if frame is None else str(frame.f_globals.get("__name__"))


def is_logging(frame: FrameType | None) -> bool:
    """Return whether a logging library is on the stack, from `frame` out to the step's start."""
    while frame is not None and (role := role_of(frame)) is not Role.STEP:
        if role is Role.LOGGER:
            return True
        frame = frame.f_back
    return False
