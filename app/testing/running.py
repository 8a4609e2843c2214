"""Keep track of the pytest test that is running now.

The `roamcheck` fixture is shared by the whole session, so it looks up its current test here.
"""

from typing import NamedTuple, Protocol

import pytest


class Assertions(Protocol):
    is_used: bool


class RunningTest(NamedTuple):
    item: pytest.Item
    # The assertion objects that the test got from the fixture. The test fails if one stays unused.
    created: dict[object, Assertions]
    # The marked models that the test has used, by their index in `fixture.marked_checks`.
    used_checks: set[int]


RUNNING = pytest.StashKey[RunningTest | None]()
STARTED = pytest.StashKey[int]()  # the `time_ns` at which this run of pytest began
