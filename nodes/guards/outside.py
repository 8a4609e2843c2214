"""List the calls by which Python code changes something outside its process, or ends the process.

`barrier.py` blocks these calls while checked code runs. Each has a `Rule`, whose `applies` function
gets the call's arguments and says whether this call is harmful.
"""

from __future__ import annotations

import gc
import io
import os
import re
import sys
from collections.abc import Callable
from contextlib import suppress
from enum import Enum
from functools import cache
from stat import S_ISREG
from typing import Any, NamedTuple
lazy import ctypes
lazy from mmap import MAP_ANONYMOUS, mmap

from roamcheck.nodes.support.inspection import is_a, own_dict, stored_attribute

WRITE_FLAGS = os.O_WRONLY | os.O_RDWR | os.O_CREAT | os.O_TRUNC | os.O_APPEND
WRITE_FLAGS |= getattr(os, "O_TEMPORARY", 0)  # Windows deletes such a file when it is closed
TERMINALS = ("CON", "CONOUT$") if os.name == "nt" else ("/dev/stdout", "/dev/stderr", "/dev/tty")
OUTPUT_PATHS = (os.devnull, *TERMINALS)
UNSHARED_MAPPINGS = (1, 3)  # mmap.ACCESS_READ and ACCESS_COPY
MAP_DESCRIPTOR_OFFSET = 5 * tuple.__itemsize__  # of `fd` and `flags` in CPython's `mmap_object`
CALL_C = "ctypes.call_function"
POOLS = ("concurrent.futures.thread", "concurrent.futures.process", "multiprocessing.pool")
# The first descriptor of a simulated disk. No real descriptor is that large.
FIRST_VIRTUAL_DESCRIPTOR = 2**30
SYSTEM = "nt" if os.name == "nt" else "posix"
# These patterns are compiled on first use, since most checks use no database.
READING_STATEMENT = r"""(?isx) (\s | --[^\n]*\n | /\*.*?\*/)*+
    ( SELECT | VALUES | EXPLAIN | ROLLBACK | WITH (?!.*\b(INSERT|UPDATE|DELETE|REPLACE\s+INTO)\b)
    | PRAGMA \s+ ("?\w+"?\.)? ( foreign_keys | busy_timeout | query_only | read_uncommitted
                              | cache_size | \w+_(x?info|list) | \w+_version \s*;?\s*$ ))\b"""
NAMES_ANOTHER_FILE = r"(?i)(^|;)\s*(ATTACH\b(?!\s+(DATABASE\s+)?':memory:')|VACUUM\b[^;]*\bINTO\b)"
IN_MEMORY = r"$|:memory:$|file::memory:|file:.*[?&](mode=memory\b|vfs=memdb)"
CREATES_NO_FILE = rf"{IN_MEMORY}|file:.*[?&]mode=r[ow]\b"


class Harm(Enum):
    FILE = "change a real file"
    SOCKET = "use a real socket"
    DIAL = "use a real socket from C"
    PROCESS = "start a real process"
    THREAD = "run code in another thread"
    SIGNAL = "signal a real process"
    EXIT = "end the checker"
    UNKNOWN = "run C code that may change anything"


class Rule(NamedTuple):
    name: str  # as users write it, also in `harmless`
    harm: Harm
    # Says from a call's positional arguments whether the call is harmful. If an argument that this
    # test needs is missing, the call counts as harmful.
    applies: Callable[..., object] = lambda *_: True


def rules(
    harm: Harm, names: str, owner: str = "", public: str = "", **test: Any
) -> dict[str, Rule]:
    """Return a rule for each of the space-separated `names`, keyed by `owner + name`.

    `public` replaces the prefix `owner` in the name that users see.
    """
    return {owner + name: Rule((public or owner) + name, harm, **test) for name in names.split()}


def is_real(descriptor: int) -> bool:
    return descriptor < FIRST_VIRTUAL_DESCRIPTOR


def is_outside(descriptor: int, *_: object) -> bool:
    """Return whether a descriptor is real, and is not stdout, stderr, a terminal or /dev/null."""
    if descriptor in (1, 2) or not is_real(descriptor) or os.isatty(descriptor):
        return False
    for stream in (sys.stdout, sys.stderr, sys.__stdout__, sys.__stderr__):
        # The stream may be in memory, or closed.
        with suppress(AttributeError, OSError, ValueError):
            if stream is not None and is_same_file(descriptor, stream.fileno()):
                return False
    return not is_same_file(descriptor, os.devnull)


