"""Change a class that is written in C, which Python forbids."""

from __future__ import annotations

import gc
lazy import ctypes

IMMUTABLE_TYPE = 1 << 8  # in `type.__flags__`
FLAGS_OFFSET = 21 * tuple.__itemsize__  # `tp_flags` follows 21 pointers in a `PyTypeObject`


def force_attribute(owner: object, name: str, value: object) -> None:
    """Set an attribute, also in a class that is written in C."""
    if isinstance(owner, type):
        if name == "__init__":  # it is called through a slot, which only `setattr` updates
            flags = ctypes.c_ulong.from_address(id(owner) + FLAGS_OFFSET)
            immutable = owner.__flags__ & IMMUTABLE_TYPE
            flags.value ^= immutable
            setattr(owner, name, value)
            flags.value |= immutable
            return
        [namespace] = gc.get_referents(vars(owner))
        namespace[name] = value
        ctypes.pythonapi.PyType_Modified(ctypes.py_object(owner))
    else:
        setattr(owner, name, value)
