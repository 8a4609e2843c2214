"""Abandoned copies of a program are freed unobserved."""

import gc
import warnings
import weakref
from pathlib import Path

import pytest

from roamcheck import check
from roamcheck.programs.runtime.discarded import COPIES, unobserved
from support.one_program import OneProgram

EXAMPLES = Path(__file__).parents[3] / "examples"
CLEANS_UP = """
loop = asyncio.get_running_loop()
try:
    for _ in range(3):
        await asyncio.sleep(1)
finally:
    loop.create_task(asyncio.sleep(0))
"""
RAISES = """
await asyncio.sleep(1)
pending = asyncio.sleep(0)
raise KeyError
"""


@pytest.mark.parametrize("body", [CLEANS_UP, RAISES], ids=["cleans up", "raises"])
@pytest.mark.parametrize("is_full", [False, True])
def test_no_coroutine_of_a_copy_is_reported_as_never_awaited(body, is_full, tmp_path):
    with warnings.catch_warnings(record=True, action="always") as caught:
        OneProgram(body).check(tmp_path)
        COPIES.collect(is_full)
        gc.collect()
    assert [str(each.message) for each in caught if each.category is RuntimeWarning] == []


@pytest.mark.slow
def test_unclosed_streams_do_not_warn():
    pytest.importorskip("redis")
    COPIES.collect()  # what earlier tests have left must not count
    gc.collect()
    with warnings.catch_warnings(record=True, action="always") as caught:
        check(EXAMPLES / "programs" / "redis_reply.py", max_states=150)
        COPIES.collect()
    assert [str(each.message) for each in caught if "asyncio" in each.filename] == []


def test_an_interrupt_during_a_finalizer_is_not_lost():
    class Interrupted:
        def __del__(self):
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt), unobserved():
        Interrupted()


def test_an_old_copy_that_its_tasks_do_not_refer_to_waits_for_a_full_collection():
    class Copy:
        pass

    reference = weakref.ref(copy := Copy())
    COPIES.hold(copy)
    del copy
    gc.collect(1)  # it joins the oldest generation, as would its tasks
    COPIES.collect(is_full=False)
    assert reference() is not None
    COPIES.collect()
    assert reference() is None
