"""Redirect an asyncio program's file operations to its simulated disk while the program runs.

A program may have imported `open` or `os.stat` under any name. So during a step, the function
objects themselves are redirected to a `stand_in`. The checker uses the same objects, so each call
decides anew between the simulated disk and the real files.

`DISK_READERS` says which parts of the disk's objects count when two states are compared.
"""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext
from importlib.util import find_spec
from types import BuiltinFunctionType, ModuleType
from typing import Any

from roamcheck.nodes.guards.external import external_name
from roamcheck.nodes.support.redirection import Redirections, native_change, unredirected

from .disk import files  # noqa: F401  # it adds `open` to the calls
from .disk.bypasses import register_file_rules
from .disk.callers import is_called_by_program
from .disk.calls import CALLS
from .disk.tree import Detail, Disk, Inode
from .runtime.readers import Reader
from .runtime.refusals import RUNNING

DISK_READERS: dict[type, Reader] = {
    Disk: Reader(Disk.compared, is_whole=True),
    Inode: Reader(Inode.compared, is_whole=True),
    Detail: Reader(Detail.compared, is_whole=True, is_value=True),
}
if find_spec("_sqlite3"):  # Python can be built without it
    from .sqlite.databases import DATABASE_READERS

    DISK_READERS |= DATABASE_READERS

register_file_rules()
FILE_FUNCTIONS = {name for function, _ in CALLS if (name := external_name(function))}


def stand_in(original: Any, replacement: Any) -> ModuleType:
    """Return a callable that runs `replacement` for a program, and `original` for anyone else.

    It becomes the `__self__` of the redirected function, so it is made a module. With any other
    `__self__`, the function would look like a method.
    """

    class StandIn(ModuleType):
        # This is a property because a method would add a frame to the stack, which the guard
        # against real file access inspects to find the caller.
        @property
        def __call__(self) -> Any:
            """Choose the function, which Python then calls with the arguments."""
            effects: Any = RUNNING.effects  # the record of the running step, if there is one
            # Test `has_disks` here, since a long run keeps the functions redirected even for a
            # model that has asked for the real files.
            has_disk = effects is not None and effects.definition.guards.has_disks
            return replacement if has_disk and is_called_by_program() else original

    return StandIn(__name__)


REDIRECTIONS = Redirections(
    native_change(function, stand_in(unredirected(function), replacement))
    for function, replacement in CALLS
    if type(function) is BuiltinFunctionType
)


def mounted(effects: Any) -> AbstractContextManager[None]:
    """Return a context in which the running program's calls on files go to its own disk.

    `effects` is the record of the running step. A model has no disks on Windows, or if it has asked
    for the real files with `harmless=["open"]`.
    """
    return REDIRECTIONS if effects.definition.guards.has_disks else nullcontext()
