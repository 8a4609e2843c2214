"""The end of a program, its exception handler, and tasks that only `all_tasks` can tell apart."""

import asyncio

import pytest

from roamcheck import ModelError, Network, Program, check
from support.one_program import OneProgram

LEAVES_WORK = """
self.result = []
async def work():
    try:
        await asyncio.sleep(1)
        self.result.append("finished")
    finally:
        await asyncio.sleep(1)
        self.result.append("cleaned")
async def numbers():
    try:
        yield 1
    finally:
        self.result.append("closed")
self.numbers = numbers()
await anext(self.numbers)
asyncio.create_task(work())
asyncio.get_running_loop().call_later(5, self.result.append, "timer")
"""
EXITS = "exits_with_main = True"


@pytest.mark.parametrize(
    ("members", "result", "warnings"),
    [
        (EXITS, ["cleaned", "closed"], 0),
        ("exits_with_main = False", ["finished", "cleaned", "timer"], 0),
        ("", ["finished", "cleaned", "timer"], 1),
    ],
)
def test_what_main_leaves_behind(members, result, warnings, tmp_path):
    checked = OneProgram(LEAVES_WORK, f"subject.result == {result}", "", members).check(tmp_path)
    assert checked.lenient.ok
    assert [each.code for each in checked.warnings] == ["early-exit"] * warnings


@pytest.mark.parametrize(
    ("ending", "is_ok"),
    [
        ("raise SystemExit", True),
        ("raise SystemExit(1)", False),
        ("async def quit(): raise SystemExit(0)\nawait asyncio.gather(quit())", True),
    ],
)
def test_an_exit_without_an_error_ends_the_process(ending, is_ok, tmp_path):
    body = f"{LEAVES_WORK}await asyncio.sleep(0)\n{ending}"
    checked = OneProgram(body, "subject.result == ['cleaned', 'closed']", "", EXITS).check(tmp_path)
    assert checked.ok is is_ok
    assert not checked.warnings


def test_a_server_may_leave_tasks_behind(tmp_path):
    body = f"await asyncio.start_server(print, port=1){LEAVES_WORK}"
    assert not OneProgram(body).check(tmp_path).warnings


def test_an_exit_waits_for_jobs(tmp_path):
    body = "asyncio.get_running_loop().run_in_executor(None, setattr, self, 'result', 1)"
    assert OneProgram(body, "subject.result == 1", members=EXITS).check(tmp_path).ok


def test_an_exception_during_the_exit_counts(tmp_path):
    body = LEAVES_WORK.replace('self.result.append("cleaned")', "1 / 0")
    assert not OneProgram(body, members=EXITS).check(tmp_path).ok


def test_stop_ends_the_process(tmp_path):
    body = "asyncio.get_running_loop().stop()\nawait asyncio.sleep(1)\nself.result = 1"
    checked = OneProgram(body, "subject.result is None").check(tmp_path, accept="early-exit")
    assert checked.ok
    assert len(checked.warnings) == 1


@pytest.mark.parametrize(
    ("body", "members"), [("pass", "exits_with_main = 1"), ("self.exits_with_main = True", "")]
)
def test_a_wrong_setting_is_refused(body, members, tmp_path):
    with pytest.raises(ModelError, match="exits_with_main"):
        OneProgram(body, members=members).check(tmp_path)


def test_the_exception_handler_is_called(tmp_path):
    body = """
    loop = asyncio.get_running_loop()
    loop.set_exception_handler(lambda _, context: setattr(self, "result", context["message"]))
    loop.call_exception_handler({"message": "stuck"})
    """
    assert OneProgram(body, "subject.result == 'stuck'").check(tmp_path).ok


def test_default_names_differ_even_after_a_task_has_ended(tmp_path):
    body = """
    self.result = set()
    for create in asyncio.create_task, asyncio.create_task, asyncio.Task:
        task = create(asyncio.sleep(1))
        self.result |= {task.get_name(), task.get_name()}
        await task
    """
    assert OneProgram(body, "len(subject.result) == 3").check(tmp_path).ok


class Reader(Program):
    overlaps = 0
    data = None

    async def main(self):
        await asyncio.start_server(self.serve, port=1)

    async def serve(self, reader, writer):
        self.data = await reader.read()


class Writer(Program):
    exits_with_main = True

    async def main(self):
        loop = asyncio.get_running_loop()
        transport, _ = await loop.create_connection(asyncio.Protocol, "reader", 1)
        transport.write(b"all")


def test_an_exit_closes_the_sockets():
    def ends(reader):
        return reader.data == b"all"

    nodes = {"reader": Reader(), "writer": Writer()}
    assert check(Network(nodes, transport="tcp", eventually_always=[ends])).ok


class Parks(Program):
    word = None

    async def main(self):
        await asyncio.sleep(1)
        asyncio.create_task(self.park(self.choose("ab")))  # noqa: RUF006
        await asyncio.sleep(1)
        for task in asyncio.all_tasks() - {asyncio.current_task()}:
            task.cancel()

    async def park(self, word):
        try:
            await asyncio.Event().wait()
        finally:
            self.word = word


def test_a_task_that_nothing_refers_to_is_part_of_the_state():
    def first(parks):
        return parks.word == "a"

    def second(parks):
        return parks.word == "b"

    assert check(Network({"parks": Parks()}, sometimes=[first, second])).ok
