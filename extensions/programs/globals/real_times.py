"""Find globals such as `STARTED = time.time()`, which hold the real time, to warn the user.

A checked program has a virtual clock, but its imports run before that clock exists. So `now -
STARTED` compares virtual time with real time, and a cache filled during an import never expires.
Such a value can be recognized only by its magnitude.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator
from datetime import datetime
from time import monotonic, time  # stubs replace the attributes of the module

from roamcheck.nodes.analysis.origins import Origin, module_origin
from roamcheck.nodes.guards.watches import AttributeWatch, Watch, as_dict

DAY = 86_400  # how far a real time may be from now; allows for deadlines and time zones
EARLIEST = monotonic() - 60  # the model may have been imported before this module
WARNING = (
    "{0} holds the real time of its import, but a program has a clock of its own; set it in"
    ' main, or pass harmless=["{0}"] if no result depends on it'
)


def is_real_time(value: object) -> bool:
    """Guess whether a value has come from the machine's clock.

    A wall-clock time is recognized by being within a day of now. A reading of `monotonic` may be as
    small as any constant, so it must be recent and also have more than four decimals.
    """
    if type(value) is datetime:
        value = (value.replace(tzinfo=None) - datetime(1970, 1, 1)).total_seconds()
    if type(value) is not float and type(value) is not int:
        return False
    is_measured = round(value, 4) != value  # unlike a constant
    now = time()
    return now - DAY < value < now + DAY or (is_measured and EARLIEST < value < monotonic())


def real_times(watches: Iterable[Watch], used: Container[str]) -> Iterator[str]:
    """Yield paths such as "app.STARTED", for the user's globals that seem to hold a real time.

    Each watch has `recorded` the attributes or items of one object, as the import left them. An
    attribute counts only if its name is `used` by code that has run.
    """
    for watch in watches:
        if module_origin(watch.path.partition(".")[0]) is not Origin.USER:
            continue
        if isinstance(watch, AttributeWatch):
            values = (item for item in as_dict(watch.recorded).items() if item[0] in used)
            yield from (f"{watch.path}.{name}" for name, value in values if is_real_time(value))
        elif any(map(is_real_time, watch.recorded)):
            yield watch.path
