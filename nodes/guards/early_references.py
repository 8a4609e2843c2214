"""On Windows, find the references through which a model could do I/O without being stopped.

During a check, the barrier (`barrier.py`) intercepts calls that change the outside world. Only
roamcheck's C extension can intercept a C function itself. Without the extension, the barrier
rebinds the function's name. That misses a reference taken at import: `csv.writer`, say, keeps its
file's `write`.

Windows never has the extension, so such a model is refused there. Elsewhere, a missing extension
means a broken installation.
"""

from __future__ import annotations

import gc
from collections.abc import Iterator
from mmap import mmap
from types import BuiltinFunctionType, ModuleType
from typing import Any

from roamcheck.nodes.support.inspection import is_a

from .model_values import reachable_values
from .outside import FUNCTIONS, Harm, Rule


def unguarded_calls(model: object) -> Iterator[tuple[Rule, tuple[Any, ...]]]:
    """Yield (rule, known arguments) for each harmful call that the model could make unnoticed."""
    try:
        values = [value for value, _ in reachable_values(model)]
    except LookupError:  # a module that is yet to be imported may lead to any object
        values = [each for each in gc.get_objects() if not is_module_function(each)]
    for value in values:
        if is_a(value, mmap) and not value.closed and not memoryview(value).readonly:
            yield FUNCTIONS["mmap.mmap.__setitem__"], (value,)
        elif is_a(value, BuiltinFunctionType):
            owner: Any = value.__self__
            if is_module_function(value):
                homes = [owner.__name__]
            else:
                homes = [f"{kind.__module__}.{kind.__name__}" for kind in type(owner).__mro__]
            for home in homes:
                rule = FUNCTIONS.get(f"{home}.{value.__name__}")
                # A new thread raises an audit event, and `struct` does harm only to a memory map.
                if rule and rule.harm is not Harm.THREAD and not home.startswith("_struct"):
                    yield rule, (owner,)


def is_module_function(value: Any) -> bool:
    return is_a(value, BuiltinFunctionType) and is_a(value.__self__, ModuleType)
