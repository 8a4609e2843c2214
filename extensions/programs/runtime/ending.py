"""Shut a simulated program down as `asyncio.run` would: cancel its tasks, and close its sockets.

By default, a program outlives its `main`: a task that nobody awaits still finishes, and a socket
that nobody closes stays open. That suits a server, but hides the bugs of a client, which can set
`exits_with_main`.

To shut down, `asyncio.run` runs the loop three more times, each until a future is done. Here each
of these stages may take many steps, so the loop calls `wind_down` whenever it has been stopped.
"""

from __future__ import annotations

import asyncio
import socket
import weakref
from typing import Any, Protocol

from roamcheck.nodes.warning_codes import Code, CodedWarning

from .frames import place_in, suspended_frames
from .jobs import JobLoop
from .sockets.endpoint import Socket

CLOSING_TASKS, CLOSING_GENERATORS, AWAITING_JOBS, ENDED = range(1, 5)


class EndingLoop(JobLoop, Protocol):
    stage: int  # CLOSING_TASKS to ENDED, or 0 before the shutdown
    awaited: asyncio.Future[Any]  # the stage lasts until this is done
    main: asyncio.Task[Any] | None  # None once `main` has ended
    generators: tuple[weakref.ref[Any], ...]  # the program's asynchronous generators

    def unfinished_tasks(self) -> dict[int, asyncio.Task[Any]]: ...
    def stop_after(self, future: object, /) -> None: ...
    def exit(self) -> None: ...  # closes the sockets and files, and drops all work


def wind_down(loop: EndingLoop) -> None:
    """Begin the next stage: cancel the tasks, close the generators, await the jobs, or exit.

    A job is a call that went to an executor. A stage lasts until `loop.awaited` is done. Then
    `stop_after` stops the loop again, which leads back here.
    """
    if loop.stage and not loop.awaited.done():  # the program has called `stop` again
        return
    loop.stage += 1
    if loop.stage == CLOSING_TASKS:
        loop.awaited = cancel_tasks(loop)
    elif loop.stage == CLOSING_GENERATORS:
        generators = filter(None, (reference() for reference in loop.generators))
        loop.awaited = asyncio.gather(*(generator.aclose() for generator in generators))
        loop.awaited.add_done_callback(report_failure)
    elif loop.stage == AWAITING_JOBS:  # the interpreter joins the threads of every executor
        loop.awaited = asyncio.gather(*map(asyncio.wrap_future, loop.jobs), return_exceptions=True)
    else:
        del loop.awaited
        loop.exit()
        return
    loop.awaited.add_done_callback(loop.stop_after)


def cancel_tasks(loop: EndingLoop) -> asyncio.Future[Any]:
    """Cancel all tasks, and return a future for their end. Warn if `main` is among them."""
    if loop.main is not None:
        warn(
            loop,
            "calls loop.stop() before main returns, which ends its process; under asyncio.run that"
            " also raises RuntimeError, so let main return instead",
        )
        loop.main = None  # so that its cancellation is no failure
    tasks = [*loop.unfinished_tasks().values()]
    for task in tasks:
        task.cancel()
        task.add_done_callback(report_failure)
    return asyncio.gather(*tasks, return_exceptions=True)


def report_failure(future: asyncio.Future[Any]) -> None:
    """Pass a future's exception to the loop's handler, which makes it a failure of the program."""
    if not future.cancelled() and (error := future.exception()) is not None:
        message = "unhandled exception during asyncio.run() shutdown"
        future.get_loop().call_exception_handler({"message": message, "exception": error})


def warn_of_pending_tasks(loop: EndingLoop) -> None:
    """Warn if `main` returns while tasks are unfinished, unless the program is a server.

    The simulation lets these tasks go on, whereas a real process would lose their work.
    """
    if loop.stage or any(map(is_listening, loop.kernel.sockets.values())):
        return
    for task in loop.unfinished_tasks().values():
        # None if the task runs only asyncio's own code.
        if place := place_in(suspended_frames(task.get_coro())):
            warn(
                loop,
                f"returns from main while a task still waits at {place.line}, which asyncio.run"
                " would cancel; set exits_with_main = True to check that, or False to let it run",
                subject=loop.clock.name,
            )
            return


def is_listening(sock: Socket) -> bool:
    """Return whether a socket is a server's: it listens, or takes datagrams from anybody."""
    is_bound = sock.type == socket.SOCK_DGRAM and sock.port and sock.peer is None
    return bool(is_bound or sock.state == "listening")


def warn(loop: EndingLoop, text: str, subject: str | None = None) -> None:
    """Add a warning about this node to the verdict, unless it has one with this subject."""
    warning = CodedWarning(Code.EARLY_EXIT, f"{loop.clock.name} {text}", subject)
    loop.clock.precision.warnings.setdefault(f"end: {subject}", warning)
