"""The one extension module: the hot loops of all packages, compiled by Cython at installation.

roamcheck also works without it. Ask `is_built` before importing `extension`.
"""

import os
import sys
from importlib import import_module

from .sources import source_digest

EXTENSION = f"{__name__}.extension"
# pip would otherwise keep the installation, or reuse the wheel that it built for it.
REINSTALL = "reinstall with pip install --force-reinstall --no-cache-dir"
REPAIRS = {
    "linux": "install Python's headers and a C compiler (on Debian: apt install python3-dev gcc)",
    "darwin": "install a C compiler (xcode-select --install)",
}


def is_built() -> bool:
    """Return whether `roamcheck.native.extension` can be imported and used."""
    return _problem is None


def why_missing() -> str | None:
    """Return one line that says why the extension is unusable and how to fix that, or None."""
    return _problem


def _load() -> str | None:
    """Import the extension. If it is unusable, return why."""
    try:
        if not os.path.isdir(__path__[0]):
            _import_from_archive()
            return None
        extension = import_module(EXTENSION)
    except ModuleNotFoundError:
        if os.name == "nt":
            return "roamcheck has no C extension on Windows; use WSL"
        repair = REPAIRS.get(sys.platform, REPAIRS["linux"])
        return f"roamcheck was installed without its C extension; {repair}, then {REINSTALL}"
    except (ImportError, OSError) as error:
        return f"roamcheck's C extension cannot be loaded ({error}); {REINSTALL}"
    if getattr(extension, "SOURCE_DIGEST", None) != source_digest():
        return (
            "roamcheck's C extension is older than its sources; run make install, or pip install"
            " -e again"
        )
    return None


def _import_from_archive() -> None:
    """Import the extension from a zipped wheel, as Spark ships it. Only a file can be loaded."""
    from importlib.machinery import EXTENSION_SUFFIXES
    from importlib.resources import files
    from pathlib import Path
    from tempfile import TemporaryDirectory

    name = f"extension{EXTENSION_SUFFIXES[0]}"
    packed = files(__name__) / name
    if not packed.is_file():
        raise ImportError("the shipped wheel has none for this Python and platform")
    # A loaded library outlives its file.
    with TemporaryDirectory(prefix="roamcheck-") as folder:
        Path(folder, name).write_bytes(packed.read_bytes())
        __path__.append(folder)
        try:
            import_module(EXTENSION)
        finally:
            __path__.remove(folder)


_problem = _load()
if _problem is not None:
    # Code that does not ask `is_built` must fail, instead of running a stale build.
    sys.modules[EXTENSION] = None  # type: ignore[assignment]
    globals().pop("extension", None)
