"""Redirect the calls that shared libraries make to the C library, on 64-bit Linux.

`native_sockets.py` uses this to keep checked code off the real network.

A library calls a function such as `connect` through a *slot*: an entry of its global offset table,
in which the dynamic linker stores the function's address. Writing another address there redirects
all of that library's calls of the function.

A library may also be loaded in the middle of a call, as an ODBC driver is, and connect at once. For
that case the C library's own symbol table is changed, because the linker fills new slots from it.
"""

from __future__ import annotations

import ctypes
import mmap
import os
import struct
from bisect import bisect
from collections.abc import Collection, Iterable, Iterator, Sequence
from ctypes import CFUNCTYPE, POINTER, c_char_p, c_int, c_size_t, c_uint16, c_uint64, c_void_p
from functools import cache, lru_cache
from typing import Any, NamedTuple

# From <elf.h>.
PT_LOAD, PT_DYNAMIC, PT_GNU_RELRO = 1, 2, 0x6474E552
PF_X, PF_W = 1, 2
DT_PLTRELSZ, DT_STRTAB, DT_SYMTAB, DT_RELA, DT_RELASZ, DT_JMPREL = 2, 5, 6, 7, 8, 23
DT_NEEDED = 1
DT_STRSZ, DT_RELACOUNT = 10, 0x6FFFFFF9
SEGMENT = struct.Struct("IIQQQQQQ")
RELOCATION = struct.Struct("QQq")
SYMBOL = struct.Struct("IBBHQQ")
SYMBOL_VALUE_OFFSET = 8

LIBC = ctypes.PyDLL("libc.so.6")  # these calls are short, so they keep the GIL
LIBC.dlopen.restype = c_uint64
LIBC.dlsym.restype = c_uint64


class Header(ctypes.Structure):
    """The start of `struct dl_phdr_info`."""

    _fields_ = (
        *(("base", c_uint64), ("path", c_char_p), ("table", c_void_p), ("count", c_uint16)),
        *(("loads", c_uint64), ("unloads", c_uint64)),  # of the whole process, so far
    )


VISITOR = CFUNCTYPE(c_int, POINTER(Header), c_size_t, c_void_p)


class Segment(NamedTuple):
    kind: int
    flags: int
    start: int
    size: int


class SharedObject(NamedTuple):
    path: str  # empty for the interpreter itself
    base: int
    segments: tuple[Segment, ...]

    def has(self, address: int) -> bool:
        return any(0 <= address - each.start < each.size for each in self.segments)

    def absolute(self, address: int) -> int:
        """Return a table's absolute address.

        The linker has made the address absolute already, unless it lies in a read-only segment.
        """
        return address if address >= self.base else address + self.base

    def write(self, address: int, value: int) -> None:
        """Store a pointer, even in a page that the linker has made read-only."""
        pointer = c_uint64.from_address(address)
        if pointer.value == value:
            return
        page = address - address % mmap.PAGESIZE
        protection = self.protection(address, page)
        protect(page, protection | mmap.PROT_WRITE)
        pointer.value = value
        protect(page, protection)

    def protection(self, address: int, page: int) -> int:
        protection = mmap.PROT_READ
        for kind, flags, start, size in self.segments:
            if (
                kind == PT_GNU_RELRO
                and start - mmap.PAGESIZE < page <= start + size - mmap.PAGESIZE
            ):
                return mmap.PROT_READ
            if kind == PT_LOAD and start <= address < start + size:
                protection |= mmap.PROT_WRITE if flags & PF_W else 0
                protection |= mmap.PROT_EXEC if flags & PF_X else 0
        return protection


def protect(page: int, protection: int) -> None:
    if LIBC.mprotect(c_void_p(page), c_size_t(mmap.PAGESIZE), protection):
        raise OSError("the system does not let a library's tables be changed")


def shared_object(path: bytes, base: int, table: bytes) -> SharedObject:
    segments = tuple(
        Segment(kind, flags, base + start, size)
        for kind, flags, _, start, _, _, size, _ in SEGMENT.iter_unpack(table)
    )
    return SharedObject(os.fsdecode(path), base, segments)


def shared_objects() -> Sequence[SharedObject]:
    """Return every shared object that the process has loaded."""
    counts = []

    def note(pointer: Any, _size: int, _data: object) -> int:
        counts.append((pointer.contents.loads, pointer.contents.unloads))
        return 1  # stops the iteration

    LIBC.dl_iterate_phdr(VISITOR(note), None)
    return shared_objects_after(*counts)


