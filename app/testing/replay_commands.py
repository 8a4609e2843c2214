"""Build the shell command that replays the counterexample of a failed pytest test.

The command is normally `roamcheck replay`, which must be able to load the model by itself. If only
the test can build the model, the command instead reruns that test with the folder of the saved
trace. The test's assertion then replays the trace before it searches.
"""

from __future__ import annotations

import os
import shutil
import sys
import tempfile
from pathlib import Path

import pytest

from roamcheck.checker.core.networks.loading import split_target
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.system import System
from roamcheck.checker.support.windows import program_command

from .engines import suite_defaults
from .names import suite_flag

SPARE_FOLDER = pytest.StashKey[Path]()


def spare_folder(config: pytest.Config) -> Path:
    """Return the folder for the traces of failed tests if --roamcheck-traces is not given.

    Later test runs do not replay these traces by themselves.
    """
    if SPARE_FOLDER not in config.stash:
        try:
            folder = config.cache.mkdir("roamcheck")
        except AttributeError, OSError:  # the cache is turned off, or read-only
            folder = Path(tempfile.mkdtemp(prefix="roamcheck-traces-"))
        config.stash[SPARE_FOLDER] = folder
    return config.stash[SPARE_FOLDER]


def replay_command(item: pytest.Item, system: System, path: Path) -> str:
    """Return a one-line shell command that replays the trace at `path`.

    Its paths are absolute, since the test may have changed the working directory.
    """
    options = system.trace_files.replay_options()
    if is_patched(item) or not is_loadable(system):
        return program_command(pytest_words(item, path))
    folders = [*map(str, item.config.getini("pythonpath"))] if options else []
    for index in range(1, len(options), 2):
        if options[index - 1] == "--set":
            continue
        file, _ = split_target(options[index])
        if os.path.isfile(file):
            options[index] = os.path.abspath(file) + options[index].removeprefix(file)
        elif isinstance(system, NetworkSystem) and system.project is not None:  # a module's name
            folders += system.project.roots
    words = [*program("roamcheck"), "replay", str(path), *options, "--open"]
    if not folders:
        return program_command(words)
    folders += filter(None, [os.environ.get("PYTHONPATH")])
    return program_command(words, PYTHONPATH=os.pathsep.join(folders))


def is_loadable(system: System) -> bool:
    """Return whether `roamcheck replay` can load the model without the test.

    A file or module must define the model, and no parameter may be an object that a trace cannot
    store.
    """
    if isinstance(system, NetworkSystem):
        has_objects = any(text.startswith("<object ") for text in system.params.values())
        return system.file is not None and not has_objects
    variant = getattr(getattr(system, "config", None), "variant", None)
    return variant is None or variant.file is not None


def is_patched(item: pytest.Item) -> bool:
    """Return whether the test's `monkeypatch` changed anything but the working directory."""
    patches = getattr(item, "funcargs", {}).get("monkeypatch")
    return any(getattr(patches, name, None) for name in ("_setattr", "_setitem", "_savesyspath"))


def pytest_words(item: pytest.Item, path: Path) -> list[str]:
    config = item.config
    _, separator, name = item.nodeid.partition("::")
    # `-s` lets a breakpoint read from the terminal. The trace folder is joined to its flag by `=`,
    # or pytest would take it for a test path.
    words = [f"{item.path}{separator}{name}", "-s", f"--roamcheck-traces={path.parent}"]
    if config.inipath is None:  # keep the rootdir, since trace names depend on it
        words.append(f"--rootdir={config.rootpath}")
    for option, value in suite_defaults(config).items():
        words.append(suite_flag(option) if value is True else f"{suite_flag(option)}={value}")
    # Keep `python -m pytest` if it was used, since it makes the working directory importable.
    is_module = Path(sys.argv[0]).name == "__main__.py"
    return [*([sys.executable, "-m", "pytest"] if is_module else program("pytest")), *words]


def program(name: str) -> list[str]:
    """Return the command that starts the program `name` in this Python environment.

    It uses `python -m` if the environment's program is not first on the PATH.
    """
    found = shutil.which(name)
    is_own = found is not None and Path(found).parent == Path(sys.executable).parent
    return [name] if is_own else [sys.executable, "-m", name]
