"""Programs are often endless, and are searched slowly. So they get a diagnosis within seconds."""

from __future__ import annotations

import logging
from collections.abc import Callable
from math import inf
from time import monotonic

from roamcheck.checker.core.networks.builder import NetworkBuilder
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.system.system import ModelBuilder
from roamcheck.checker.core.verdicts.diagnosis import Diagnosis
from roamcheck.checker.core.verdicts.verdict import Progress

Observer = Callable[[Progress], None]
LOG = logging.getLogger("roamcheck")
SECONDS_BEFORE_NOTE = 2
MAX_CPU_SECONDS = 4  # to find something that grows


def with_quick_note(
    builder: ModelBuilder, in_words: Callable[..., str], usual: Observer, observe: Observer | None
) -> Observer:
    """Return a progress callback that logs a note once, unless the search may be merely large.

    It goes on to `usual` until it has logged one, and from then on to `observe`.
    """
    due = monotonic() + SECONDS_BEFORE_NOTE
    following: Observer | None = usual

    def callback(progress: Progress) -> None:
        nonlocal due, following
        if monotonic() > due:
            from .explain import quick_cycle

            due = inf
            assert isinstance(builder, NetworkBuilder)
            assert isinstance(builder.system, NetworkSystem)
            assert builder.class_nodes is not None
            if cycle := quick_cycle(builder.system, MAX_CPU_SECONDS, counts_queues=True):
                note = in_words(Diagnosis(cycle), *builder.class_nodes.idle_settings())
                LOG.warning("note: still searching: %s", note)
                following = observe
        if following is not None:
            following(progress)

    return callback
