r"""Shorten a long message for a trace, but keep the parts in which it differs from similar ones.

A trace may have two messages that are nearly the same, such as a request and its retry. The reader
needs to see how they differ. So a long text keeps its two ends, and each place where it differs
from a similar text, with the word before that place:

    b'CHARGE customer=c1 currency…key=7f3a…amount=5\n'
"""

from __future__ import annotations

import re
from bisect import bisect_left
from collections.abc import Iterator, Sequence
from difflib import SequenceMatcher
from itertools import accumulate, takewhile

Span = tuple[int, int]

LIMIT = 64  # a text of up to this many characters is shown whole
HEAD = 24  # characters kept at the beginning of a text whose differences are shown
TAIL = 12
MAX_WORD = 40  # a UUID or a SHA-1 fits
MAX_DIFFERENCES = 4
WINDOW = 600  # characters that are compared, around the first difference; the cost is quadratic
MIN_SIMILARITY = 0.6  # what difflib calls a close match
TOKEN = re.compile(rf"\\x..|\\.|[\w-]{{1,{MAX_WORD}}}|.")  # an escape, a word or a sign


def abridged(text: str, other_texts: Sequence[str]) -> str:
    """Shorten `text` to about `LIMIT` characters, or more to show how `other_texts` differ."""
    if len(text) <= LIMIT:
        return text
    return with_differences(text, other_texts) or f"{text[: LIMIT - TAIL - 1]}…{text[-TAIL:]}"


def with_differences(text: str, other_texts: Sequence[str]) -> str | None:
    """Shorten `text` to its two ends and the places where it differs from similar `other_texts`.

    Return None if no text is similar. `other_texts` must be sorted, since only the neighbours of
    `text` are compared.
    """
    index = bisect_left(other_texts, text)
    neighbours = [each for each in other_texts[max(0, index - 2) : index + 3] if each != text]
    found = sorted((differences(text, similar) for similar in neighbours), key=len)
    # If there are too many differences, keep those from the most similar text.
    spans = [*dict.fromkeys(span for spans in found for span in spans)][:MAX_DIFFERENCES]
    if not spans:
        return None
    result = text[:HEAD]
    position = HEAD
    for start, end in sorted([*spans, (len(text) - TAIL, len(text))]):
        if start - position > TAIL:  # a shorter gap is not worth an ellipsis
            result += "…"
            position = start
        result += text[position:end]
        position = max(position, end)
    return result


def differences(text: str, similar: str) -> list[Span]:
    """Return where `text` differs from `similar`; nothing if it is not similar."""
    shared = sum(takewhile(bool, map(str.__eq__, text, similar)))
    start = max(0, shared - WINDOW // 2)
    own, other = (TOKEN.findall(each[start : start + WINDOW]) for each in (text, similar))
    matcher = SequenceMatcher(None, own, other)
    if matcher.ratio() < MIN_SIMILARITY:
        return []
    changes = [(first, last) for tag, first, last, *_ in matcher.get_opcodes() if tag != "equal"]
    if len(text) > start + WINDOW:  # the two windows end at different words
        changes = [change for change in changes if change[1] < len(own)] or changes
    return [*labelled(own, start, changes)]


def labelled(tokens: Sequence[str], start: int, changes: Sequence[Span]) -> Iterator[Span]:
    """Yield the character range of each changed range of tokens, with the word before it."""
    offsets = [*accumulate(map(len, tokens), initial=start)]
    for first, last in changes:
        # Look five tokens back, enough to find `key` in `key": "`.
        before = range(first - 1, max(first - 6, -1), -1)
        label = next((i for i in before if tokens[i][0].isalnum()), first)
        yield offsets[label], min(offsets[last], offsets[first] + MAX_WORD)
