"""A program's step tries each order of a set that it reads, unless the order cannot matter."""

import pytest

from roamcheck import check
from support.one_program import OneProgram
from support.sampling import search

MODULE = """
log = logging.LoggerAdapter(logging.getLogger("subject"), {})

class Members(set):
    pass

def first(members):
    return [x for x in members][:1]

async def idle():
    while True:
        try:
            await asyncio.Event().wait()
        except ConnectionError:
            pass

async def tidy(ended, name):
    try:
        await asyncio.Event().wait()
    finally:
        ended.append(name)
"""
TASKS = (
    "ended = []\ntasks = {{asyncio.create_task({}) for n in range(2)}}\nawait asyncio.sleep(1)\n"
)
DISCONNECT = """
import asyncio
from roamcheck import Network, Program

class Server(Program):
    first = None
    async def serve(self, reader, writer):
        try:
            await reader.read()
        except ConnectionError:
            self.first = set("ab").pop()
    async def main(self):
        await (await asyncio.start_server(self.serve, "0.0.0.0", 80)).serve_forever()

class Client(Program):
    async def main(self):
        self.streams = await asyncio.open_connection("server", 80)
        await asyncio.Event().wait()

def says_a_first(server): return server.first != "b"
def network():
    nodes = {"server": Server(), "client": Client()}
    return Network(nodes, transport="tcp", disconnects=1, always=[says_a_first])
"""
USES = [
    "for x in s: self.result = x",
    "self.result = [x for x in s]",
    "self.result = list(s)",
    "self.result = sorted(s, key=len)",
    "self.result = next(iter(s))",
    "self.result = ','.join(s)",
    "self.result = max(s, key=len)",
    "self.result = s.pop()",
    "self.result = first(frozenset(s))",
    "for x in (\n    s\n): self.result = x",
]


def outcome(body, folder, expected="True", run=check, **options):
    return run(OneProgram(body, expected, MODULE).write(folder), **options)


def ends(body, folder):
    """Return in how many states the program may come to rest."""
    result = outcome(f"await asyncio.sleep(1)\n{body}", folder)
    assert not result.warnings
    return result.stats.quiescent


def test_sets_of_one_member_have_one_order(tmp_path):
    assert ends("\n".join(f"s = set('a')\n{use}" for use in USES), tmp_path) == 1


@pytest.mark.parametrize("use", USES)
def test_a_second_member_counts_even_if_no_state_has_it(use, tmp_path):
    assert ends(f"s = set()\ns.add('a'), s.add('b')\n{use}\ndel s", tmp_path) == 2


@pytest.mark.parametrize(
    ("run", "options"), [(search, {"examples": 30}), (check, {"deviations": 1})]
)
@pytest.mark.parametrize("first", "ab")
def test_live_runs_choose_too(run, options, first, tmp_path):
    body = "await asyncio.sleep(1)\nself.result = [x for x in set('ab')][0]"
    result = outcome(body, tmp_path, f"subject.result == {first!r}", run, **options)
    assert result["as_expected"].failed


@pytest.mark.parametrize(
    "body",
    [
        "self.result = [x for x in Members('ab')]",
        "self.result = [0, *set('ab')]",
        "self.result = [*dict.fromkeys(set('ab'))]",
        "self.result = [*itertools.chain(set('ab'))]",
        "lists = map(list, [set('ab')])\nself.result = next(lists)",
        "self.result = []\nfor x in set('ab'): await asyncio.sleep(1); self.result += x",
        "self.result = [*collections.Counter(set('ab'))]",
        "self.result = await asyncio.to_thread(list, set('ab'))",
        "self.result = urllib.parse.urlencode({'k': set('ab')}, doseq=True)",
        "self.result = json.dumps({'k': [set('ab')]}, default=list)",
    ],
)
def test_indirect_reads_are_explored(body, tmp_path):
    assert ends(f"import collections, itertools, json, urllib.parse\n{body}", tmp_path) == 2


def test_a_set_that_changes_while_its_loop_awaits_still_raises(tmp_path):
    body = "s = set('ab')\nfor x in s:\n    await asyncio.sleep(1)\n    s.add('c')"
    assert isinstance(outcome(body, tmp_path).failure.error, RuntimeError)


def test_a_link_handler_chooses_too(tmp_path):
    path = tmp_path / "chat.py"
    path.write_text(DISCONNECT)
    result = check(path)
    assert (result["says_a_first"].failed, [*result.warnings]) == (True, [])


@pytest.mark.parametrize(
    "body",
    [
        TASKS.format("asyncio.sleep(2)") + "await asyncio.wait(tasks, timeout=1)",
        TASKS.format("asyncio.sleep(2)") + "for each in asyncio.as_completed(tasks): await each",
        TASKS.format("asyncio.sleep(2)") + "await asyncio.gather(*tasks)",
        TASKS.format("idle()") + "for task in tasks: task.cancel()",
        TASKS.format("idle()") + "for t in list(tasks): t.cancel()",
        "s = set('ab')\nlog.info('%s', ', '.join(s), extra={'all': [x.upper for x in s]})",
        "for x in set('ab'): log.critical('left: %s', x)",
        "self.result = max(set('abcdefgh'), key=ord)",
        "self.result = [*{3, 2, 1}]",
    ],
)
def test_uses_that_show_no_order(body, tmp_path):
    assert ends(body, tmp_path) == 1


@pytest.mark.parametrize(
    "body",
    [
        TASKS.format("tidy(ended, n)") + "self.result = ended\nfor task in tasks: task.cancel()",
        TASKS.format("tidy(ended, n)") + "self.result = ended\nfor t in list(tasks): t.cancel()",
        TASKS.format("asyncio.sleep(2, n)") + "self.result = await asyncio.gather(*tasks)",
        "self.result = set('ab')\nlog.info(self.result.pop())",
    ],
)
def test_similar_uses_that_do_show_it(body, tmp_path):
    assert ends(body, tmp_path) == 2


@pytest.mark.parametrize(
    "body", ["x = len([*set('abcdef')])", "x = len([*set('abcd'), *set('efgh')])"]
)
def test_too_many_orders_are_a_doubt_that_names_the_line(body, tmp_path):
    program = OneProgram(f"await asyncio.sleep(1)\n{body}")
    (warning,) = program.check(tmp_path).warnings
    assert f"{program.location('x = len')}, and only some of its orders" in warning
