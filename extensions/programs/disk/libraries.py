"""Make `tempfile` and `dbm` work on a checked program's virtual disk.

`tempfile` draws random names, so the program's states would never repeat. `dbm`, on which `shelve`
is built, opens real files from C. The stubs here replace those parts of the two modules.
"""

from __future__ import annotations

import dbm
import dbm.dumb
import os
import tempfile
from collections.abc import Callable, Iterator
from itertools import count
from pkgutil import resolve_name
from typing import TYPE_CHECKING, Any
from zlib import crc32

from roamcheck.nodes.class_node import Node
from roamcheck.nodes.guards.outside import VirtualDatabase
from roamcheck.programs.runtime.refusals import RUNNING

from .callers import is_called_by_program
from .tree import own_disk, refuse_real, running_disk

DumbDatabase = Any if TYPE_CHECKING else dbm.dumb._Database


def temporary_names(program: Node) -> Iterator[str]:
    """Return the names for `tempfile` to try: always the same sequence for one program.

    The first unused name is taken, so a program that cleans up returns to an earlier state.
    """
    return (f"{crc32(f'{program.name} {number}'.encode()):08x}" for number in count())


def temporary_folder(program: Node, *_: object) -> str:
    """Return the first of `tempfile`'s candidate folders that exists.

    The original function tests a folder by writing a file, and its answer is cached. So only the
    first run of a program would make that write, and later runs would differ.
    """
    folders = vars(tempfile)["_candidate_tempdir_list"]()
    return str(os.path.abspath(next(filter(os.path.isdir, folders))))


class Database(DumbDatabase, VirtualDatabase):  # type: ignore[misc, valid-type]
    """A `dbm.dumb` database that ignores writes once its program has crashed or is discarded.

    The finalizers of a database and of a shelf open files by name. Outside a step, they would write
    to real files.
    """

    def __init__(self, *arguments: Any) -> None:
        self._life = own_disk().life  # a token that the disk replaces at each crash
        super().__init__(*arguments)
        own_disk().add_stream(self)  # so that a normal exit closes it

    def _is_current(self) -> bool:
        """Return whether the program that opened this database is running, with no crash since."""
        disk = running_disk()
        return disk is not None and disk.life is self._life

    def __setitem__(self, key: Any, value: Any) -> None:
        if self._is_current():
            super().__setitem__(key, value)

    def _commit(self) -> None:
        if self._is_current():
            super()._commit()

    sync = _commit


def open_database(program: Node, file: Any, flag: str = "r", mode: int = 0o666) -> Database:
    """Replace `dbm.open`: return a `dbm.dumb` database, and refuse files in any other format.

    The other formats are implemented in C, which would open a real file.
    """
    if flag not in ("r", "w", "c", "n"):
        raise ValueError("Flag must be one of 'r', 'w', 'c', or 'n'")
    # The flag "n" always creates a new database. `whichdb` returns None if no database exists.
    kind = None if flag == "n" else dbm.whichdb(file)
    if kind is None and flag in "rw":
        raise dbm.error[0]("db file doesn't exist; use 'c' or 'n' flag to create a new db")
    if kind not in (None, "dbm.dumb"):
        refuse_real(f"the database {os.fsdecode(file)}")
    return Database(file, mode, flag)


def open_dumb_database(program: Node, file: Any, flag: str = "c", mode: int = 0o666) -> Database:
    """Replace `dbm.dumb.open`: return a `Database`, whose finalizer cannot write a real file."""
    return Database(file, mode, flag)


def on_own_disk(name: str, replacement: Callable[..., Any]) -> Callable[..., Any]:
    """Return a stub for the function with the dotted `name`, such as "dbm.open".

    The stub passes the program's own calls to `replacement`. It calls the original function for
    imports and loggers, and if the model has asked for real files.
    """
    original = resolve_name(name)

    def stub(program: Node, /, *arguments: Any, **options: Any) -> Any:
        effects: Any = RUNNING.effects  # the record of the running step, if there is one
        # Depth 1 is this stub, 2 the dispatcher that adds `program`, and 3 the real caller.
        if effects and effects.definition.guards.has_disks and is_called_by_program(depth=3):
            return replacement(program, *arguments, **options)
        return original(*arguments, **options)

    return stub


REPLACEMENTS: dict[str, Callable[..., Any]] = {
    "tempfile._get_candidate_names": temporary_names,
    "tempfile._get_default_tempdir": temporary_folder,
    "dbm.open": open_database,
    "dbm.dumb.open": open_dumb_database,
}
DISK_STUBS = {name: on_own_disk(name, function) for name, function in REPLACEMENTS.items()}
