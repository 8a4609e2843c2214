"""Summarize a counterexample in a short paragraph, given a sentence for each of its moves."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import groupby
from typing import NamedTuple

MAX_SENTENCES = 6  # a run that was not shrunk can have hundreds of moves


class MoveSentence(NamedTuple):
    text: str
    action: str
    first_step: int
    last_step: int
    moves: int = 1

    def __str__(self) -> str:
        if self.first_step == self.last_step:
            return f"{self.text} (step {self.first_step})."
        return f"{self.text} (steps {self.first_step}–{self.last_step})."


def paragraph(moves: Iterable[MoveSentence]) -> str:
    sentences = [*moves]
    if len(sentences) > MAX_SENTENCES:
        sentences = [*with_counted_bursts(sentences)]
    texts = [*map(str, sentences)]
    # A trace ends at its violation, so the last moves are the nearest to it.
    earlier = sentences[:-MAX_SENTENCES]
    if len(earlier) > 1:
        count = sum(each.moves for each in earlier)
        texts[: len(earlier)] = [f"First come {count:,} moves, publications or faults."]
    return " ".join(texts)


def with_counted_bursts(sentences: Iterable[MoveSentence]) -> Iterator[MoveSentence]:
    """Yield the sentences, replacing the middle of each run of similar moves by a count.

    Only a few sentences are shown, so a long run could otherwise hide a different move that
    matters.
    """
    for action, group in groupby(sentences, lambda each: each.action):
        burst = [*group]
        middle = burst[1:-1]
        if len(middle) > 1:
            text = f"Then come {len(middle):,} more like it"
            steps = middle[0].first_step, middle[-1].last_step
            burst[1:-1] = [MoveSentence(text, action, *steps, moves=len(middle))]
        yield from burst
