"""Stop the sockets that C code uses by itself, as a database driver does.

Python sees none of that, and no list of drivers would be complete. But they all end in a few
functions of the C library, so those are diverted; see `linkage.py`. A library that never calls them
meets no refusal, whatever it could do.

No exception can pass through C code. So the call fails as if the network were down, and the
exception is raised as soon as the library returns to Python.
"""

from __future__ import annotations

import _socket
import atexit
import ctypes
import errno
import os
import sys
import threading
from collections.abc import Callable
from ctypes import CFUNCTYPE, c_int, c_long
from functools import cache
from types import FrameType
from typing import Any, NoReturn

from roamcheck.nodes.analysis.origins import is_user_path, library_root, short_path

from .linkage import LIBC, SharedObject, address_of, exports, shared_objects, slots
from .outside import C_CALLS, C_LIBRARY

# These have threads that the checker's host may need, as Jupyter needs pyzmq's and Spark those of
# gRPC and pyarrow. `drivers.py` stops their use before a thread hears of it.
LEFT_ALONE = ("zmq", "grpc", "kafka", "pyarrow")
# These serve files too, and a diverted call needs the GIL. So only a TLS library's are diverted.
WRITES = ("write", "writev")
TLS_LIBRARY = "libcrypto"
NAMES = frozenset(C_CALLS)
ORIGINALS = {name: ctypes.CDLL("libc.so.6", use_errno=True)[name] for name in C_CALLS}
# No diverted function has more than six parameters, and each fits a register.
PARAMETERS = (c_long,) * 6
SIGNATURE = CFUNCTYPE(c_long, *PARAMETERS, use_errno=True)
for original in ORIGINALS.values():
    original.argtypes = PARAMETERS
    original.restype = c_long

# Gets the function and the calling frame, and raises if the call must not happen.
Listener = Callable[[str, FrameType, tuple[Any, ...]], object]
# Gets the function and the library's file, for a thread that runs no Python. Returns whether the
# call may happen.
ThreadListener = Callable[[str, str], bool]


class NativeSockets:
    """Passes the C library's socket calls to the listeners, between `install` and `remove`."""

    def __init__(self, listener: Listener, thread_listener: ThreadListener) -> None:
        self.listener = listener
        self.thread_listener = thread_listener
        self.diverted: set[SharedObject] = set()
        self.exported: list[tuple[SharedObject, int, int]] = []  # with the original value
        # A thread that has been stopped will try again, even after the check.
        self.stopped_threads: set[int] = set()
        self.stopped_libraries: set[str] = set()
        self.replacement = cache(self.make_replacement)  # C code may hold its address forever
        atexit.register(self.disconnect_stopped)

    def install(self) -> None:
        """Divert the libraries that are loaded, and those that will be. It may be called again."""
        for shared in shared_objects():
            if shared in self.diverted:
                continue
            self.diverted.add(shared)
            if os.path.basename(shared.path) == "libc.so.6":
                self.divert_exports(shared)
            else:
                self.fill(shared, diverts=is_foreign(shared.path))

    def divert_exports(self, libc: SharedObject) -> None:
        for name, address in exports(libc, NAMES.difference(WRITES)):
            self.exported.append((libc, address, ctypes.c_uint64.from_address(address).value))
            libc.write(address, address_of(self.replacement(name, "")) - libc.base)

    def fill(self, shared: SharedObject, diverts: bool) -> None:
        """Even a slot that is not diverted is filled, or the linker might do so on first use."""
        for name, address in slots(shared, NAMES):
            if name not in WRITES or TLS_LIBRARY in shared.path:
                target = self.replacement(name, shared.path) if diverts else ORIGINALS[name]
                shared.write(address, address_of(target))

    def remove(self) -> None:
        while self.exported:
            libc, address, value = self.exported.pop()
            libc.write(address, value)
        for shared in shared_objects():
            if not (shared.path and shared.path in self.stopped_libraries):
                self.fill(shared, diverts=False)
        self.diverted.clear()

    def disconnect_stopped(self) -> None:
        """Python is about to end, so give the stopped threads a function that always fails."""
        for shared in shared_objects() if self.stopped_libraries else ():
            if shared.path and shared.path in self.stopped_libraries:
                for name, address in slots(shared, NAMES):
                    if name not in WRITES:
                        shared.write(address, address_of(LIBC.setlogin))  # ENOSYS on Linux

    def make_replacement(self, name: str, library: str) -> Any:
        original = ORIGINALS[name]

        def replacement(*arguments: int) -> int:
            if self.allows(name, library, sys._getframe().f_back, c_int(arguments[0]).value):
                return int(original(*arguments))
            if name == "getaddrinfo":
                return _socket.EAI_FAIL
            if C_CALLS[name] == "socket.send":
                # libpq would now wait for the server's explanation. The peer sees nothing of this.
                ORIGINALS["shutdown"](arguments[0], _socket.SHUT_RD, 0, 0, 0, 0)
            ctypes.set_errno(errno.ENETUNREACH)
            return -1

        function = SIGNATURE(replacement)
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(function))
        return function

    def allows(self, name: str, library: str, frame: FrameType | None, descriptor: int) -> bool:
        if name not in ("connect", "getaddrinfo", "listen") and not leads_outside(descriptor):
            return True
        if frame is not None:
            try:
                self.listener(C_LIBRARY + name, frame, ())
            except BaseException as error:
                raise_on_return(frame, error)
                return False
            return True
        thread = threading.get_native_id()
        if thread in self.stopped_threads or not self.thread_listener(name, short_path(library)):
            self.stopped_threads.add(thread)
            self.stopped_libraries.add(library)
            return False
        return True


@cache
def is_foreign(path: str) -> bool:
    """Return whether a library's sockets are unknown to all other rules."""
    root = None if is_user_path(path) else library_root(path)
    name = path.removeprefix(root) if root else os.path.basename(path)
    is_standard = os.path.basename(os.path.dirname(path)) == "lib-dynload"
    is_interpreter = not path or name.startswith("libpython")
    return not (is_standard or is_interpreter) and not any(part in name for part in LEFT_ALONE)


def leads_outside(descriptor: int) -> bool:
    """A library wakes its own threads through a pair of sockets, neither of which has a name."""
    address = (ctypes.c_ushort * 64)()
    for function in (LIBC.getsockname, LIBC.getpeername):
        size = c_int(ctypes.sizeof(address))
        if function(descriptor, address, ctypes.byref(size)):
            return function is LIBC.getpeername  # else it is no socket
        if address[0] == _socket.AF_NETLINK:  # it asks the kernel, as for the machine's addresses
            return False
        if size.value > ctypes.sizeof(ctypes.c_ushort):
            return True
    return False


def raise_on_return(frame: FrameType, error: BaseException) -> None:
    """Raise `error` in a frame that is calling C code, as soon as that frame goes on."""

    def trace(*_: object) -> NoReturn:
        raise error  # this also ends the tracing

    frame.f_trace = trace
    sys.settrace(lambda *_: None)
