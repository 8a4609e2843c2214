"""Choose between the faithful and the former simulation of a feature, so that old traces replay.

The first step that uses a feature has the model rebuilt with that feature's setting, which traces
store. `checker/stored/network_settings.py` sets it to FORMER if a trace lacks it. List each new
setting there.
"""

from __future__ import annotations

from roamcheck.nodes.class_node import CURRENT
from roamcheck.nodes.learned import FORMER, SettingKey

from .precision import precision_of

STAND_INS: SettingKey = "", "stand-ins"  # of all nodes
SHORT_READS: SettingKey = "", "short reads"
CLEAN_DISCONNECTS: SettingKey = "", "clean disconnects"
LIBRARY_READS: SettingKey = "", "library reads"
FOLDER_ORDERS: SettingKey = "", "folder orders"
PRIVATE_LOOPBACK: SettingKey = "", "private loopback"
TASK_RACES: SettingKey = "", "task races"
FAITHFUL = 1


def is_faithful(feature: SettingKey = STAND_INS) -> bool:
    """Return whether the running step uses the present simulation; False outside any step.

    The first call also asks for a rebuild with the setting `feature`.
    """
    if CURRENT.value is None:  # a property, an import or a finalizer
        return False
    precision = precision_of(CURRENT.value)
    precision.need(feature, FAITHFUL)
    return precision.limit(feature) != FORMER