@lru_cache(maxsize=1)  # a hunt asks several times in each run, and a process may have hundreds
def shared_objects_after(_counts: tuple[int, int]) -> Sequence[SharedObject]:
    found = []

    def note(pointer: Any, _size: int, _data: object) -> int:
        header = pointer.contents
        table = ctypes.string_at(header.table, header.count * SEGMENT.size)
        found.append(shared_object(header.path, header.base, table))
        return 0

    LIBC.dl_iterate_phdr(VISITOR(note), None)
    return found


@cache
def slots(shared: SharedObject, names: Collection[str]) -> list[tuple[str, int]]:
    """Return the name and the address of each slot through which one of `names` is called."""
    tags = dict(dynamic_entries(shared))

    def table(tag: int) -> int:
        return shared.absolute(tags[tag])

    relocations = b""
    if DT_JMPREL in tags:
        relocations += ctypes.string_at(table(DT_JMPREL), tags[DT_PLTRELSZ])
    if DT_RELA in tags:
        # Skip the relocations that name no symbol. They are the majority, and come first.
        unnamed = tags.get(DT_RELACOUNT, 0) * RELOCATION.size
        relocations += ctypes.string_at(table(DT_RELA) + unnamed, tags[DT_RELASZ] - unnamed)
    found = []
    if relocations:  # the library's slots are written later, so keep it loaded
        handle_of(shared.path)
    rows = [*RELOCATION.iter_unpack(relocations)]
    imported = {}
    for index in {info >> 32 for _, info, _ in rows}:
        entry = ctypes.string_at(table(DT_SYMTAB) + index * SYMBOL.size, SYMBOL.size)
        offset, _, _, section, _, _ = SYMBOL.unpack(entry)
        if section == 0:  # another library defines the symbol
            imported[index] = ctypes.string_at(table(DT_STRTAB) + offset).decode(errors="replace")
    for offset, info, addend in rows:
        if (name := imported.get(info >> 32, "")) in names and not addend:
            found.append((name, shared.base + offset))
    return found


def handle_of(name: str | bytes) -> int:
    """Return the linker's handle of a loaded library, which then stays loaded."""
    return int(LIBC.dlopen(os.fsencode(name), os.RTLD_LAZY | os.RTLD_NOLOAD))


@cache
def place_of(shared: SharedObject) -> tuple[int, int, int]:
    """Return a library's handle, and the addresses at which it starts and ends."""
    loaded = [each for each in shared.segments if each.kind == PT_LOAD]
    end = max(each.start + each.size for each in loaded)
    return handle_of(shared.path), min(each.start for each in loaded), end


def linked_to(addresses: set[int], candidates: Iterable[SharedObject]) -> set[str]:
    """Return the paths of the candidates that `addresses` refer to, and of their dependencies.

    Each address is a pointer into a library, or the linker's handle of a library.
    """
    unseen = {place_of(shared)[0]: shared for shared in candidates}
    ordered = sorted(addresses)
    found = []
    for handle, shared in [*unseen.items()]:
        _, start, end = place_of(shared)
        if handle in addresses or bisect(ordered, start) < bisect(ordered, end):
            found.append(unseen.pop(handle))
    for shared in found:  # the list grows during the loop
        entries = [*dynamic_entries(shared)]
        texts = shared.absolute(dict(entries)[DT_STRTAB])
        needed = {
            handle_of(ctypes.string_at(texts + at)) for tag, at in entries if tag == DT_NEEDED
        }
        found += [unseen.pop(handle) for handle in needed if handle in unseen]
    return {shared.path for shared in found}


def read_pointer(address: int) -> int:
    return c_uint64.from_address(address).value


def dynamic_entries(shared: SharedObject) -> Iterator[tuple[int, int]]:
    for segment in shared.segments:
        if segment.kind == PT_DYNAMIC:
            for tag, value in struct.iter_unpack(
                "qQ", ctypes.string_at(segment.start, segment.size)
            ):
                if not tag:
                    return
                yield tag, value


def address_of(function: Any) -> int:
    return ctypes.cast(function, c_void_p).value or 0


@cache
def exports(shared: SharedObject, names: Collection[str]) -> list[tuple[str, int]]:
    """Return each of `names` that `shared` defines, with the address of the symbol's value.

    That value is the function's offset from the library's base.
    """
    tags = dict(dynamic_entries(shared))
    symbols, texts = tags[DT_SYMTAB], tags[DT_STRTAB]  # the strings follow the symbols directly
    rows = SYMBOL.iter_unpack(
        ctypes.string_at(symbols, (texts - symbols) // SYMBOL.size * SYMBOL.size)
    )
    found = []
    for index, (offset, _, _, section, _, _) in enumerate(rows):
        if offset >= tags[DT_STRSZ]:
            break
        if section and (name := ctypes.string_at(texts + offset).decode(errors="replace")) in names:
            found.append((name, symbols + index * SYMBOL.size + SYMBOL_VALUE_OFFSET))
    return found
