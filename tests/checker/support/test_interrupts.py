"""A deferred interrupt is never lost."""

import signal

import pytest

from roamcheck.checker.support.interrupts import defer_interrupts


def test_an_interrupt_outlives_an_error_in_its_block():
    def fail():
        with defer_interrupts():
            signal.raise_signal(signal.SIGINT)
            raise ValueError

    previous = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with pytest.raises(KeyboardInterrupt):
            fail()
    finally:
        signal.signal(signal.SIGINT, previous)
