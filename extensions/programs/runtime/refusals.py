"""Stop a checked program before it uses a real socket, thread or process, or blocks its loop.

Such a refusal ends the check with an error that names the call and gives advice. There are three
mechanisms, because no single one sees everything:

* `RefusingLoop` overrides the methods of the loop that need a process or a pipe.
* `REFUSED_FUNCTIONS` are stubs for functions that block, or start another loop.
* The audit hook of `guards/barrier.py` sees each real socket, thread and process, even if C code
  asks for it.

`find_caller` returns the `place` in the code under test, and the standard `function` that was
called there, if any.
"""

from __future__ import annotations

import os
import sys
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import Future
from contextlib import contextmanager
from pkgutil import resolve_name
from types import CoroutineType, FrameType
from typing import Any, NoReturn, Protocol

from roamcheck.nodes import module_roles as roles
from roamcheck.nodes.analysis.origins import is_debuggers_call, top_level
from roamcheck.nodes.class_node import Effects
from roamcheck.nodes.guards.barrier import THIS_THREAD, find_caller, install_audit_hook
from roamcheck.nodes.guards.external import declaration
from roamcheck.nodes.support.progress import PROGRESS

THREAD = "threads are not modelled; use asyncio.to_thread or an executor, or stub the call"
PROCESS = "subprocesses are not modelled; make it another Program, or stub the call"
INTERPRETER = "other interpreters are not modelled; use asyncio.to_thread, or stub the call"
REAL_ENVIRONMENT = "a Program has only its own os.environ; change that, or stub the call"
REAL_TIMER = "it runs on the real clock; use asyncio.sleep or loop.call_later"
PIPE = "pipes and Unix sockets are not modelled; use TCP, or stub the call"
TLS = "TLS is modelled only on an event loop; pass ssl= to asyncio, or stub the call"
BLOCKING = "it blocks the event loop; await its counterpart in asyncio"
JOB_WAITS = "an executor job runs in one piece, so it cannot wait; use asyncio, or stub the call"
OTHER_LOOP = "a Program already runs in an event loop; await the coroutine"
REAL_SOCKET = "a Program cannot use a real socket; use asyncio, or socket.socket() under that name"
UNSEEN_DISK = "a property cannot read the disk of a program; keep what it needs in an attribute"
USE_REAL_FILES = f"if no result depends on it, add {declaration('open')}"
RESOLVER = "it blocks on the real network; use asyncio.open_connection or loop.getaddrinfo"

# By audit event: the function that raises it, and the advice.
EVENTS = {
    "socket.__new__": ("socket.socket", REAL_SOCKET),
    **{
        f"socket.{name}": (f"socket.{name}", REAL_SOCKET)
        for name in ("bind", "connect", "sendmsg", "sendto")
    },
    **{
        f"socket.{name}": (f"socket.{name}", RESOLVER)
        for name in ("getaddrinfo", "gethostbyaddr", "gethostbyname", "getnameinfo")
    },
    **{
        f"_thread.{name}": (f"_thread.{name}", THREAD)
        for name in ("start_new_thread", "start_joinable_thread")
    },
    **{
        name: (name, PROCESS)
        for name in ("os.exec", "os.fork", "os.forkpty", "os.posix_spawn", "os.spawn", "os.system")
    },
    "subprocess.Popen": ("subprocess.Popen", PROCESS),
    "builtins.input": ("input", BLOCKING),
}
# By audit event: a C class that opens a real file, bypassing the program's simulated disk.
OPENING_EVENTS = {
    "open": "io.FileIO",
    "sqlite3.connect": "sqlite3.Connection",
    "mmap.__new__": "mmap.mmap",
}
# Maps a function that works only on real files to a check. The check refuses calls that would need
# the program's simulated disk. `disk/bypasses.py` fills this table.
FILE_RULES: dict[str, Callable[[FrameType | None, tuple[Any, ...]], None]] = {}
NEW_LOOP = "asyncio.selector_events.BaseSelectorEventLoop.__init__"
FUNCTIONS = {
    **dict.fromkeys(("time.sleep", "select.select", "threading.Condition.wait"), BLOCKING),
    "os.pipe": PIPE,
    "ssl.SSLContext.wrap_socket": TLS,
    "concurrent.futures.ProcessPoolExecutor.submit": PROCESS,
    "asyncio.run": OTHER_LOOP,
    "asyncio.Runner.run": OTHER_LOOP,
    "asyncio.new_event_loop": OTHER_LOOP,
    "asyncio.events.new_event_loop": OTHER_LOOP,
    NEW_LOOP: OTHER_LOOP,
    "_interpreters.create": INTERPRETER,
    "os._create_environ": REAL_ENVIRONMENT,  # `os.reload_environ` calls it
}
if hasattr(os, "timerfd_create"):  # only on Linux
    FUNCTIONS["os.timerfd_create"] = REAL_TIMER
