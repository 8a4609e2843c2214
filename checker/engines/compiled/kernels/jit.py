"""Compile kernels with Numba and cache their machine code on disk.

A kernel's machine code includes that of the kernels it calls. The cache folder is therefore named
after a hash of all kernel sources, so that stale code never runs after an edit.
"""

# mypy: disable-error-code="no-untyped-call"
# (numba has no type hints)

from __future__ import annotations

import logging
import os
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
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
from numba.core.event import Event, Listener, install_listener

from roamcheck.checker.engines.compiled.cache import COMPLETION_PREFIX, cache_folder

try:
    from fcntl import LOCK_EX, flock
except ImportError:  # Windows: processes may compile concurrently
    flock = None  # type: ignore[assignment]

log = logging.getLogger("roamcheck")
MAX_UNUSED_SECONDS = 30 * 24 * 3600


def kernel(function: Callable[..., Any]) -> Any:
    """Decorate a function to be compiled on first use, cached, and run without the GIL.

    Numba's runtime is disabled: a kernel cannot allocate, but threads do not contend for the
    reference counts of shared arrays.
    """
    return _with_cache(njit(function, nogil=True, _nrt=False))  # type: ignore[call-overload]


@contextmanager
def reporting_progress(report: Callable[[int], None]) -> Iterator[None]:
    """Whenever Numba starts to compile a function, report how many it has finished."""

    class Counter(Listener):
        finished = 0

        def on_start(self, event: Event) -> None:
            report(self.finished)

        def on_end(self, event: Event) -> None:
            self.finished += 1

    with install_listener("numba:compile", Counter()):
        yield


# ---- the cache -----------------------------------------------------------------------------------


@contextmanager
def compiling() -> Iterator[None]:
    """Wrap the first use of all kernels: announce compilation and make other processes wait."""
    directory = cache_folder()
    if directory is None:
        log.warning(
            "note: compiling the search kernels on every run, because no private cache folder is"
            " writable; set XDG_CACHE_HOME to a folder that only you can write to"
        )
        yield
        return
    if is_cache_complete():
        yield
        return
    log.warning("note: compiling the search kernels, once on this machine; this can take a minute")
    with locked(directory / "lock"):
        remove_stale_caches(directory)
        yield
        with suppress(OSError):
            completion_marker(directory).touch()


def is_cache_complete() -> bool:
    """Return whether the cache holds the machine code of all kernels."""
    directory = cache_folder()
    if directory is None:
        return False
    with suppress(OSError):
        os.utime(directory)  # protects it from `remove_stale_caches`
    return completion_marker(directory).exists()


def completion_marker(directory: Path) -> Path:
    """Return the file that is created once all kernels are compiled."""
    return directory / f"{COMPLETION_PREFIX}{platform_digest()}"


def platform_digest() -> str:
    """Return a hash of the Numba version, Python version and processor model."""
    processor = os.environ.get("NUMBA_CPU_NAME") or get_host_cpu_name()
    return sha256(f"{numba_version} {sys.version} {processor}".encode()).hexdigest()[:16]


@contextmanager
def locked(path: Path) -> Iterator[None]:
    """Hold an exclusive file lock if possible. Without it, processes merely duplicate work."""
    with ExitStack() as stack:
        with suppress(OSError):
            lock = stack.enter_context(path.open("w"))
            if flock is not None:
                flock(lock, LOCK_EX)
        yield


def remove_stale_caches(current: Path) -> None:
    """Delete the other cache folders that have not been used for a month."""
    for other in current.parent.glob("loops-*"):
        with suppress(OSError):
            if other != current and time() - other.stat().st_mtime > MAX_UNUSED_SECONDS:
                rmtree(other, ignore_errors=True)


def _with_cache(dispatcher: Any) -> Any:
    """Attach the on-disk cache to a Numba dispatcher."""
    if cache_folder() is not None:
        dispatcher._cache = _Cache(dispatcher.py_func)
    return dispatcher


class _CacheLocator:
    """Points Numba at `cache_folder()`."""

    def __init__(self, function: Callable[..., object]) -> None:
        self.line = function.__code__.co_firstlineno

    @classmethod
    def from_function(cls, function: Callable[..., object], _file: str) -> _CacheLocator:
        return cls(function)

    def ensure_cache_path(self) -> None:
        os.makedirs(self.get_cache_path(), mode=0o700, exist_ok=True)

    def get_cache_path(self) -> str:
        return str(cache_folder())

    def get_source_stamp(self) -> str:
        return "constant"  # the folder name already identifies the sources

    def get_disambiguator(self) -> str:
        return str(self.line)


class _CacheImpl(CompileResultCacheImpl):
    _locator_classes = [_CacheLocator]  # type: ignore[list-item]  # noqa: RUF012


class _Cache(FunctionCache):
    """A Numba cache that tolerates damaged files and a full disk."""

    _impl_class = _CacheImpl

    def __init__(self, function: Callable[..., object]) -> None:
        super().__init__(function)
        locator = self._impl.locator
        self._cache_file = _ChecksummedFiles(
            locator.get_cache_path(), self._impl.filename_base, locator.get_source_stamp()
        )

    def load_overload(self, signature: object, target: object) -> object:
        """Load without initializing the compiler, which is slow and needed only to allocate."""
        with self._guard_against_spurious_io_errors():
            return self._load_overload(signature, target)

    def save_overload(self, signature: object, data: object) -> None:
        with suppress(OSError):
            super().save_overload(signature, data)


class _ChecksummedFiles(IndexDataCacheFile):
    """Cache files with a trailing checksum; Numba itself would run damaged machine code."""

    @contextmanager
    def _open_for_write(self, path: str) -> Iterator[BytesIO]:
        content = BytesIO()
        yield content
        with super()._open_for_write(path) as file:
            file.write(content.getvalue() + sha256(content.getvalue()).digest())

    def _load_index(self) -> Any:
        return super()._load_index() if _is_intact(self._index_path) else {}

    def _load_data(self, name: str) -> Any:
        if not _is_intact(self._data_path(name)):
            raise FileNotFoundError(name)  # numba compiles again
        return super()._load_data(name)


def _is_intact(path: str) -> bool:
    """Return whether the file exists and matches its checksum."""
    try:
        content = Path(path).read_bytes()
    except OSError:
        return False
    return sha256(content[:-32]).digest() == content[-32:]
