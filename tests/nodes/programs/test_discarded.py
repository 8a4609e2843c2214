"""Abandoned copies of a program are freed unobserved."""

import pytest

from roamcheck.nodes.programs.discarded import unobserved


def test_an_interrupt_during_a_finalizer_is_not_lost():
    class Interrupted:
        def __del__(self):
            raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt), unobserved():
        Interrupted()