def is_same_file(descriptor: int, other: int | str) -> bool:
    status = os.fstat(descriptor)  # on Windows, all pipes and devices have the inode 0
    return os.path.samestat(status, os.stat(other)) if status.st_ino else descriptor == other


def writes_outside(stream: Any, *_: object) -> bool:
    """Return whether a file or a socket lies behind a stream, through any number of wrappers."""
    streams = [stream]
    for each in streams:
        if issubclass(type(each), io.FileIO) or type(each).__name__ == "SocketIO":
            if each.writable() and is_outside(each.fileno()):
                return True
        elif type(each).__name__ == "_LowLevelFile":  # of `tarfile`
            return is_real(each.fd)
        inner = [*gc.get_referents(each), *own_dict(each).values()]
        streams += [s for s in inner if is_stream(s) and not any(s is seen for seen in streams)]
    return False


def is_stream(value: object) -> bool:
    return stored_attribute(type(value), "write") is not None and not is_a(value, type)


def opens_for_writing(path: Any, _mode: object, flags: int) -> bool:
    if isinstance(path, int):  # a descriptor, so the file is open already
        return False
    return bool(flags & WRITE_FLAGS) and os.fsdecode(path) not in OUTPUT_PATHS


def maps_for_writing(descriptor: int, _length: int, access: int, _offset: int) -> bool:
    return descriptor != -1 and access not in UNSHARED_MAPPINGS


def maps_a_file(mapping: Any, *_: object) -> bool:
    """Return whether a memory map may have a file behind it.

    No method tells: `size` answers for an anonymous map too, and fails under `trackfd=False`. So
    the map's C struct is read, if a known map shows that it has the expected layout.
    """
    if mapping.closed:
        return False
    return os.name == "nt" or not (has_known_map_layout() and is_anonymous(mapping))


def is_view_of_a_file(value: Any) -> bool:
    """Return whether `value` is a buffer through which a write would reach a mapped file."""
    base = value
    with suppress(ValueError):  # a view is released, or an array's type has no buffer
        while is_a(base, memoryview) or stored_attribute(type(base), "__array_interface__"):
            base = base.obj if is_a(base, memoryview) else getattr(base, "base", None)
        if base is not value and type(base).__module__ == "mmap" and maps_a_file(base):
            return "ACCESS_COPY" not in repr(base) and not memoryview(value).readonly
    return False


def is_anonymous(mapping: object) -> bool:
    address = id(mapping) + object.__basicsize__ + MAP_DESCRIPTOR_OFFSET
    descriptor, flags = (ctypes.c_int * 2).from_address(address)
    return bool(descriptor == -1 and flags & MAP_ANONYMOUS)


@cache
def has_known_map_layout() -> bool:
    with mmap(-1, 1) as anonymous:
        return is_anonymous(anonymous)


def packs_into_a_file(_format: object, buffer: Any, *_: object) -> bool:
    target = buffer.obj if isinstance(buffer, memoryview) else buffer
    return type(target).__module__ == "mmap" and maps_a_file(target)


def redirects_to_a_file(source: int, target: int, *_: object) -> bool:
    """Return whether `os.dup2` points stdout or stderr at a file, which `print` would change."""
    return target in (1, 2) and is_outside(source) and S_ISREG(os.fstat(source).st_mode)


def has_a_file(shelf: Any, *_: object) -> bool:
    return not isinstance(shelf.dict, dict) and is_real_database(shelf.dict)


class VirtualDatabase:
    """The base of each `dbm` database whose files are simulated, so that a model may change it."""


def is_real_database(database: object, *_: object) -> bool:
    return not issubclass(type(database), VirtualDatabase)


def is_in_use(socket: Any, *_: object) -> bool:
    """Return whether a socket is connected or listens, so that others would see it close."""
    with suppress(OSError):
        return bool(socket.getpeername()) or True
    with suppress(OSError):
        address = socket.getsockname()
        return bool(address[1] if isinstance(address, tuple) else address)
    return False


def is_standard_stream(stream: object) -> bool:
    return stream is sys.stdout or stream is sys.stderr


def names_a_file(database: Any) -> bool:
    return not re.match(IN_MEMORY, os.fsdecode(database))


def creates_database(path: Any) -> bool:
    text = os.fsdecode(path)
    file = text.removeprefix("file:").partition("?")[0] if text.startswith("file:") else text
    return not re.match(CREATES_NO_FILE, text) and not os.path.exists(file)


