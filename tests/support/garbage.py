"""A collection after which only a leak keeps an object of a finished check alive."""

import gc
import threading

from roamcheck.checker.core.loading.watchdog import WATCHDOG


def collect_garbage():
    """Wait for the watchdog's thread to end, and then collect.

    Its last sample may hold a frame of the model, and with it the variables of all callers. The
    thread drops that sample when it next wakes, which on a fast machine is after the test's assert.
    """
    assert not WATCHDOG.watches, "a check is still running, so the thread would not end"
    for thread in threading.enumerate():
        if thread.name == "roamcheck-watchdog":
            thread.join()
    gc.collect()
