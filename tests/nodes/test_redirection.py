"""Changing a function object in place is safe for the rest of the process."""

import os
import sys
import threading
import time
from functools import partial

from roamcheck.nodes.support import redirection
from roamcheck.nodes.support.redirection import Redirections, native_change, unredirected
from support.one_program import OneProgram


def test_a_function_is_restored_when_the_outermost_context_ends():
    function = unredirected(len)
    redirections = Redirections([native_change(function, dict)])
    with redirections:
        with redirections:
            assert function(a=1) == {"a": 1}
        assert function(a=1) == {"a": 1}
    assert function("ab") == 2


def test_another_layout_is_noticed_before_anything_is_written(monkeypatch):
    monkeypatch.setattr(redirection, "OWNER", redirection.MODULE)
    monkeypatch.setattr(redirection, "native_change", None)
    assert not redirection.has_known_layout()


def test_another_thread_keeps_the_real_clock_randomness_and_files(tmp_path):
    path = tmp_path / "real"
    path.write_text("real")
    now, draw, size = time.time, os.urandom, partial(os.stat, path)
    start, done, seen = now(), threading.Event(), []

    def observe():
        while not done.is_set():
            seen.append((now() >= start, len(draw(3)), size().st_size))

    body = f"""
        for _ in range(20):
            with open({str(path)!r}, "a") as file: file.write("x")
            await asyncio.sleep(1)
    """
    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-5)
    thread = threading.Thread(target=observe)
    thread.start()
    try:
        assert OneProgram(body).check(tmp_path).ok
        assert thread.is_alive()
    finally:
        done.set()
        thread.join()
        sys.setswitchinterval(interval)
    assert set(seen) == {(True, 3, 4)}
