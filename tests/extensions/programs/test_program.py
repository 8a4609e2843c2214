"""What a `Program` promises: its settings, steps, exceptions and crashes."""

import asyncio
import contextvars
import gc
import os
import subprocess
import sys
import time
from contextlib import suppress
from functools import partial

import pytest

from roamcheck import ModelError, Network, Program, check, replay
from roamcheck.programs.runtime.discarded import COPIES
from support.sampling import search


class Script(Program):
    """Runs the coroutine function that it is given."""

    overlaps = 0

    def __init__(self, script):
        self.script = script
        self.log = []

    async def main(self):
        await self.script(self)


def alone(program, **options):
    return Network({"p": program}, **options)


def statuses(result):
    return {name: each.status for name, each in result.properties.items()}


def possible_logs(program, among, **options):
    """Return those of the given logs that the program can have."""
    goals = [lambda p, log=log: p.log == log for log in among]
    result = check(alone(program, sometimes=goals, **options))
    assert "no_exception" not in result.properties or result["no_exception"].ok, result
    return [log for log, each in zip(among, result.properties.values(), strict=False) if each]


async def fail():
    raise KeyError("lost")


# ---- settings ------------------------------------------------------------------------------------


def test_only_programs_import_asyncio_and_they_patch_nothing():
    code = (
        "import sys, roamcheck\n"
        "class Idle(roamcheck.Node):\n"
        "    def start(self): pass\n"
        "idle = roamcheck.Network({'a': Idle()}, terminates=True)\n"
        "roamcheck.check(idle, accept='idle-network').assert_holds()\n"
        "assert 'asyncio' not in sys.modules\n"
        "import logging, socket, warnings\n"
        "seen = lambda: (sys.unraisablehook, socket.socket, logging.root.manager.disable,"
        " [*warnings.filters], sys.getprofile(), sys.get_asyncgen_hooks())\n"
        "before = seen()\n"
        "class Waits(roamcheck.Program):\n"
        "    async def main(self):\n"
        "        try: await sys.modules['asyncio'].Event().wait()\n"
        "        finally: print('collected'); 1 / 0\n"
        "result = roamcheck.check(roamcheck.Network({'a': Waits()}, terminates=True))\n"
        "assert result.ok and seen() == before\n"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True)
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


class Configured(Program):
    def __init__(self, **settings):
        vars(self).update(settings)

    async def main(self):
        pass


@pytest.mark.parametrize(
    ("name", "value"),
    [
        ("overlaps", -1),
        ("overlaps", True),
        ("patient", "yes"),
        ("horizon", 0),
        ("tick", float("nan")),
        ("hosts", ["db"]),
        ("hosts", {"db": 1}),
    ],
)
def test_an_invalid_setting_is_refused(name, value):
    with pytest.raises(ModelError, match=f"Configured.{name} must be"):
        check(alone(Configured(**{name: value})))


def test_a_setting_cannot_change_while_the_program_runs():
    async def count(self):
        self.tick = 1

    with pytest.raises(ModelError, match=r"changes the setting self\.tick"):
        check(alone(Script(count)))


def test_a_program_needs_an_async_main():
    class Plain(Program):
        def main(self):
            pass

    with pytest.raises(ModelError, match=r"needs `async def main\(self\)`"):
        check(alone(Plain()))


def test_a_method_with_the_name_of_a_handler_is_refused():
    class Service(Configured):
        async def start(self):
            pass

    with pytest.raises(ModelError, match=r"Service\.start has the name of a node's handler"):
        check(alone(Service()))


def test_the_private_names_of_program_are_refused():
    class Stepping(Configured):
        def _step(self):
            pass

    async def replace_loop(self):
        self._loop = asyncio.current_task()

    for program in (Stepping(), Configured(_settings={}), Script(replace_loop)):
        with pytest.raises(ModelError, match="has a name that Program uses; rename it"):
            check(alone(program))


def test_stubs_add_to_the_inherited_ones():
    class First(Script):
        stubs = {"os.urandom": lambda node, n: bytes(n)}  # noqa: RUF012

    class Second(First):
        stubs = {"os.getcwd": lambda node: "/"}  # noqa: RUF012

    async def call(self):
        self.log = [
            os.urandom(1),
            os.getcwd(),
            abs(time.monotonic() - asyncio.get_running_loop().time()) < 0.001,
        ]

    assert possible_logs(Second(call), among=[[b"\0", "/", True]])


def test_a_stub_is_overridden_in_the_order_of_the_bases():
    class Base(Program):
        stubs = {"os.getcwd": min}  # noqa: RUF012

    class Inherits(Base):
        pass

    class Overrides(Base):
        stubs = {"os.getcwd": max}  # noqa: RUF012

    class Both(Inherits, Overrides):
        pass

    assert Both.stubs["os.getcwd"] is max


def test_init_runs_on_the_program_s_own_loop():
    class Early(Program):
        def __init__(self):
            self.log = []
            self.ready = asyncio.get_event_loop().create_future()

        async def main(self):
            asyncio.get_running_loop().call_soon(self.ready.set_result, 1)
            self.log.append(await self.ready)

    assert possible_logs(Early(), among=[[1]])


# ---- steps ---------------------------------------------------------------------------------------


def test_a_task_chooses_in_a_later_step_and_in_an_empty_context():
    async def choose(self):
        await asyncio.sleep(1)
        self.log.append(self.choose("ab"))

    async def spawn(self):
        await asyncio.create_task(choose(self), context=contextvars.Context())

    assert possible_logs(Script(spawn), among=[["a"], ["b"], ["c"]]) == [["a"], ["b"]]


