"""How loops are compiled, and where their machine code is kept.

The code of a loop that is called becomes part of its caller's.  So the machine code of all loops
is kept in one folder, whose name is a hash of the sources of all of them: after an edit there is
another folder, and no old code runs.
"""

# mypy: disable-error-code="no-untyped-call"
# (numba has no type hints)

from __future__ import annotations

import logging
import os
import sys
import tempfile
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import cache
from hashlib import sha256
from io import BytesIO
from pathlib import Path
from shutil import rmtree
from time import time
from typing import Any

from llvmlite.binding import get_host_cpu_name
from numba import __version__ as numba_version
from numba import njit
from numba.core.caching import CompileResultCacheImpl, FunctionCache, IndexDataCacheFile
from platformdirs import user_cache_path

from roamcheck.checker.sources import digest

try:
    from fcntl import LOCK_EX, flock
except ImportError:  # Windows: several processes may compile the same
    flock = None  # type: ignore[assignment]

log = logging.getLogger("roamcheck")
A_MONTH = 30 * 24 * 3600


def loop(function: Callable[..., Any]) -> Any:
    """Compiled when it is first used, and kept; Python goes on while it runs.

    It cannot ask for memory, and so need not count references to arrays either: threads that
    share these would wait for one another at every count.
    """
    return _kept(njit(function, nogil=True, _nrt=False))  # type: ignore[call-overload]


# ---- where the machine code is kept --------------------------------------------------------------


@cache
def folder() -> Path | None:
    """The folder for the machine code of these sources, or None where none can
    be written, or where others could write to it.
    """
    try:
        path = user_cache_path("roamcheck", appauthor=False) / f"loops-{digest(__package__)}"
        if path.is_absolute():  # without a home there is none
            path.mkdir(mode=0o700, parents=True, exist_ok=True)
            found = path.stat()
            mine = os.name == "nt" or (found.st_uid == os.getuid() and not found.st_mode & 0o022)
            tempfile.TemporaryFile(dir=path).close()
            return path if mine else None
    except (OSError, RuntimeError):  # the latter where a user has no home
        pass
    return None


@contextmanager
def compiling() -> Iterator[None]:
    """Around the first use of all loops.

    If they are to be compiled it says so, and other processes wait for the machine code.
    """
    where = folder()
    if where is None:
        log.warning(
            "note: compiling the loops of the search, for some seconds and every time: no private"
            " folder can be written; see XDG_CACHE_HOME"
        )
        yield
        return
    if are_compiled():
        yield
        return
    log.warning("note: compiling the loops of the search, once on this machine, for some seconds")
    with locked(where / "lock"):
        remove_old(where)
        yield
        with suppress(OSError):
            mark(where).touch()


def are_compiled() -> bool:
    """The machine code of all loops is in the folder: each is quickly there when it is used."""
    where = folder()
    if where is None:
        return False
    with suppress(OSError):
        os.utime(where)  # it is in use
    return mark(where).exists()


def mark(where: Path) -> Path:
    """The file that is there once all loops have been compiled."""
    return where / f"complete-{machine()}"


def machine() -> str:
    """What machine code depends on besides the sources."""
    processor = os.environ.get("NUMBA_CPU_NAME") or get_host_cpu_name()
    return sha256(f"{numba_version} {sys.version} {processor}".encode()).hexdigest()[:16]


@contextmanager
def locked(path: Path) -> Iterator[None]:
    """One process at a time.

    Where files cannot be locked several may do the same work, which does no harm.
    """
    with ExitStack() as stack:
        with suppress(OSError):
            lock = stack.enter_context(path.open("w"))
            if flock is not None:
                flock(lock, LOCK_EX)
        yield


def remove_old(mine: Path) -> None:
    """Folders of sources that nobody has used for a month."""
    for other in mine.parent.glob("loops-*"):
        with suppress(OSError):
            if other != mine and time() - other.stat().st_mtime > A_MONTH:
                rmtree(other, ignore_errors=True)


def _kept(dispatcher: Any) -> Any:
    """Have numba look for the machine code in the folder, and put it there."""
    if folder() is not None:
        dispatcher._cache = _Cache(dispatcher.py_func)
    return dispatcher


class _Place:
    """Where numba is to keep a function's machine code."""

    def __init__(self, function: Any) -> None:
        self.line = function.__code__.co_firstlineno

    @classmethod
    def from_function(cls, function: Any, _file: str) -> _Place:
        return cls(function)

    def ensure_cache_path(self) -> None:
        os.makedirs(self.get_cache_path(), mode=0o700, exist_ok=True)

    def get_cache_path(self) -> str:
        return str(folder())

    def get_source_stamp(self) -> str:
        return "told by the folder"

    def get_disambiguator(self) -> str:
        return str(self.line)


class _Placed(CompileResultCacheImpl):
    _locator_classes = [_Place]  # type: ignore[list-item]  # noqa: RUF012


class _Cache(FunctionCache):
    """Numba's cache, which does without a file that is damaged, and
    without the disk where that is full.
    """

    _impl_class = _Placed

    def __init__(self, function: Any) -> None:
        super().__init__(function)
        place = self._impl.locator
        self._cache_file = _Files(
            place.get_cache_path(), self._impl.filename_base, place.get_source_stamp()
        )

    def load_overload(self, signature: Any, target: Any) -> Any:
        """Without preparing to compile, which takes longer than all the rest; a loop that asked
        for memory would need it.
        """
        with self._guard_against_spurious_io_errors():
            return self._load_overload(signature, target)

    def save_overload(self, signature: Any, data: Any) -> None:
        with suppress(OSError):
            super().save_overload(signature, data)


class _Files(IndexDataCacheFile):
    """Numba's files, each with a checksum behind what numba writes:
    it would run damaged machine code.
    """

    @contextmanager
    def _open_for_write(self, path: str) -> Iterator[BytesIO]:
        content = BytesIO()
        yield content
        with super()._open_for_write(path) as file:
            file.write(content.getvalue() + sha256(content.getvalue()).digest())

    def _load_index(self) -> Any:
        return super()._load_index() if _sound(self._index_path) else {}

    def _load_data(self, name: str) -> Any:
        if not _sound(self._data_path(name)):
            raise FileNotFoundError(name)  # numba compiles again
        return super()._load_data(name)


def _sound(path: str) -> bool:
    """The file is there, and as it was written."""
    try:
        content = Path(path).read_bytes()
    except OSError:
        return False
    return sha256(content[:-32]).digest() == content[-32:]