def is_on_disk(connection: Any, *_: object) -> bool:
    sqlite = sys.modules["_sqlite3"]
    cursor = sqlite.Cursor(connection)  # unlike `connection.cursor()`, it has no row factory
    return any(file for _, _, file in cursor.execute("PRAGMA database_list").fetchall())


def changes_database(owner: Any, statement: str, *_: object) -> bool:
    return not re.match(READING_STATEMENT, statement) and runs_on_disk(owner, statement)


def runs_on_disk(owner: Any, script: str, *_: object) -> bool:
    connection = getattr(owner, "connection", owner)  # the owner may be a cursor
    return bool(re.search(NAMES_ANOTHER_FILE, script)) or is_on_disk(connection)


def commits_to_disk(connection: Any, *_: object) -> bool:
    return bool(connection.in_transaction) and is_on_disk(connection)


def is_called_by_pool(*_: object) -> bool:
    """Return whether a thread or process pool made the current call of `SimpleQueue.put`.

    A pool with an idle worker starts no thread for a job, so only the queuing reveals the job.
    """
    frame = sys._getframe()
    while frame.f_back and str(frame.f_globals.get("__name__")).startswith(("roamcheck.", "queue")):
        frame = frame.f_back
    return frame.f_globals.get("__name__") in POOLS


