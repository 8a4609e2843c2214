"""Keep C libraries, such as database drivers, off the real network during a check.

Python cannot see their socket calls, and no list of drivers would be complete. But every driver
ends up in a few functions of libc, such as `connect`. A library calls each through a linker's slot,
which holds the function's address. This module redirects the library's calls by writing the address
of a replacement there (see `linkage.py`).

No exception can pass through C code. So a forbidden call fails as if the network were down, and the
exception is raised as soon as the library returns to Python.

After the check, the slots are restored. But a library stays redirected if one of its own threads
was refused a call. That thread still has the model's work queued, and will retry.
"""

from __future__ import annotations

import _socket
import atexit
import ctypes
import errno
import os
import sys
from _thread import get_native_id  # the function in `threading` may be patched during a step
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from ctypes import CFUNCTYPE, c_int, c_long
from functools import cache
from itertools import cycle
from types import FrameType
from typing import Any, NamedTuple

from roamcheck.nodes.analysis.origins import is_user_path, library_root, short_path
from roamcheck.nodes.support.tracers import raise_on_return

from .linkage import (
    LIBC,
    SharedObject,
    address_of,
    exports,
    linked_to,
    read_pointer,
    shared_objects,
    slots,
)
from .native_threads import (
    MARKS,
    marked,
    own_mark,
    python_threads,
    reachable_addresses,
)
from .outside import C_CALLS, C_LIBRARY

# Libraries that are never redirected, since the host process may need their threads: Jupyter needs
# pyzmq, and Spark needs gRPC and pyarrow. `drivers.py` stops the model's use of these libraries
# before any work reaches a thread.
LEFT_ALONE = ("zmq", "grpc", "kafka", "pyarrow")
# These functions are redirected only in the TLS library. Elsewhere they also serve for files, and
# each redirected call would need the GIL.
WRITES = ("write", "writev")
TLS_LIBRARY = "libcrypto"
NAMES = frozenset(C_CALLS)
ORIGINALS = {name: address_of(LIBC[name]) for name in C_CALLS}
# What the linker would put into a slot on first use. That may be a wrapper from LD_PRELOAD.
BINDINGS: dict[str, int] = {name: LIBC.dlsym(None, name.encode()) for name in C_CALLS}
# No redirected function has more than six parameters, and each fits a register.
SIGNATURE = CFUNCTYPE(c_long, *(c_long,) * 6, use_errno=True)
LATE_LIBRARY = ""  # stands for any library that is loaded in the middle of a C call

# A callback for calls made from Python. It gets the C function's name and the calling frame, and
# raises to forbid the call.
Listener = Callable[[str, FrameType, tuple[Any, ...]], object]
# A callback for calls by a C thread that may work for the model. It gets the function's name, the
# library's file, and whether the thread began during the check. It returns whether to allow the
# call.
ThreadListener = Callable[[str, str, bool], bool]


class SlotChange(NamedTuple):
    former: int
    written: int


