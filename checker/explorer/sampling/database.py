"""The example database of `search --database`."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from hypothesis.database import DirectoryBasedExampleDatabase, ExampleDatabase

# Part of the stored format: the digest under which release 0.1.0 saved its examples.
STORED_DIGEST = bytes.fromhex(
    "fb6c4630b9ae20a515e480f91af0d9696f3807357b1f663f"
    "f01c35992d01ff95ccebb96c76260abe972751ba32a11c65"
)


def stored_key(key: bytes) -> bytes:
    """Replace the digest in a Hypothesis key, keeping a suffix such as `.secondary`."""
    return STORED_DIGEST + key[len(STORED_DIGEST) :]


class SearchDatabase(ExampleDatabase):
    """A folder of examples whose keys do not depend on roamcheck's source code.

    Hypothesis starts each key with a digest of the test function's source, so any edit of that
    function would hide the examples that users have stored.
    """

    def __init__(self, folder: Path) -> None:
        super().__init__()
        self.files = DirectoryBasedExampleDatabase(folder)

    def fetch(self, key: bytes) -> Iterable[bytes]:
        return self.files.fetch(stored_key(key))

    def save(self, key: bytes, value: bytes) -> None:
        self.files.save(stored_key(key), value)

    def delete(self, key: bytes, value: bytes) -> None:
        self.files.delete(stored_key(key), value)