NO_SIGNAL = "no signal arrives, so the signal handlers of {} never run"
# These modules open a pipe first, but the user should get the advice about subprocesses.
PROCESS_MODULES = ("subprocess", "multiprocessing", "concurrent.futures.process")


class Refused(BaseException):
    """Aborts a task after a refused call.

    It is no `Exception`, or a loop that retries after `except Exception` would never end.
    """


class RunningJob(Protocol):
    """A function that the program has handed to an executor. Unlike the loop, it may block."""

    loop: object
    job: Any  # what was submitted, with its `executor`
    watch: Any  # the `AccessWatch` that records its reads and writes, or None
    is_in_thread_of: dict[object, bool]  # whether it runs in the thread of an SQLite connection

    def sleep(self, seconds: float) -> None: ...
    def connect(self, sock: Any, address: tuple[Any, ...]) -> None: ...
    def wait_for(self, future: Future[Any]) -> None: ...


class Running(threading.local):
    effects: Effects | None = None  # the record of the step that this thread is running
    job: RunningJob | None = None
    task_watch: Any = None  # like a job's `watch`, for the loop's tasks


RUNNING = Running()


@contextmanager
def refusing(effects: Effects | None) -> Iterator[None]:
    """Refuse forbidden calls during the block, and record the refusal in `effects`.

    `effects` is None while the finalizers of a discarded program run. Their calls are only stopped.
    """
    install_audit_hook()
    PROGRESS.steps += 1  # tells the watchdog for endless steps that a new one has begun
    previous = THIS_THREAD.program_rule, RUNNING.effects
    THIS_THREAD.program_rule = refuse_event  # the audit hook passes this thread's events to it
    RUNNING.effects = effects
    try:
        yield
    finally:
        THIS_THREAD.program_rule, RUNNING.effects = previous


def refuse(name: str, advice: str) -> NoReturn:
    """Refuse the running program's call of the function `name`.

    The message names the function that the program itself called, and the advice is fitted to that.
    """
    caller = find_caller(sys._getframe(1))
    if caller.function.startswith(PROCESS_MODULES) or "ProcessPool" in caller.function:
        advice = PROCESS
    elif advice == BLOCKING and RUNNING.job is not None:
        advice = JOB_WAITS
    effects: Any = RUNNING.effects
    # If the user has written a stub for a function of this name, and it is unused, mention it. It
    # may have been meant for this call.
    for path in () if effects is None else effects.definition.stubs.uncalled_stubs_named(name):
        advice += f"; the stub {path!r} has no effect on this call, so stub its caller"
    stop(f"calls {caller.function or name}() {caller.place}: {advice}")


def stop(reason: str) -> NoReturn:
    """Record `reason` as the step's refusal, and raise `Refused` to abort the running task.

    `reason` omits the node's name. The checker reports the first refusal after the step, even if
    `Refused` was caught.
    """
    effects: Any = RUNNING.effects
    if effects is not None:
        effects.refusal = effects.refusal or reason
        guards = effects.definition.guards
        # If the guards are on, they report the refusal too. Give their message the node's name,
        # since a handler's name, such as `receive`, would mean nothing to the user.
        if guards.is_hooked:
            guards.refusal = guards.refusal or f"{effects.name} {reason}"
    raise Refused(reason)


