"""Find this process's hash seed (PYTHONHASHSEED), which decides the order of a set of strings.

Keep this module quick to import. Every command loads it, and may then restart with a fixed seed.
"""

import os
import sys
lazy import ctypes

VARIABLE = "PYTHONHASHSEED"
RANDOM = "random"
DEFAULT_SEED = "0"  # also that of PySpark's workers
SEED_COUNT = 2**32
FOUND: list[str] = []  # the answer of `hash_seed`; `functools.cache` is slow to import


def is_seed(text: object) -> bool:
    """Return whether Python accepts this as a fixed value of PYTHONHASHSEED."""
    is_number = isinstance(text, str) and text.isascii() and text.isdigit() and len(text) <= 10
    return is_number and int(str(text)) < SEED_COUNT


def hash_seed() -> str:
    """Return the seed that is in effect, or RANDOM.

    The variable alone does not tell: scripts often set it after Python has read it.
    """
    if not sys.flags.hash_randomization:
        return "0"
    if not FOUND:
        text = os.environ.get(VARIABLE, "").strip()
        FOUND.append(str(int(text)) if is_seed(text) and is_in_effect(int(text)) else RANDOM)
    return FOUND[0]


def is_in_effect(seed: int) -> bool:
    """Return whether this process hashes with `seed`, by recomputing CPython's `lcg_urandom`."""
    expected = []
    for _ in range(8):
        seed = (seed * 214_013 + 2_531_011) % SEED_COUNT
        expected.append((seed >> 16) & 0xFF)
    try:
        key = (ctypes.c_ubyte * len(expected)).in_dll(ctypes.pythonapi, "_Py_HashSecret")
    except ImportError, ValueError:  # this build hides the key
        return not sys.flags.ignore_environment
    return [*key] == expected


def sample_hash() -> int:
    """Return a sample hash, to tell whether a trace was made with this process's random seed."""
    return hash("roamcheck") % SEED_COUNT
