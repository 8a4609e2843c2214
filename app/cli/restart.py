"""Restart the running `roamcheck` command with another hash seed, which sets the order of sets.

Python reads PYTHONHASHSEED only at start-up, so the process must be replaced. It is never replaced
if it belongs to a script, profiler or debugger that merely calls the command.
"""

import os
import sys
lazy import re
lazy from contextlib import suppress

from roamcheck.checker.support.hash_seed import VARIABLE, hash_seed, is_seed
lazy from roamcheck.checker.counterexamples.traces.stored.folder import read_header
lazy from roamcheck.checker.support.storage.files import FileError, read_text
lazy from roamcheck.checker.support.windows import run_instead

LAUNCHER = f"{__package__}.launcher"


def restart_for_trace(path: str) -> None:
    """Restart under the hash seed that a trace records."""
    with suppress(FileError):  # the command reports the error later, after checking its options
        restart_under(str(read_header(read_text(path)).get("hash_seed")))


def restart_under(seed: str) -> None:
    """Run the command again under this seed. Return if that is needless or impossible."""
    if not is_seed(seed) or seed == hash_seed() or not owns_process():
        return
    environment = dict(os.environ)
    options = sys.orig_argv[1 : -len(sys.argv)]  # the options of Python itself, such as -u
    # With -E or -I, as under pipx, Python would ignore PYTHONHASHSEED. Drop those options, and
    # remove the other PYTHON* variables instead.
    if sys.flags.ignore_environment:
        environment = {k: v for k, v in environment.items() if not k.startswith("PYTHON")}
        options = [heeding for each in options if (heeding := heeding_environment(each)) != "-"]
    environment[VARIABLE] = seed
    arguments = [*options, *sys.orig_argv[-len(sys.argv) :]]
    # Restart only if the arguments or the seed variable would change. Otherwise an option such as
    # -R, which overrides the seed, would cause endless restarts.
    if arguments != sys.orig_argv[1:] or os.environ.get(VARIABLE) != seed:
        try:  # `suppress` would load `contextlib` into a process that is about to be replaced
            if os.name == "nt":
                run_instead([sys.executable, *arguments], environment)
            os.execve(sys.executable, [sys.executable, *arguments], environment)
        except OSError:
            pass


def heeding_environment(option: str) -> str:
    """Return a Python option, changed so that it no longer ignores the environment.

    For example, "-uE" becomes "-u", and "-I" becomes "-sP".
    """
    # W and X take a value, which may follow without a space.
    return re.sub(r"^-[^WX-]*", lambda flags: flags[0].replace("E", "").replace("I", "sP"), option)


def owns_process() -> bool:
    """Return whether the process was started as `roamcheck` or `python -m roamcheck`."""
    modules = []  # the module of each stack frame, innermost first
    frame = sys._getframe()
    while frame.f_back:
        frame = frame.f_back
        modules.append(frame.f_globals.get("__name__"))
    while modules[-1] == "runpy":
        modules.pop()
    if modules[-2:] != [LAUNCHER, "__main__"]:
        return False
    script, *arguments = sys.orig_argv[-len(sys.argv) :]
    names = script.lower().removesuffix(".exe"), os.path.realpath(script)
    is_ours = any(name.endswith("roamcheck") for name in names)
    return is_ours and arguments == sys.argv[1:]
