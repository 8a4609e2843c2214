"""A program's set gets a warning only if a step may have shown one of its several orders."""

import pytest

from roamcheck import check
from support.one_program import OneProgram
from support.sampling import search
from support.tables import sample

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


def warnings_of(body, folder, expected="True", run=check, **options):
    return run(OneProgram(body, expected, MODULE).write(folder), **options).warnings


def test_sets_of_one_member_have_one_order(tmp_path):
    assert not warnings_of("\n".join(f"s = set('a')\n{use}" for use in USES), tmp_path)


@pytest.mark.parametrize("use", USES)
def test_a_second_member_counts_even_if_no_state_has_it(use, tmp_path):
    body = f"s = set()\ns.add('a'), s.add('b')\n{use}\ndel s"
    (warning,) = warnings_of(body, tmp_path)
    assert warning.endswith("iterate over sorted(...) instead")


def test_only_the_line_that_met_several_members_is_named(tmp_path):
    body = "one, two = {1}, {1, 2}\nself.result = next(iter(one))\nself.result = next(iter(two))"
    program = OneProgram(body)
    (warning,) = program.check(tmp_path).warnings
    assert f"iterated at {program.location('iter(two)')}, where" in warning


@pytest.mark.parametrize(
    ("run", "options"), [(search, {"examples": 5}), (check, {"deviations": 1})]
)
@pytest.mark.parametrize("members", ["a", "ab"])
def test_live_runs_are_watched_too(run, options, members, tmp_path):
    body = f"await asyncio.sleep(1)\nself.result = [x for x in set({members!r})]"
    warnings = warnings_of(body, tmp_path, run=run, **options)
    assert sum("a set may be iterated" in each for each in warnings) == len(members) - 1


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        ("self.result = [x for x in Members('ab')]", "True"),
        ("self.result = [0, *set('ab')]", "True"),
        ("self.result = [*dict.fromkeys(set('ab'))]", "True"),
        ("self.result = [*itertools.chain(set('ab'))]", "True"),
        ("lists = map(list, [set('ab')])\nself.result = next(lists)", "True"),
        ("self.result = first(set('a'))", "first(set('ab')) != []"),
    ],
)
def test_iterations_that_the_watch_may_miss_keep_their_warning(body, expected, tmp_path):
    (warning,) = warnings_of(f"import itertools\n{body}", tmp_path, expected)
    assert warning.startswith("a set may be iterated")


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
    ],
)
def test_uses_that_show_no_order(body, tmp_path):
    assert not warnings_of(body, tmp_path)


@pytest.mark.parametrize(
    "body",
    sample(
        [
            TASKS.format("tidy(ended, n)") + "for task in tasks: task.cancel()",
            TASKS.format("tidy(ended, n)") + "for t in list(tasks): t.cancel()",
            TASKS.format("asyncio.sleep(2, n)") + "self.result = await asyncio.gather(*tasks)",
            "await asyncio.gather(*{asyncio.sleep(0) for _ in 'ab'})",
            "await asyncio.wait({asyncio.create_task(asyncio.sleep(1, x)) for x in set('ab')})",
            "s = set('ab')\nlog.info(s.pop())",
        ],
        rows=4,
    ),
)
def test_similar_uses_that_do_show_it(body, tmp_path):
    (warning,) = warnings_of(body, tmp_path)
    assert warning.startswith("a set may be iterated")


@pytest.mark.parametrize(
    ("members", "advice", "cures"),
    [
        ("asyncio.Queue(), asyncio.Queue()", "a list", ["[{}]", "dict.fromkeys([{}])"]),
        ("1, 'a'", "a list", ["[{}]"]),
        ("(1, 'a'), (2, 'b')", "sorted(...)", ["sorted({{{}}})"]),
    ],
)
def test_the_advice_fits_the_members_and_works(members, advice, cures, tmp_path):
    loop = "for x in {}: self.result = type(x).__name__"
    (warning,) = warnings_of(loop.format(f"{{{members}}}"), tmp_path)
    assert advice in warning
    assert ("sorted" in warning) == ("sorted" in advice)
    for cure in cures:
        result = OneProgram(loop.format(cure.format(members))).check(tmp_path)
        assert result.ok
        assert not result.warnings
