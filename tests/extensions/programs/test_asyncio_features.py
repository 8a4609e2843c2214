"""Eager tasks, task factories and asyncio's ways to shut down act as on a real event loop."""

import asyncio
import runpy
import textwrap

import pytest

from support.one_program import OneProgram

MODULE = """
from asyncio import Task

async def work(log, name, seconds=None):
    log.append(f"{name} begins")
    if seconds is not None:
        await asyncio.sleep(seconds)
    log.append(f"{name} ends")

async def fail(kind):
    raise kind

class OwnTask(Task):
    pass
"""
START = "log = self.result = []\nloop = asyncio.get_running_loop()\n"
EAGER = "loop.set_task_factory(asyncio.eager_task_factory)\n"
SERVER = """
async def serve(reader, writer):
    log.append(await reader.read())
server = await asyncio.start_server(serve, "127.0.0.1", 0)
ends = [await asyncio.open_connection(*server.sockets[0].getsockname()) for _ in "ab"]
await asyncio.sleep(0.05)
server.close()
server.{}()
await server.wait_closed()
for reader, writer in ends:
    log.append(await reader.read())
    writer.close()
"""
BODIES = {
    "eager factory": EAGER + "await asyncio.gather(work(log, 1, 0), work(log, 2))",
    "eager start declined": f"""{EAGER}
task = asyncio.create_task(work(log, 1), eager_start=False)
log.append(task.get_name().startswith("Task-"))
await task
""",
    "set of eager tasks": f"""{EAGER}
await asyncio.wait({{asyncio.create_task(work(log, n, 0.01)) for n in range(3)}})
""",
    "eager task of asyncio's class": "await Task(work(log, 1, 0), loop=loop, eager_start=True)",
    "factory without options": """
        loop.set_task_factory(lambda loop, coroutine: Task(coroutine, loop=loop))
        await asyncio.create_task(work(log, 1, 0.01))
    """,
    "cancelled group": """
        async with asyncio.TaskGroup() as group:
            group.create_task(work(log, 1, 5), eager_start=True)
            group.cancel()
            await work(log, 2, 5)
    """,
    "queue shutdown": """
        jobs = asyncio.Queue()
        getters = asyncio.gather(jobs.get(), jobs.get(), return_exceptions=True)
        await asyncio.sleep(0.01)
        jobs.put_nowait(1)
        jobs.shutdown()
        log += map(repr, await getters)
    """,
    "async for over as_completed": """
        tasks = [asyncio.create_task(work(log, n, n / 50)) for n in (2, 1)]
        log += [tasks.index(task) async for task in asyncio.as_completed(tasks)]
    """,
    "close_clients": SERVER.format("close_clients"),
    "abort_clients": SERVER.format("abort_clients"),
}


def program(body, expected="True"):
    return OneProgram(START + textwrap.dedent(body), expected, MODULE)


@pytest.mark.parametrize("case", BODIES)
def test_the_result_is_that_of_a_real_loop(case, tmp_path):
    class Real:
        main = runpy.run_path(program(BODIES[case]).write(tmp_path))["Subject"].main

    real = Real()
    asyncio.run(real.main())
    assert real.result
    result = program(BODIES[case], f"subject.result == {real.result}").check(tmp_path)
    assert result.ok, result


@pytest.mark.parametrize("kind", ["asyncio.Task", "Task", "OwnTask"])
@pytest.mark.parametrize(
    "body",
    [
        "self.kept = {}(fail(KeyError), loop=loop, eager_start=True)",
        "{}(fail(AssertionError), loop=loop, eager_start=True).exception()",
    ],
)
def test_a_task_that_fails_in_its_constructor_is_a_violation(body, kind, tmp_path):
    assert program(body.format(kind)).check(tmp_path)["no_exception"].status == "violated"


@pytest.mark.parametrize(("seconds", "codes"), [(None, ["set-order"]), (1, [])])
def test_the_order_of_finished_tasks_in_as_completed_is_a_doubt(seconds, codes, tmp_path):
    body = f"async for _ in asyncio.as_completed([work(log, 1), work(log, 2, {seconds})]): pass"
    result = program(EAGER + body).check(tmp_path)
    assert [warning.code for warning in result.warnings] == codes
    assert result.ok == (not codes)
