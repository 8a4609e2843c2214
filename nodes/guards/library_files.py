"""List the NumPy and pyarrow calls that use files, so that a check can stop them from writing.

Both libraries call the operating system from C, which Python's audit events miss. So the barrier
(`barrier.py`) intercepts the last function that they call by name before that. Each `Rule` says
when such a call is harmful. pandas writes through these two libraries, or through `open`.
"""

from __future__ import annotations

import ast
import gc
import linecache
import os
import sys
from functools import lru_cache
from itertools import dropwhile, takewhile
from traceback import walk_stack
from types import CoroutineType, FrameType, GeneratorType
from typing import Any

from roamcheck.nodes.analysis.origins import Origin, module_origin, origin_of, top_level

from .external import lookup
from .outside import Harm, Rule, rules, writes_outside

NUMPY_CORES = ("numpy._core._multiarray_umath:", "numpy.core._multiarray_umath:")  # 2.x and 1.x
TO_FILE = [f"{core}ndarray.tofile" for core in NUMPY_CORES]
FROM_FILE = [f"{core}fromfile" for core in NUMPY_CORES]
ARRAY_CHANGES = """__setitem__ __iadd__ __isub__ __imul__ __itruediv__ __ifloordiv__ __imod__
    __ipow__ __iand__ __ior__ __ixor__ __ilshift__ __irshift__ fill partition put setfield sort"""
OPEN_PATH = "pyarrow.lib:encode_file_path"  # `OSFile` and each memory map pass their path to it
FILE_SYSTEM = "pyarrow._fs:FileSystem."
LOOK_UPS = [FILE_SYSTEM + n for n in ("get_file_info", "open_input_file", "open_input_stream")]
FILE_SYSTEM_CHANGES = """open_output_stream open_append_stream create_dir delete_dir
    delete_dir_contents delete_file move copy_file"""
# The name prefixes of pyarrow's functions and classes that only read.
READERS = (
    *("read", "open_csv", "open_json", "input_stream", "CompressedInputStream", "ParquetFile."),
    *("ORCFile.", "RecordBatchFileReader.", "RecordBatchStreamReader.", "_read"),
)


def calling_frames() -> list[FrameType]:
    """Return the frames between the barrier and the rest of the checker, innermost first."""

    def is_ours(frame: FrameType) -> bool:
        return origin_of(frame.f_globals) is Origin.CHECKER

    frames = (frame for frame, _ in walk_stack(sys._getframe()))
    return [*takewhile(lambda frame: not is_ours(frame), dropwhile(is_ours, frames))]


@lru_cache(8)
def calls_by_end(source: str) -> dict[tuple[int | None, int | None], ast.Call]:
    calls = (node for node in ast.walk(ast.parse(source)) if isinstance(node, ast.Call))
    return {(call.end_lineno, call.end_col_offset): call for call in calls}


