"""Put the real clocks back while roamcheck works in a test that has mocked them.

Our modules keep the clocks that they find when they are imported, the guards recognize a clock by
its C function, and a time limit needs a clock that moves. So under freezegun or `mock.patch`, a
check would go wrong, and so would every later one.

This module imports nothing that keeps a clock, since it is loaded while the mocks are in place.
"""

from __future__ import annotations

import datetime
import gc
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from functools import partial
from types import BuiltinFunctionType, ModuleType
from typing import Any

from roamcheck import _TIME_AT_IMPORT, _bound_names

IMMUTABLE_TYPE = 1 << 8  # in `type.__flags__`
# A mock's owner keeps the function that it replaced, and that function refers to its module. So
# do the copies that a check makes, which is why the functions from roamcheck's import come last.
REAL = {
    each.__name__: each
    for each in (*gc.get_referrers(time), *_TIME_AT_IMPORT)
    if type(each) is BuiltinFunctionType and each.__self__ is time
}


def subclass(base: type, name: str) -> type:
    """Find a C class of `datetime`. freezegun replaces its name even in the C module."""
    kinds: list[type] = base.__subclasses__()
    in_c = (each for each in kinds if each.__flags__ & IMMUTABLE_TYPE)
    return next(each for each in in_c if repr(each) == f"<class 'datetime.{name}'>")


# In a tuple, since freezegun would replace a global that holds one of the classes.
DATES = subclass(object, "date"), subclass(subclass(object, "date"), "datetime")


def mocks() -> Iterator[tuple[dict[str, Any], str, Any]]:
    """Yield (namespace, name, real value) for each mocked clock and class of dates."""
    for name in REAL.keys() - {"sleep"}:  # it is no clock, and other threads may rely on its mock
        clock = getattr(time, name)
        is_stub = str(getattr(clock, "__module__", "")).startswith("roamcheck.")
        if type(clock) is not BuiltinFunctionType and not is_stub:
            yield vars(time), name, REAL[name]
    for kind in DATES:
        if getattr(datetime, kind.__name__) is not kind:
            yield vars(datetime), kind.__name__, kind


@contextmanager
def unmocked() -> Iterator[None]:
    """Replace the mocks of the functions of `time`, and of `datetime`, during the block.

    That includes aliases, as from `from time import monotonic`, which freezegun also replaces.
    """
    places = [*mocks()]
    real = {id(namespace[name]): value for namespace, name, value in places}
    real.pop(id(None), None)  # a clock may be disabled in this way
    for module_name, module in [*sys.modules.items()] if real else ():
        if issubclass(type(module), ModuleType):
            namespace = object.__getattribute__(module, "__dict__")  # does not load a lazy module
            places += [  # except in the module that defines the mock
                (namespace, name, real[id(value)])
                for name, value in [*namespace.items()]
                if id(value) in real and getattr(value, "__module__", "") != module_name
            ]
    earlier = [(namespace, name, namespace[name]) for namespace, name, _ in places]
    try:
        for namespace, name, value in places:
            namespace[name] = value
        yield
    finally:
        for namespace, name, value in earlier:
            namespace[name] = value
        hide_lazy_imports()


def hide_lazy_imports() -> None:
    """Take the pending lazy imports out of `dir` of each of our modules.

    freezegun reads every attribute of every module while its mocks are in place. That would load
    the rest of roamcheck, and libraries such as pyarrow, with the mocks for clocks.
    """
    for name, module in [*sys.modules.items()]:
        if name.startswith("roamcheck.") and type(module) is ModuleType:
            vars(module).setdefault("__dir__", partial(_bound_names, vars(module)))
