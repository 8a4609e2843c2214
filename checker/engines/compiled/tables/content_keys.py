"""Zobrist hashing with keys derived from the content of each slot value.

Keys have 128 bits and do not depend on the process or on discovery order. A state's fingerprint is
the XOR of its values' keys, so a step updates it only for the slots that it changes.
"""

from __future__ import annotations

from hashlib import blake2b
from struct import unpack

from roamcheck.model.interface import Value
from roamcheck.nodes.values.identity import canonical


def keys(slot_name: str, value: Value) -> tuple[int, int]:
    """Return the 128-bit Zobrist key (BLAKE2b) of a state variable's value, as two words."""
    data = ascii(slot_name).encode() + canonical(value)
    x, y = unpack("<QQ", blake2b(data, digest_size=16).digest())
    return x, y


class Fingerprints:
    """Gives each distinct value of one search a distinct key.

    Two lambdas, or two classes of one name, have the same canonical encoding. Only the keys of such
    values depend on the order in which they turn up.
    """

    def __init__(self) -> None:
        self.uses: dict[int, int] = {}  # by a key's first word: how many values have had it

    def assign(self, slot_name: str, value: Value) -> tuple[int, int]:
        """Return a unique Zobrist key for a value that this state variable has not had before."""
        key = keys(slot_name, value)
        uses = self.uses[key[0]] = self.uses.get(key[0], 0) + 1
        return key if uses == 1 else keys("", (*key, uses))
