"""Note each branch of roamcheck that this process takes, in a file that its test shares.

coverage.py needs a trace function to tell tests apart, and that sends the guards down other paths.
This uses `sys.monitoring` of Python 3.14, and turns each event off until the next test. The file
is mapped into memory, so it also gets the branches of forks, subprocesses and killed processes.

`make measure` copies this module into its environment, where every process starts with it. Its
state is in a closure, since the guards watch the globals of modules.
"""

import marshal
import mmap
import os
import sys
from zlib import crc32

VARIABLE = "ROAMCHECK_BRANCHES"  # names that file; `starts` lies beside it


def name_of(code, path):
    """Name a function, so that its branches keep their numbers while other code is edited."""
    return f"{path} {code.co_qualname} {crc32(code.co_code)}"


def start(path):
    with open(os.path.join(os.path.dirname(path), "starts"), "rb") as file:
        starts = marshal.loads(file.read())
    with open(path, "r+b") as file:
        # The guards examine each write to a mapped file, but none through a view of it.
        taken = memoryview(mmap.mmap(file.fileno(), 0, trackfd=False))
    monitoring = sys.monitoring
    events = monitoring.events
    tool = monitoring.COVERAGE_ID
    address = id  # a program's step may replace the builtin
    known = {}  # by address: the number of the function's first branch, and its code

    def enter(code, _offset):
        _, is_ours, file = code.co_filename.rpartition("/roamcheck/")
        is_new = is_ours and address(code) not in known
        if is_new and (first := starts.get(name_of(code, file))) is not None:
            known[address(code)] = first, code
            monitoring.set_local_events(tool, code, events.BRANCH_LEFT | events.BRANCH_RIGHT)
        return go_left(code, 0, 0) if address(code) in known else monitoring.DISABLE

    def go_left(code, offset, _target):
        taken[known[address(code)][0] + offset // 2] = 1
        return monitoring.DISABLE

    def go_right(code, offset, target):
        return go_left(code, offset + 2, target)

    monitoring.use_tool_id(tool, "branches")
    monitoring.register_callback(tool, events.PY_START, enter)
    monitoring.register_callback(tool, events.BRANCH_LEFT, go_left)
    monitoring.register_callback(tool, events.BRANCH_RIGHT, go_right)
    monitoring.set_events(tool, events.PY_START)


def start_if_asked():
    """In a virtual environment, `site` reads each .pth file twice."""
    if VARIABLE in os.environ and sys.monitoring.get_tool(sys.monitoring.COVERAGE_ID) is None:
        start(os.environ[VARIABLE])