class NativeSockets:
    """Passes the C library's socket calls to the listeners, between `install` and `remove`."""

    def __init__(self, listener: Listener, thread_listener: ThreadListener) -> None:
        self.listener = listener
        self.thread_listener = thread_listener
        self.redirected: set[SharedObject] = set()
        # (library, address, original value).
        self.exported: list[tuple[SharedObject, int, int]] = []
        self.changes: dict[int, SlotChange] = {}  # by the slot's address
        self.replacement = cache(self.make_replacement)  # C code may hold its address forever
        self.callers: dict[int, str] = {}  # the library of each replacement, by its address
        self.passing: set[int] = set()  # the threads that are within an allowed call
        self.marks = cycle(MARKS)
        # An unusual value of Linux's timer slack, which identifies the threads that this check
        # starts: they inherit it (see `native_threads.py`). None if they cannot be identified.
        self.mark: int | None = None
        self.older_threads: set[str] = set()
        self.models: dict[int, object] = {}  # by address
        self.used: set[str] = set()  # the libraries reachable from `models`
        # For each library, the threads that might repeat a refused call. None means every thread,
        # including future ones.
        self.stopped: dict[str, set[str] | None] = {}
        atexit.register(self.disconnect_stopped)

    def begin(self, older_threads: set[str], has_run: bool) -> None:
        """Start a check: record the existing threads, and choose a mark to identify new threads.

        No mark is used if the model `has_run` already, since it may have started unmarked threads.
        """
        self.older_threads = older_threads
        self.mark = None if has_run else next(self.marks)

    @contextmanager
    def serving(self, model: object) -> Iterator[None]:
        """Record the C libraries that a model can reach, and mark the threads started in the block.

        The C threads of those libraries, and the marked threads, count as working for the model.
        """
        if id(model) not in self.models:
            self.models[id(model)] = model
            # Skip the walk if every older thread is a Python thread. All C threads are then new, so
            # their inherited mark shows whether the model started them.
            if not self.older_threads or self.older_threads - python_threads():
                try:
                    self.use(reachable_addresses(model))
                except Exception:  # assume that the model can reach every library
                    self.used |= {shared.path for shared in self.redirected}
        with marked(self.mark or own_mark()) as is_marked:
            if not is_marked:
                self.mark = None
            yield

    def use(self, addresses: set[int]) -> None:
        foreign = [shared for shared in [*self.redirected] if is_foreign(shared.path)]
        if libraries := linked_to(addresses, foreign):
            self.used |= {*libraries, LATE_LIBRARY}

    def use_symbol(self, library: ctypes.CDLL, name: str) -> None:
        self.use({LIBC.dlsym(ctypes.c_void_p(library._handle), os.fsencode(name))})

    def install(self) -> None:
        """Redirect all libraries, whether loaded now or later. It is safe to call this again."""
        for shared in shared_objects():
            if shared in self.redirected:
                continue
            self.redirected.add(shared)
            if os.path.basename(shared.path) == "libc.so.6":
                self.redirect_exports(shared)
            else:
                self.fill(shared)

    def redirect_exports(self, libc: SharedObject) -> None:
        for name, address in exports(libc, NAMES.difference(WRITES)):
            self.exported.append((libc, address, read_pointer(address)))
            libc.write(address, self.replacement(name, LATE_LIBRARY, ORIGINALS[name]) - libc.base)

    def fill(self, shared: SharedObject) -> None:
        """Point a library's slots at our replacements, or at the real functions if it is exempt.

        An exempt library cannot be left alone. The linker would fill its unused slots from libc's
        symbol table, which now holds our replacements.
        """
        for name, address in slots(shared, NAMES):
            if self.is_kept(shared, address) or (name in WRITES and TLS_LIBRARY not in shared.path):
                continue
            former = self.original_target(name, address)
            # Find the real function. Skip an address within the library itself: until its first
            # use, a slot points to code there that asks the linker.
            choices = (former, BINDINGS[name], ORIGINALS[name])
            target = next(each for each in choices if each and not shared.has(each))
            if is_foreign(shared.path):
                target = self.replacement(name, shared.path, target)
            self.changes[address] = SlotChange(former, target)
            shared.write(address, target)

    def original_target(self, name: str, address: int) -> int:
        """Return what a slot would hold if there had been no check."""
        value = read_pointer(address)
        if (change := self.changes.get(address)) and change.written == value:
            return change.former
        return ORIGINALS[name] if value in self.callers else value

    def is_kept(self, shared: SharedObject, address: int) -> bool:
        return is_foreign(shared.path) and self.callers.get(read_pointer(address)) in self.stopped

    def remove(self) -> None:
        self.redirected.clear()
        while self.exported:
            libc, address, value = self.exported[-1]
            libc.write(address, value)
            self.exported.pop()
        for shared in shared_objects():
            for name, address in slots(shared, NAMES):
                if not self.is_kept(shared, address):
                    shared.write(address, self.original_target(name, address))
        self.changes.clear()
        self.models.clear()
        self.used.clear()

    def disconnect_stopped(self) -> None:
        """At exit, make the socket calls of still redirected libraries fail without Python."""
        for shared in shared_objects() if self.stopped else ():
            for name, address in slots(shared, NAMES):
                if name not in WRITES and self.is_kept(shared, address):
                    shared.write(address, address_of(LIBC.setlogin))  # ENOSYS on Linux

    def make_replacement(self, name: str, library: str, target: int) -> int:
        original = SIGNATURE(target)

        def replacement(*arguments: int) -> int:
            thread = get_native_id()
            if thread in self.passing:  # a wrapper is forwarding a call that was allowed
                return int(original(*arguments))
            if self.allows(name, library, sys._getframe().f_back, c_int(arguments[0]).value):
                try:
                    self.passing.add(thread)
                    return int(original(*arguments))
                finally:
                    self.passing.discard(thread)
            if name == "getaddrinfo":
                return _socket.EAI_FAIL
            if C_CALLS[name] == "socket.send":
                # After a failed send, libpq would wait for the server's error message. So shut down
                # the reading side, which the peer does not notice.
                SIGNATURE(ORIGINALS["shutdown"])(arguments[0], _socket.SHUT_RD, 0, 0, 0, 0)
            ctypes.set_errno(errno.ENETUNREACH)
            return -1

        function = SIGNATURE(replacement)
        ctypes.pythonapi.Py_IncRef(ctypes.py_object(function))
        self.callers[address_of(function)] = library
        return address_of(function)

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
        return self.allows_thread(name, library)

    def allows_thread(self, name: str, library: str) -> bool:
        thread = str(get_native_id())
        is_new = thread not in self.older_threads
        is_started = is_new and self.mark in (None, own_mark())
        stopped = self.stopped.get(library, set())
        may_serve_model = is_started or library in self.used
        if may_serve_model and not self.thread_listener(name, short_path(library), is_new):
            # Keep the library blocked for every thread that may retry the call. That may be any
            # thread of its pool, or one that an older thread starts later.
            if stopped is None or (is_new and own_mark() != self.mark):
                self.stopped[library] = None
            else:
                self.stopped[library] = stopped | self.older_threads
            return False
        if library not in self.stopped:
            return True
        return not (stopped is None or thread in stopped or own_mark() in MARKS)


@cache
def is_foreign(path: str) -> bool:
    """Return whether a library must be redirected, because no other guard covers its sockets."""
    root = None if is_user_path(path) else library_root(path)
    name = path.removeprefix(root) if root else os.path.basename(path)
    is_standard = os.path.basename(os.path.dirname(path)) == "lib-dynload"
    is_interpreter = not path or name.startswith("libpython")
    return not (is_standard or is_interpreter) and not any(part in name for part in LEFT_ALONE)


def leads_outside(descriptor: int) -> bool:
    """Return whether a descriptor is a socket that may reach another process.

    A pair of unnamed sockets does not count: a library uses such a pair to wake its own threads.
    """
    address = (ctypes.c_ushort * 64)()
    for function in (LIBC.getsockname, LIBC.getpeername):
        size = c_int(ctypes.sizeof(address))
        if function(descriptor, address, ctypes.byref(size)):
            return function is LIBC.getpeername  # if `getsockname` fails, it is no socket
        if address[0] == _socket.AF_NETLINK:  # only queries the kernel, as for local addresses
            return False
        if size.value > ctypes.sizeof(ctypes.c_ushort):
            return True
    return False
