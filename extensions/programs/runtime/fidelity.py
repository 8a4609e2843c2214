"""Choose between the present and the old simulation of some features, so that old traces replay.

Up to release 0.5, the *stand-ins* that simulate these features were less faithful:

* TLS closed at once.
* The sets that `asyncio.wait` returns had one order.
* Executor jobs shared the loop's `threading.local` values.
* Programs shared the listeners on SQLAlchemy's classes, and compiling a statement took 1 µs.

The first step that uses one of these features has the model rebuilt with the setting STAND_INS,
which traces store. A trace without that setting is replayed with the old stand-ins.
"""

from __future__ import annotations

from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.learned import SettingKey

from .precision import precision_of

STAND_INS: SettingKey = "", "stand-ins"  # of all nodes
FAITHFUL = 1
FORMER = 2


def is_faithful() -> bool:
    """Return whether the running step uses the present simulation; False outside any step.

    The first call also asks for a rebuild with the setting STAND_INS.
    """
    if CURRENT.value is None:  # a property, an import or a finalizer
        return False
    precision = precision_of(CURRENT.value)
    precision.need(STAND_INS, FAITHFUL)
    return precision.limit(STAND_INS) != FORMER
