"""Compute a hash key for each value of a state variable, from which states get fingerprints.

A state's fingerprint is the XOR of its values' keys (Zobrist hashing), so a step updates it only
for the variables that it changes. A key has 128 bits and is derived from the value's content, so it
does not depend on the process or on the order of discovery.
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

    Different values can have the same encoding, such as two lambdas or two classes of one name. A
    later one then gets a rehashed key. Only those keys depend on the order of discovery.
    """

    def __init__(self) -> None:
        self.uses: dict[int, int] = {}  # by a key's first word: how many values have had it

    def assign(self, slot_name: str, value: Value) -> tuple[int, int]:
        """Return a unique Zobrist key for a value that this state variable has not had before."""
        key = keys(slot_name, value)
        uses = self.uses[key[0]] = self.uses.get(key[0], 0) + 1
        return key if uses == 1 else keys("", (*key, uses))