def may_write(*_: object) -> bool:
    """Return whether the running pyarrow call may open its file for writing.

    The intercepted function gets the path but not the mode, so the calling line is inspected. If
    its source cannot be read, this raises, and the call is treated as a write.
    """
    frame = calling_frames()[0]
    code = frame.f_code
    if top_level(frame.f_globals["__name__"]) == "pyarrow":
        return not code.co_qualname.startswith(READERS)
    line, column = [*code.co_positions()][frame.f_lasti // 2][1::2]  # where the call ends
    call = calls_by_end("".join(linecache.getlines(code.co_filename)))[line, column]
    scope = frame.f_globals | dict(frame.f_locals)
    function: Any = lookup(call.func, scope)
    if function.__name__ not in ("OSFile", "memory_map"):
        return not function.__name__.startswith(READERS)
    if any(isinstance(argument, ast.Starred) for argument in call.args):
        return True
    modes = [*call.args[1:2], *(k.value for k in call.keywords if k.arg in ("mode", None))]
    values = (m.value if isinstance(m, ast.Constant) else lookup(m, scope) for m in modes)
    return any(value not in ("r", "rb") for value in values)


def is_shared(writer: object, *_: object) -> bool:
    """Return whether `writer` is reachable from the user's globals or the handler's closure.

    Such a writer may date from import time, and so may write to a real file. A writer that the
    handler creates is safe, since other rules stop it from opening a real file.
    """
    frames = [frame for frame in calling_frames() if origin_of(frame.f_globals).is_checked]
    handler = frames[-1]
    pending = [handler.f_locals.get(name) for name in handler.f_code.co_freevars]
    pending += [frame.f_globals.get(name) for frame in frames for name in frame.f_code.co_names]
    seen: set[int] = set()
    while pending:
        value = pending.pop()
        if value is writer:
            return True
        if id(value) not in seen and is_shared_data(value):
            seen.add(id(value))
            pending += gc.get_referents(value)
    return False


def is_shared_data(value: Any) -> bool:
    """Return whether `is_shared` should follow the references of `value`.

    It skips local variables, the checker's objects, and the modules of libraries.
    """
    kind = type(value)
    if kind is dict and "__spec__" in value:
        return origin_of(value) is Origin.USER
    if issubclass(kind, type):
        return module_origin(value.__module__) is Origin.USER
    is_running = kind in (FrameType, CoroutineType, GeneratorType)
    return not is_running and module_origin(kind.__module__) is not Origin.CHECKER


def is_real_stream(stream: Any, *_: object) -> bool:
    """Return whether a pyarrow stream may write to a real file.

    A `PythonFile` does not count, since the file that it wraps has its own rule.
    """
    arrow = sys.modules["pyarrow.lib"]
    if isinstance(stream, arrow.OSFile | arrow.MemoryMappedFile):
        return not stream.closed and stream.writable()
    wrappers = (arrow.NativeFile, arrow.BufferedOutputStream, arrow.CompressedOutputStream)
    return type(stream) in wrappers and stream.writable() and is_shared(stream)


def is_real_system(system: Any, *_: object) -> bool:
    """Return whether a pyarrow file system is real and native. Other rules cover Python ones."""
    if system.type_name == "subtree":
        return is_real_system(system.base_fs)
    return not system.type_name.startswith(("mock", "py::"))


def is_given_a_path(_writer: object, where: object, *_: object) -> bool:
    return isinstance(where, str | os.PathLike)


def is_mapped_for_writing(array: Any, *_: object) -> bool:
    """Return whether a `memmap` writes to its file. A copy has the same class, but no mode."""
    return array.mode in ("r+", "w+")


def arrow_rules(owner: str, names: str, **test: Any) -> dict[str, Rule]:
    public = f"pyarrow.{owner.partition(':')[2]}"
    return rules(Harm.FILE, names, owner, public, **test)


LIBRARY_FUNCTIONS = {
    # This rule covers `tofile` on an open file. Given a path, it calls `open`, which has its own
    # rule.
    **dict.fromkeys(
        TO_FILE, Rule("ndarray.tofile", Harm.FILE, lambda _, f, *__: writes_outside(f))
    ),
    **rules(Harm.FILE, ARRAY_CHANGES, "numpy.memmap.", applies=is_mapped_for_writing),
    OPEN_PATH: Rule("pyarrow.OSFile", Harm.FILE, may_write),
    # Each pyarrow reader and writer first passes its file to this function, even if it is a stream.
    "pyarrow.lib:_stringify_path": Rule(
        "pyarrow.NativeFile.write", Harm.FILE, lambda file: is_real_stream(file) and may_write()
    ),
    **arrow_rules("pyarrow.lib:NativeFile.", "write upload", applies=is_real_stream),
    **arrow_rules("pyarrow.lib:MemoryMappedFile.", "resize"),
    **arrow_rules(FILE_SYSTEM, FILE_SYSTEM_CHANGES, applies=is_real_system),
    **arrow_rules("pyarrow._parquet:FileMetaData.", "write_metadata_file", applies=is_given_a_path),
    **arrow_rules("pyarrow._orc:ORCWriter.", "open", applies=is_given_a_path),
    **arrow_rules("pyarrow._orc:ORCWriter.", "write close", applies=is_shared),
    **arrow_rules("pyarrow._parquet:ParquetWriter.", "write_table close", applies=is_shared),
    **rules(
        Harm.FILE,
        "write_batch write_table close",
        owner="pyarrow.lib:_CRecordBatchWriter.",
        public="pyarrow.RecordBatchWriter.",
        applies=is_shared,
    ),
    # These functions write from pyarrow's own threads, where no rule would see even a Python file.
    # Both module names are listed, since the public module may copy a function from the private one
    # before or after the barrier is installed.
    **{
        f"pyarrow.{prefix}{module}:{function}": Rule(f"pyarrow.{module}.{public}", Harm.FILE)
        for prefix in ("", "_")
        for module, function, public in (
            ("dataset", "_filesystemdataset_write", "write_dataset"),
            ("fs", "_copy_files", "copy_files"),
            ("fs", "_copy_files_selector", "copy_files"),
        )
    },
}
LIBRARY_READS = (*FROM_FILE, OPEN_PATH, *LOOK_UPS)
