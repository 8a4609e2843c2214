"""The parts of `tempfile` and `dbm` that would not work on a program's disk as they are."""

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

from roamcheck.nodes.guards.outside import VirtualDatabase
from roamcheck.programs.runtime.refusals import RUNNING

from .callers import is_called_by_program
from .tree import own_disk, refuse_real, running_disk

DumbDatabase = Any if TYPE_CHECKING else dbm.dumb._Database


def temporary_names(program: Any) -> Iterator[str]:
    """The first unused name is taken, so a program that cleans up returns to an earlier state."""
    return (f"{crc32(f'{program.name} {number}'.encode()):08x}" for number in count())


def temporary_folder(program: Any, *_: object) -> str:
    """The original writes a file to try each folder, but only in the first copy of a program."""
    folders = vars(tempfile)["_candidate_tempdir_list"]()
    return str(os.path.abspath(next(filter(os.path.isdir, folders))))


class Database(DumbDatabase, VirtualDatabase):  # type: ignore[misc, valid-type]
    """Its finalizer, and that of a shelf, write by name. Outside a step, that is a real file."""

    def __init__(self, *arguments: Any) -> None:
        self._life = own_disk().life
        super().__init__(*arguments)
        own_disk().add_stream(self)

    def _is_current(self) -> bool:
        disk = running_disk()
        return disk is not None and disk.life is self._life

    def __setitem__(self, key: Any, value: Any) -> None:
        if self._is_current():
            super().__setitem__(key, value)

    def _commit(self) -> None:
        if self._is_current():
            super()._commit()

    sync = _commit


def open_database(program: Any, file: Any, flag: str = "r", mode: int = 0o666) -> Database:
    """The other kinds of `dbm` are written in C, and would open a real file."""
    if flag not in ("r", "w", "c", "n"):
        raise ValueError("Flag must be one of 'r', 'w', 'c', or 'n'")
    kind = None if flag == "n" else dbm.whichdb(file)
    if kind is None and flag in "rw":
        raise dbm.error[0]("db file doesn't exist; use 'c' or 'n' flag to create a new db")
    if kind not in (None, "dbm.dumb"):
        refuse_real(f"the database {os.fsdecode(file)}")
    return Database(file, mode, flag)


def open_dumb_database(program: Any, file: Any, flag: str = "c", mode: int = 0o666) -> Database:
    return Database(file, mode, flag)


def on_own_disk(name: str, replacement: Callable[..., Any]) -> Callable[..., Any]:
    original = resolve_name(name)

    def stub(program: Any, /, *arguments: Any, **options: Any) -> Any:
        effects: Any = RUNNING.effects
        # Its callers begin behind the stub's dispatcher.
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
