"""Find the places in a text that reveal a secret. `masking.py` loads this only if one is set.

A value may have been escaped, encoded or cut. So each secret has several *spellings*, such as
its `repr` and its Base64, and a text is searched for any *piece* that it shares with a spelling.
`is_telling` decides which pieces are masked.
"""

from __future__ import annotations

import json
import os
import re
from base64 import b64encode, urlsafe_b64encode
from collections.abc import Collection, Iterator, Mapping
from html import escape
from urllib.parse import quote, quote_plus

Span = tuple[int, int, str]  # the start and end of a piece in a text, and the secret's name

MIN_PIECE = 12  # of a piece that no ellipsis marks as cut; a shorter one may be a coincidence
GRAM = 4  # the characters that are looked up at a time, and so the shortest piece
ELLIPSIS = r"""['"]?(?:…|\.\.\.)['"]?"""  # a long bytes literal is shown as b'head'…'tail'


def spellings(value: str) -> set[str]:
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


class SpellingIndex:
    """Maps every GRAM characters of the secrets' spellings to the places where they occur."""

    def __init__(self, names: Mapping[str, str]) -> None:
        """Index the keys of `names`, which gives each secret value its name."""
        self.grams: dict[str, list[tuple[str, int, str]]] = {}  # to spelling, offset and name
        for value, name in names.items():
            for spelling in sorted(spellings(value)):
                for offset in range(len(spelling) - GRAM + 1):
                    gram = spelling[offset : offset + GRAM]
                    if not gram.isspace():  # it would match all indentation
                        self.grams.setdefault(gram, []).append((spelling, offset, name))

    def spans(self, text: str) -> list[Span]:
        """Return the pieces of `text` that must be masked, in order. They may overlap."""
        # A piece of 2 * GRAM - 1 characters covers one of these positions. A shorter piece counts
        # only beside an ellipsis.
        positions = [*range(0, len(text), GRAM)]
        cuts = [*re.finditer(ELLIPSIS, text)] if "…" in text or "..." in text else []
        positions += (place for cut in cuts for place in (max(cut.start() - GRAM, 0), cut.end()))
        edges = {edge for cut in cuts for edge in cut.span()}
        found: list[Span] = []
        seen: dict[tuple[str, int], range] = {}  # by spelling and alignment, the last piece
        for position in positions:
            for spelling, offset, name in self.grams.get(text[position : position + GRAM], ()):
                origin = position - offset  # where the whole spelling would begin in the text
                if position not in seen.get((spelling, origin), ()):
                    seen[spelling, origin] = piece = shared_piece(text, position, spelling, origin)
                    if is_telling(text, piece, range(origin, origin + len(spelling)), edges):
                        found.append((piece.start, piece.stop, name))
        return sorted(found, key=lambda span: (span[0], -span[1]))


def shared_piece(text: str, position: int, spelling: str, origin: int) -> range:
    """Return the range around `position` in which `text` agrees with `spelling` put at `origin`."""
    start = stop = position
    while start > max(origin, 0) and text[start - 1] == spelling[start - 1 - origin]:
        start -= 1
    while stop < min(origin + len(spelling), len(text)) and text[stop] == spelling[stop - origin]:
        stop += 1
    return range(start, stop)


def is_telling(text: str, piece: range, whole: range, edges: Collection[int]) -> bool:
    """Return whether a piece of a spelling comes from the secret, and is no coincidence.

    `whole` is where the uncut spelling would stand, and `edges` are the ends of the ellipses. A
    piece counts if it lacks only what an ellipsis replaces, or if it is long and no ordinary words.
    """
    has_start = piece.start == whole.start or piece.start in edges
    has_end = piece.stop == whole.stop or piece.stop in edges
    if has_start and has_end:
        return True
    return len(piece) >= MIN_PIECE and bool(re.search(r"[A-Z\d]", text[piece.start : piece.stop]))
