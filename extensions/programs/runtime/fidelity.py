"""Choose between the present and the old simulation of some features, so that old traces replay.

Up to release 0.5, the *stand-ins* that simulate these features were less faithful:

* TLS closed at once.
* The sets that `asyncio.wait` returns had one order.
* Executor jobs shared the loop's `threading.local` values.
* Programs shared the listeners on SQLAlchemy's classes, and compiling a statement took 1 µs.

The first step that uses one of these features has the model rebuilt with the setting STAND_INS,
which traces store. A trace without that setting is replayed with the old stand-ins.

Up to release 0.15, no read was cut short, and no middle value of a draw was tried. Up to 0.16, a
draw had no further values, a disconnect was always a reset, a library's read was whole, folders
were sorted, loopback was open to all, and only overlapping jobs were watched for races. Each of
those has a setting, which works in the same way.
"""

from __future__ import annotations

from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.learned import COMPARED_DRAWS, MIDDLE_VALUES, SettingKey

from .precision import precision_of

STAND_INS: SettingKey = "", "stand-ins"  # of all nodes
SHORT_READS: SettingKey = "", "short reads"
CLEAN_DISCONNECTS: SettingKey = "", "clean disconnects"
LIBRARY_READS: SettingKey = "", "library reads"
FOLDER_ORDERS: SettingKey = "", "folder orders"
PRIVATE_LOOPBACK: SettingKey = "", "private loopback"
TASK_RACES: SettingKey = "", "task races"
FEATURES = (
    *(STAND_INS, SHORT_READS, MIDDLE_VALUES, COMPARED_DRAWS, CLEAN_DISCONNECTS),
    *(LIBRARY_READS, FOLDER_ORDERS, PRIVATE_LOOPBACK, TASK_RACES),
)
FAITHFUL = 1
FORMER = 2


def is_faithful(feature: SettingKey = STAND_INS) -> bool:
    """Return whether the running step uses the present simulation; False outside any step.

    The first call also asks for a rebuild with the setting `feature`.
    """
    if CURRENT.value is None:  # a property, an import or a finalizer
        return False
    precision = precision_of(CURRENT.value)
    precision.need(feature, FAITHFUL)
    return precision.limit(feature) != FORMER