@pytest.mark.parametrize(("overlaps", "is_possible"), [(0, False), (1, True)])
def test_an_overlap_lets_a_timer_fire_while_the_loop_is_busy(overlaps, is_possible):
    class Racing(Script):
        def __init__(self, script):
            super().__init__(script)
            self.overlaps = overlaps

    async def race(self):
        asyncio.get_running_loop().call_later(2, self.log.append, "timer")
        await asyncio.sleep(1)
        await asyncio.sleep(0)
        await asyncio.sleep(0)
        self.log.append("task")

    assert bool(possible_logs(Racing(race), among=[["timer", "task"]])) == is_possible


def test_a_loop_that_is_never_idle_still_gets_its_inputs():
    async def spin(self):
        asyncio.get_running_loop().call_later(1, self.log.append, "timer")
        while not self.log:
            await asyncio.sleep(0)
        self.log.append("done")

    check(alone(Script(spin), eventually_always=[lambda p: "done" in p.log])).assert_holds()


def test_a_cancelled_timer_never_fires():
    async def cancel(self):
        handle = asyncio.get_running_loop().call_later(2, self.log.append, "late")
        with suppress(TimeoutError):
            await asyncio.wait_for(asyncio.sleep(5), 1)
        handle.cancel()

    check(alone(Script(cancel), always=[lambda p: not p.log], terminates=True)).assert_holds()


def test_a_check_can_run_inside_the_caller_s_own_loop():
    async def sleep(self):
        await asyncio.sleep(1)

    async def caller():
        loop = asyncio.get_running_loop()
        result = check(alone(Script(sleep), terminates=True))
        return result.ok and asyncio.get_running_loop() is loop

    assert asyncio.run(caller())


# ---- exceptions ----------------------------------------------------------------------------------


async def in_main(self):
    await asyncio.sleep(1)
    await fail()


async def in_callback(self):
    asyncio.get_running_loop().call_later(1, {}.__getitem__, "lost")


async def in_forgotten_task(self):
    asyncio.create_task(fail())  # noqa: RUF006
    while True:
        await asyncio.sleep(1)


async def in_forgotten_task_with_a_cycle(self):
    async def time_out():
        async with asyncio.timeout(1):
            await asyncio.Event().wait()

    asyncio.create_task(time_out())  # noqa: RUF006
    while True:
        await asyncio.sleep(1)


async def retrieved_assertion(self):
    async def wrong():
        raise AssertionError

    await asyncio.gather(asyncio.Task(wrong()), return_exceptions=True)


async def cancelled_main(self):
    asyncio.current_task().cancel()
    await asyncio.sleep(1)


@pytest.mark.parametrize(
    ("script", "error"),
    [
        (in_main, KeyError),
        (in_callback, KeyError),
        (in_forgotten_task, KeyError),
        (in_forgotten_task_with_a_cycle, TimeoutError),
        (retrieved_assertion, AssertionError),
        (cancelled_main, asyncio.CancelledError),
    ],
)
def test_these_exceptions_are_violations(script, error):
    assert type(check(alone(Script(script))).failure.error) is error


async def kept_from_the_start(self):
    self.task = asyncio.create_task(fail())


async def kept_later(self):
    await asyncio.sleep(1)
    self.task = asyncio.Task(fail())
    await asyncio.sleep(1)


@pytest.mark.parametrize("find", [check, partial(search, strategy="random", examples=5)])
@pytest.mark.parametrize(("script", "length"), [(kept_from_the_start, 0), (kept_later, 2)])
@pytest.mark.usefixtures("only_random_runs")  # deviations add a step for each wait
def test_a_kept_task_s_exception_is_a_violation_once_nothing_can_happen(find, script, length):
    result = find(alone(Script(script), always=[lambda p: not p.log]), properties="<lambda>")
    found = result["no_exception"]
    assert (found.status, found.trace.length) == ("violated", length)
    assert "a task of p raised KeyError at test_program.py:" in found.reason


def kept():
    return alone(Script(kept_later))


def test_the_trace_of_a_kept_task_replays(tmp_path):
    path = tmp_path / "kept.jsonl"
    check(f"{__file__}:kept")["no_exception"].trace.save(path)
    assert replay(path, f"{__file__}:kept").property == "no_exception"


async def retrieved_later(self):
    task = asyncio.create_task(fail())
    await asyncio.sleep(1)
    with suppress(KeyError):
        await task


async def unretrieved_future(self):
    asyncio.get_running_loop().create_future().set_exception(KeyError())


@pytest.mark.parametrize("script", [retrieved_later, unretrieved_future])
def test_these_exceptions_are_not(script):
    check(alone(Script(script), terminates=True)).assert_holds()


# ---- crashes and discarded copies ----------------------------------------------------------------


class Durable(Script):
    durable = ("log",)


def test_a_crash_keeps_durable_attributes_and_runs_no_finally_block():
    async def live(self):
        log = self.log
        log.append("began")
        try:
            await asyncio.Event().wait()
        finally:
            log.append("finally")

    logs = [["began", "began"], ["began", "finally"], ["began", "finally", "began"]]
    assert possible_logs(Durable(live), crashes=1, among=logs) == logs[:1]


def test_discarded_copies_are_freed_and_nobody_notices(tmp_path, capsys, recwarn):
    file = tmp_path / "precious"
    file.touch()
    path = str(file)

    async def wait(self):
        self.unawaited = fail()
        try:
            await asyncio.Event().wait()
        finally:
            print("collected")
            os.remove(path)

    COPIES.collect()
    check(alone(Script(wait), terminates=True)).assert_holds()
    before = len(COPIES.held)
    gc.collect()

    async def collect():
        COPIES.collect()

    asyncio.run(collect())
    assert len(COPIES.held) < before
    assert file.exists()
    assert (*capsys.readouterr(), [*recwarn]) == ("", "", [])
