"""A program may keep objects in a set although their class, written in C, can have no subclass."""

import asyncio
import ctypes

import pytest

from roamcheck import Network, Program, check
from roamcheck.programs.runtime.hashes import BASE_TYPE, can_be_subclassed


class Specification(ctypes.Structure):
    """CPython's `PyType_Spec`."""

    _fields_ = (
        ("name", ctypes.c_char_p),
        ("basicsize", ctypes.c_int),
        ("itemsize", ctypes.c_int),
        ("flags", ctypes.c_uint),
        ("slots", ctypes.c_void_p),
    )


def class_in_c(name, flags):
    """Return a mutable class as Cython makes it for asyncpg's prepared statements."""
    make = ctypes.PYFUNCTYPE(ctypes.py_object, ctypes.c_void_p)(
        ("PyType_FromSpec", ctypes.pythonapi)
    )
    no_slots = (ctypes.c_void_p * 2)()
    return make(ctypes.byref(Specification(name, 32, 0, flags, ctypes.addressof(no_slots))))


KINDS = {
    "final": class_in_c(b"driver.Final", 0),
    "untracked": class_in_c(b"driver.Untracked", BASE_TYPE),
}


class Holder(Program):
    def __init__(self, kind):
        self.kind = kind

    async def main(self):
        statements = set()
        for _ in range(2):
            statements.add(KINDS[self.kind]())
            await asyncio.sleep(1)


@pytest.mark.parametrize("kind", KINDS)
def test_such_a_set_does_not_end_the_check(kind):
    assert not can_be_subclassed(KINDS[kind])
    assert check(Network({"app": Holder(kind)}, transport="tcp"), deviations=0).ok
