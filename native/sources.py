"""The sources of the two compiled modules, and the digests by which a stale build is recognized.

setup.py runs this file before roamcheck is installed, so it imports only the standard library.
"""

import os
from collections.abc import Callable
from hashlib import sha256

MAIN_SOURCE = "extension.pyx"
INCLUDED_SUFFIXES = (".pxi", ".pxd", ".h")
SCAN_SOURCES = ("compiled_scans.pyx", "scans.py")


def is_source(name: str) -> bool:
    """Return whether a file of this name goes into the extension."""
    # An editor's lock file, such as .#forms.pxi, is hidden.
    return name == MAIN_SOURCE or (name.endswith(INCLUDED_SUFFIXES) and not name.startswith("."))


def source_digest() -> int:
    """Return a 64-bit hash of the names and contents of the sources."""
    # An editable installation links single files. Only the checkout itself shows an added one.
    root = os.path.dirname(os.path.realpath(__file__))
    hasher = sha256()
    for folder, subfolders, names in os.walk(root):
        subfolders[:] = sorted(name for name in subfolders if name != "__pycache__")
        for name in sorted(filter(is_source, names)):
            with open(os.path.join(folder, name), "rb") as file:
                content = file.read()
            hasher.update(f"{folder.removeprefix(root)}/{name} {len(content)}\n".encode() + content)
    return int.from_bytes(hasher.digest()[:8])


def scans_digest(read: Callable[[str], bytes]) -> int:
    """Return a 64-bit hash of the compiled scans' sources. `read` returns a file of this folder."""
    return int.from_bytes(sha256(b"\0".join(map(read, SCAN_SOURCES))).digest()[:8])