def is_forbidden() -> bool:
    """Return whether the current call comes from a program's step, and so must be refused.

    Calls through `platform` are allowed: its subprocesses only find facts that stay the same during
    a check. So are those of a debugger that has stopped in the step.
    """
    # Only `refusing` sets the rule.
    if THIS_THREAD.program_rule is None or is_debuggers_call(sys._getframe(1)):
        return False
    return top_level(find_caller(sys._getframe(1)).function) != "platform"


def refuse_event(event: str, frame: FrameType | None, arguments: tuple[Any, ...]) -> None:
    """Handle an audit event of a program: refuse real sockets, threads and processes.

    The program may install a signal handler, but the verdict then says that no signal arrives. If C
    code opens a real file, the program's simulated disk decides whether to refuse that.
    """
    if event in EVENTS and is_forbidden():
        refuse(*EVENTS[event])
    effects: Any = RUNNING.effects
    if event == "_signal.signal" and effects and is_programs_handler(arguments[1]):
        effects.precision.assume(effects.name, NO_SIGNAL)
    if event in OPENING_EVENTS and effects and (disk := effects.node._loop.disk):
        disk.refuse_bypass(OPENING_EVENTS[event], frame, arguments[0])
    # These are calls of NumPy, pyarrow and `os` that work only on real files.
    if event in FILE_RULES and effects and effects.definition.guards.has_disks:
        FILE_RULES[event](frame, arguments)


def is_programs_handler(handler: object) -> bool:
    """Return whether a signal handler belongs to the program, and not to the checker.

    The checker's handler of Ctrl-C may run within a step, and installs a handler for an alarm.
    """
    module = str(getattr(handler, "__module__", ""))
    return callable(handler) and not module.startswith(roles.CHECKER)


def refusing_stub(name: str, advice: str) -> Callable[..., Any]:
    """Return a stub that refuses a program's call of `name`. An executor's job may sleep."""
    original = resolve_name(name)

    def stub(_node: object, /, *arguments: Any, **options: object) -> Any:
        if not is_forbidden():
            return original(*arguments, **options)
        if name == "time.sleep" and RUNNING.job is not None:
            return RUNNING.job.sleep(*arguments)  # returns at once, and delays the job's result
        if name == NEW_LOOP:
            arguments[0]._closed = True  # or its finalizer would try to close it
        close_coroutines(arguments)
        refuse(name, advice)

    return stub


def close_coroutines(arguments: tuple[object, ...]) -> None:
    """Close the coroutines passed to a refused call, to avoid a "never awaited" warning."""
    for argument in arguments:
        if isinstance(argument, CoroutineType):
            argument.close()


REFUSED_FUNCTIONS = {name: refusing_stub(name, advice) for name, advice in FUNCTIONS.items()}


def refusing_method(name: str, advice: str) -> Any:
    """Return a method for the loop whose every call ends the check with this advice."""

    def method(_loop: object, /, *arguments: object, **_: object) -> NoReturn:
        close_coroutines(arguments)
        refuse(f"loop.{name}", advice)

    return method


class RefusingLoop:
    """The methods of an event loop that a program may not call. List it before the loop's base."""

    subprocess_exec = refusing_method("subprocess_exec", PROCESS)
    subprocess_shell = refusing_method("subprocess_shell", PROCESS)
    connect_read_pipe = refusing_method("connect_read_pipe", PIPE)
    connect_write_pipe = refusing_method("connect_write_pipe", PIPE)
    create_unix_connection = refusing_method("create_unix_connection", PIPE)
    create_unix_server = refusing_method("create_unix_server", PIPE)
    run_forever = refusing_method("run_forever", OTHER_LOOP)
    run_until_complete = refusing_method("run_until_complete", OTHER_LOOP)
