"""Read the failing runs that releases up to 0.3 stored with `search --database`.

Those releases searched in stages. Each stage ended at a new violation, and has a folder of its own.
A run on the state graph is a Hypothesis example: a record of random choices. A run on the user's
own node objects is a seed, with the weights of the steps.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from itertools import count, cycle, takewhile
from pathlib import Path

from hypothesis.database import DirectoryBasedExampleDatabase, ExampleDatabase

WEIGHTS = (1, 4, 16, 64, 0)  # 0: taken only when nothing else is enabled
# A run on the user's own node objects is stored as this many bits, one per byte, and then its seed.
# Each step's weight uses three of the bits, which are reused cyclically.
WEIGHT_BITS = 67
WEIGHTS_BY_BITS = (1, 1, 4, 4, 16, 64, 0, 0)
SEED_BYTES = 8
# Part of the stored format: the digest under which release 0.1.0 saved its examples.
STORED_DIGEST = bytes.fromhex(
    "fb6c4630b9ae20a515e480f91af0d9696f3807357b1f663f"
    "f01c35992d01ff95ccebb96c76260abe972751ba32a11c65"
)


def stored_key(key: bytes) -> bytes:
    """Replace the digest in a Hypothesis key, keeping a suffix such as `.secondary`."""
    return STORED_DIGEST + key[len(STORED_DIGEST) :]


class StageDatabase(ExampleDatabase):
    """The examples of one stage, under keys that do not depend on roamcheck's source.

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


def stages(folder: Path) -> Iterator[StageDatabase]:
    folders = (folder / f"round-{number}" for number in count(1))
    return map(StageDatabase, takewhile(Path.is_dir, folders))


def retry_live_runs(folder: Path, fails: Callable[[int, bytes], bool]) -> None:
    """Call `fails(seed, run)` on each stage's runs until one fails, and delete those that pass."""
    for database in stages(folder / "live"):
        for run in sorted(database.fetch(STORED_DIGEST)):
            is_run = len(run) == WEIGHT_BITS + SEED_BYTES and max(run[:WEIGHT_BITS]) <= 1
            if is_run and fails(int.from_bytes(run), run):
                break
            database.delete(STORED_DIGEST, run)


def step_weights(run: bytes) -> Iterator[int]:
    """Return the endless sequence of weights that a stored run on node objects gives its steps."""
    bits = cycle(run[:WEIGHT_BITS])
    return (WEIGHTS_BY_BITS[4 * bit + 2 * next(bits) + next(bits)] for bit in bits)