SQL_METHODS: dict[str, Callable[..., bool]] = {
    "execute": changes_database,
    "executemany": runs_on_disk,
    "executescript": runs_on_disk,
}
# These classes buffer their data, so their own methods are blocked. If only the write to the
# underlying file were, `close` would write the data again.
COMPRESSORS = (
    *("gzip.GzipFile", "bz2.BZ2File", "lzma.LZMAFile", "compression.zstd.ZstdFile"),
    *("tarfile._Stream", "zipfile._ZipWriteFile"),
)
FILE_EVENTS = "chflags chmod chown link mkdir remove removexattr rename rmdir setxattr symlink"
# These functions work only on real descriptors. They are intercepted so that a runtime with
# simulated files learns of each call.
DESCRIPTOR_USES = [
    f"{SYSTEM}.{name}"
    for name in ("dup2", "readv", "preadv", "pwritev", "fstatvfs", "set_blocking")
]
# The rules for calls that raise an audit event (`sys.addaudithook`), by the event's name.
EVENTS = {
    "open": Rule("open", Harm.FILE, opens_for_writing),
    **rules(Harm.FILE, f"{FILE_EVENTS} truncate utime lockf", "os."),
    **rules(Harm.FILE, "fcntl.flock fcntl.lockf msvcrt.locking syslog.syslog"),
    **rules(Harm.FILE, "CreateKey DeleteKey DeleteValue SaveKey SetValue", "winreg."),
    "mmap.__new__": Rule("mmap.mmap", Harm.FILE, maps_for_writing),
    "sqlite3.connect": Rule("sqlite3.connect", Harm.FILE, creates_database),
    **rules(Harm.SOCKET, "bind connect sendmsg sendto", "socket."),
    **rules(Harm.PROCESS, "fork forkpty posix_spawn spawn startfile system", "os."),
    "subprocess.Popen": Rule("subprocess.Popen", Harm.PROCESS),
    **rules(Harm.THREAD, "start_new_thread start_joinable_thread", "_thread.", "thread."),
    **rules(Harm.SIGNAL, "os.kill os.killpg signal.pthread_kill"),
    "os.exec": Rule("os.exec", Harm.EXIT),
    CALL_C: Rule(CALL_C, Harm.UNKNOWN),
}
C_LIBRARY = "libc."
# Maps each function of the C library to the equivalent Python call, as `harmless` names it.
C_CALLS = {
    **dict.fromkeys(("connect", "getaddrinfo"), "socket.connect"),
    **dict.fromkeys(("send", "sendto", "sendmsg", "sendmmsg", "write", "writev"), "socket.send"),
    "listen": "socket.listen",
    "shutdown": "socket.shutdown",
}
# The rules for calls that raise no audit event, by the function's dotted name.
FUNCTIONS = {
    **{
        f"_io.{kind}.write": Rule("file.write", Harm.FILE, writes_outside)
        for kind in ("TextIOWrapper", "BufferedWriter", "BufferedRandom", "FileIO")
    },
    **{f"{kind}.write": Rule("file.write", Harm.FILE, writes_outside) for kind in COMPRESSORS},
    **rules(Harm.FILE, "__setitem__ __delitem__", "shelve.Shelf.", "Shelf.", applies=has_a_file),
    "dbm.dumb._Database.__delitem__": Rule("dbm.delete", Harm.FILE, is_real_database),
    "_io.FileIO.truncate": Rule("file.truncate", Harm.FILE),
    **rules(Harm.FILE, "write writev pwrite pwritev", f"{SYSTEM}.", "os.", applies=is_outside),
    **rules(Harm.FILE, "mkfifo mknod posix_fallocate", f"{SYSTEM}.", "os."),
    **rules(Harm.FILE, "sendfile splice copy_file_range", f"{SYSTEM}.", "os."),
    **rules(Harm.FILE, "write write_byte move resize", "mmap.mmap.", "mmap.", applies=maps_a_file),
    "mmap.mmap.__setitem__": Rule("mmap.write", Harm.FILE, maps_a_file),
    "_struct.pack_into": Rule("struct.pack_into", Harm.FILE, packs_into_a_file),
    "_struct.Struct.pack_into": Rule("struct.pack_into", Harm.FILE, packs_into_a_file),
    f"{SYSTEM}.dup2": Rule("os.dup2", Harm.FILE, redirects_to_a_file),
    **rules(Harm.FILE, "write_history_file append_history_file", "readline."),
    **{
        f"{module}.open": Rule("dbm.open", Harm.FILE, lambda _path, flag="c", *_: flag[0] != "r")
        for module in ("_dbm", "_gdbm")
    },
    **rules(Harm.FILE, "shm_open shm_unlink", "_posixshmem.", "shared_memory."),
    **{
        f"_sqlite3.{kind}.{name}": Rule(f"sqlite3.{name}", Harm.FILE, test)
        for kind in ("Connection", "Cursor")
        for name, test in SQL_METHODS.items()
    },
    "_sqlite3.Connection.commit": Rule("sqlite3.commit", Harm.FILE, commits_to_disk),
    "_sqlite3.Connection.__exit__": Rule("sqlite3.commit", Harm.FILE, commits_to_disk),
    "_sqlite3.Connection.backup": Rule("sqlite3.backup", Harm.FILE, lambda _, to: is_on_disk(to)),
    "_sqlite3.Connection.blobopen": Rule(
        "sqlite3.blobopen", Harm.FILE, lambda c, *_: is_on_disk(c)
    ),
    **rules(Harm.SOCKET, "send sendall shutdown listen _accept", "_socket.socket.", "socket."),
    **rules(Harm.SOCKET, "recv recv_into recvfrom recvfrom_into", "_socket.socket.", "socket."),
    "_socket.socket.close": Rule("socket.close", Harm.SOCKET, is_in_use),
    "_ssl._SSLSocket.write": Rule(
        "socket.send", Harm.SOCKET, lambda tls, _: hasattr(tls.owner, "fileno")
    ),
    "_posixsubprocess.fork_exec": Rule("subprocess.Popen", Harm.PROCESS),
    **rules(Harm.SIGNAL, "alarm raise_signal setitimer pidfd_send_signal", "_signal.", "signal."),
    **rules(Harm.EXIT, "_exit abort", f"{SYSTEM}.", "os."),
    "_queue.SimpleQueue.put": Rule("Executor.submit", Harm.THREAD, is_called_by_pool),
}
if os.name == "nt":  # `shutil`, `subprocess`, `multiprocessing` and `asyncio` bypass `os` there
    FUNCTIONS |= {
        **rules(Harm.FILE, "CopyFile2 CreateFile CreateFileMapping CreateJunction", "_winapi."),
        **rules(Harm.FILE, "_winapi.WriteFile _overlapped.Overlapped.WriteFile"),
        **rules(Harm.SOCKET, "_winapi.CreateNamedPipe _multiprocessing.send"),
        **rules(Harm.SOCKET, "BindLocal ConnectPipe WSAConnect", "_overlapped."),
        **rules(Harm.SOCKET, "ConnectEx TransmitFile WSASend WSASendTo", "_overlapped.Overlapped."),
        "_winapi.CreateProcess": Rule("subprocess.Popen", Harm.PROCESS),
        "_winapi.TerminateProcess": Rule("os.kill", Harm.SIGNAL),
        "_winapi.ExitProcess": Rule("os._exit", Harm.EXIT),
    }
