"""Find the places in a text that reveal a secret. `masking.py` loads this only if one is set.

A value may have been escaped, encoded or cut. So a text is searched for any substring that it
shares with an encoding of a secret, such as its `repr` or its Base64.
`is_from_secret` decides which matches are masked.
"""

from __future__ import annotations

import json
import os
import re
from base64 import b64encode, urlsafe_b64encode
from collections.abc import Collection, Iterator, Mapping
from html import escape
from urllib.parse import quote, quote_plus

Span = tuple[int, int, str]  # the start and end of a match in a text, and the secret's name

MIN_MATCH = 12  # of a match that no ellipsis marks as cut; a shorter one may be a coincidence
GRAM = 4  # the characters that are looked up at a time, and so the shortest match
ELLIPSIS = r"""['"]?(?:…|\.\.\.)['"]?"""  # a long bytes literal is shown as b'head'…'tail'


def encodings(value: str) -> set[str]:
    """Return the texts that stand for `value` after it has been escaped or encoded."""

    def escaped(text: str) -> Iterator[str]:
        for literal in (repr(text), repr(os.fsencode(text))[1:]):
            yield literal[1:-1]
            yield re.sub(r"(?<!\\)'", r"\\'", literal[1:-1])  # beside a double quote
        yield from (json.dumps(text, ensure_ascii=each)[1:-1] for each in (True, False))
        yield escape(text)

    data = os.fsencode(value)
    texts = {value, " ".join(value.split()), quote(data), quote(data, ""), quote_plus(data)}
    for _ in range(2):  # as for JSON in a bytes literal
        texts |= {each for text in texts for each in escaped(text)}
    # Base64 encodes three bytes at a time, and the secret may start at any of them, as it does in
    # "user:password". Leave out the characters that also depend on the neighbouring bytes.
    for shift in range(3):
        for encode in (b64encode, urlsafe_b64encode):
            end = (shift + len(data)) * 8 // 6
            texts.add(encode(bytes(shift) + data)[(shift * 8 + 5) // 6 : end].decode())
    return texts


class EncodingIndex:
    """Maps every GRAM characters of the secrets' encodings to the places where they occur."""

    def __init__(self, names: Mapping[str, str]) -> None:
        """Index the keys of `names`, which gives each secret value its name."""
        self.grams: dict[str, list[tuple[str, int, str]]] = {}  # to encoding, offset and name
        for value, name in names.items():
            for encoding in sorted(encodings(value)):
                for offset in range(len(encoding) - GRAM + 1):
                    gram = encoding[offset : offset + GRAM]
                    if not gram.isspace():  # it would match all indentation
                        self.grams.setdefault(gram, []).append((encoding, offset, name))

    def spans(self, text: str) -> list[Span]:
        """Return the matches of `text` that must be masked, in order. They may overlap."""
        # A match of 2 * GRAM - 1 characters covers one of these positions. A shorter match counts
        # only beside an ellipsis.
        positions = [*range(0, len(text), GRAM)]
        cuts = [*re.finditer(ELLIPSIS, text)] if "…" in text or "..." in text else []
        positions += (place for cut in cuts for place in (max(cut.start() - GRAM, 0), cut.end()))
        edges = {edge for cut in cuts for edge in cut.span()}
        found: list[Span] = []
        seen: dict[tuple[str, int], range] = {}  # by encoding and alignment, the last match
        for position in positions:
            for encoding, offset, name in self.grams.get(text[position : position + GRAM], ()):
                origin = position - offset  # where the whole encoding would begin in the text
                if position not in seen.get((encoding, origin), ()):
                    match = common_substring(text, position, encoding, origin)
                    seen[encoding, origin] = match
                    if is_from_secret(text, match, range(origin, origin + len(encoding)), edges):
                        found.append((match.start, match.stop, name))
        return sorted(found, key=lambda span: (span[0], -span[1]))


def common_substring(text: str, position: int, encoding: str, origin: int) -> range:
    """Return the range around `position` in which `text` agrees with `encoding` put at `origin`."""
    start = stop = position
    while start > max(origin, 0) and text[start - 1] == encoding[start - 1 - origin]:
        start -= 1
    while stop < min(origin + len(encoding), len(text)) and text[stop] == encoding[stop - origin]:
        stop += 1
    return range(start, stop)


def is_from_secret(text: str, match: range, whole: range, edges: Collection[int]) -> bool:
    """Return whether a match of an encoding comes from the secret, and is no coincidence.

    `whole` is where the uncut encoding would stand, and `edges` are the ends of the ellipses. A
    match counts if it lacks only what an ellipsis replaces, or if it is long and no ordinary words.
    """
    has_start = match.start == whole.start or match.start in edges
    has_end = match.stop == whole.stop or match.stop in edges
    if has_start and has_end:
        return True
    return len(match) >= MIN_MATCH and bool(re.search(r"[A-Z\d]", text[match.start : match.stop]))
