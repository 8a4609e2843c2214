"""Old traces need the stand-ins of their time.

Up to release 0.5, TLS closed at once, the sets of `asyncio.wait` had one order, jobs shared the
loop's `threading.local` values, and programs shared the listeners on SQLAlchemy's classes. To
compile a statement of SQLAlchemy took a microsecond.

So the first step that meets one of these has the model rebuilt with a setting, which its traces
then store. A trace without that setting is replayed with the former stand-ins.
"""

from __future__ import annotations

from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.learned import SettingKey

from .precision import precision_of

STAND_INS: SettingKey = "", "stand-ins"  # of all nodes
FAITHFUL = 1
FORMER = 2


def is_faithful() -> bool:
    """Return whether a step is running in which the stand-ins behave as the real things do."""
    if CURRENT.value is None:  # a property, an import or a finalizer
        return False
    precision = precision_of(CURRENT.value)
    precision.need(STAND_INS, FAITHFUL)
    return precision.limit(STAND_INS) != FORMER
