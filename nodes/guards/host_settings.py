"""Give the host process its settings back, which code under test may have changed."""

from __future__ import annotations

import _socket  # `socket` is slower to load
import locale
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from typing import Any

LOCALE = partial(locale.setlocale, locale.LC_ALL)  # without a value, it only reads
# The getter and the setter of each setting that alters how unrelated code behaves.
SETTINGS: tuple[tuple[Callable[[], Any], Callable[[Any], object]], ...] = (
    (_socket.getdefaulttimeout, _socket.setdefaulttimeout),
    (sys.getrecursionlimit, sys.setrecursionlimit),
    (sys.getswitchinterval, sys.setswitchinterval),
    (sys.get_int_max_str_digits, sys.set_int_max_str_digits),
    (LOCALE, LOCALE),
)


@contextmanager
def settings_restored() -> Iterator[None]:
    before = [read() for read, _ in SETTINGS]
    try:
        yield
    finally:
        for (read, write), value in zip(SETTINGS, before, strict=True):
            if read() != value:
                write(value)
