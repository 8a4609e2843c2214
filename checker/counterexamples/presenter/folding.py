"""Choose which steps of a long trace are shown, in the terminal and on web pages.

As in an editor, hidden steps are *folded*: replaced by a line that counts them. `rounds.py` first
folds the rounds of periodic timers. If the text is still long, this module folds other repetitions,
as in a trace that takes 256 moves to overflow a counter.

A random run interleaves its repetitions, so they have no period. Instead, steps are grouped by
*template*, as in log parsing: their text without node names and numbers. Steps of a rare template
are shown by preference, since they are often moves or races. The first step of each common template
is preferred too.

Only the display is affected. Files, JSON and `Trace.steps` have every step.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from itertools import groupby, pairwise

from roamcheck.checker.counterexamples.traces.printing import MAX_ROWS, VERY_LONG, Fold, fits, rows
from roamcheck.checker.counterexamples.traces.trace import Trace, TraceStep, numbers_of
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.failures import INDENT
from roamcheck.model.interface import StepKind

# The screen rows for the steps of a folded trace. The rest of its report takes up to 50 more.
STEP_ROWS = 42
RARE = 3  # a template is rare if at most this many steps have it
# A template is routine if at least this many steps' first lines have it. The number is high enough
# that a few broadcasts do not reach it.
ROUTINE = 16
# In a very long trace, only this many steps at each end of a group of similar steps are described
# in full. Each costs much if the nodes are large, but with fewer, templates would seem rare.
KEPT_SIMILAR = RARE + 1
KEPT_LINES = 5  # the lines kept at each end of a shortened step
KEPT_WORDS = 24  # the words kept at each end of a shortened line
# Matches the words of a template. A change to 0 or 1 counts as a word, so that a step in which a
# counter wraps is rare. A partial word next to an ellipsis does not count.
WORD = re.compile(r"(?<!…)\b[^\W\d]+\b(?!…)|[+−]|→ \(?[01]\b")


def thinned(items: Iterable[str], kept: int, gap: str) -> list[str]:
    """Shorten a list of texts by replacing long runs of repetitive items with `gap`.

    An item is repetitive if two earlier items differ from it at most in their numbers. Each run
    keeps its last item. If the result is still long, only `kept` items at each end stay.
    """
    seen: Counter[str] = Counter()

    def recurs(item: str) -> bool:
        template = re.sub(r"\d+", "0", item)
        seen[template] += 1
        return seen[template] > 2  # not 1: a change lists each field twice, as old and new

    result: list[str] = []
    for is_list, group in groupby(items, recurs):
        run = [*group]
        result += [gap, run[-1]] if is_list and len(run) > 4 else run
    return result if len(result) <= 3 * kept else [*result[:kept], gap, *result[-kept:]]


def clipped_line(line: str) -> str:
    words = re.findall(r"\s*\S+", line)
    return "".join(thinned(words, KEPT_WORDS, " …")) if rows([line]) > 2 else line


def clipped(lines: Sequence[str]) -> list[str]:
    """Shorten the lines of a step, which can send or quote a whole queue."""
    return [*map(clipped_line, thinned(lines, KEPT_LINES, f"{INDENT}…"))]


def routine_middles(trace: Trace) -> set[int]:
    """Return the numbers of a very long trace's repetitive steps, which need only a first line.

    Describing a step's changes is slow, since it compares whole nodes, and most such steps are
    hidden anyway. Steps are similar if they take the same transition and change the same slots. The
    first few similar steps show the pattern, and the last few its outcome, so they are not
    returned.
    """
    if trace.length <= VERY_LONG or trace.shows_every_step:
        return set()

    def find() -> set[int]:
        similar: dict[Hashable, list[int]] = {}
        for step in trace.merged_steps:
            # Group moves by action, since a scenario has a separate transition for each move.
            kind = step.index if step.step.kind is StepKind.PROTOCOL else step.action
            pairs = zip(step.before, step.after, strict=True)
            changed = tuple(old is not new and old != new for old, new in pairs)
            if step.count:  # a wait that is only displayed has no number of its own
                similar.setdefault((kind, changed), []).append(step.number)
        middles = {n for numbers in similar.values() for n in numbers[KEPT_SIMILAR:-KEPT_SIMILAR]}
        return middles.difference(trace.system.presenter.focus(trace)[1])

    middles = trace.remembered(("routine middles", trace.property, trace.violation is None), find)
    return middles - {trace.marked_step, *(clue.step for clue in trace.marked_clues)}


class Folding:
    """Selects the visible steps of a long trace. Positions are indices into `merged_steps`.

    `word` formats a step as lines. `rounds` are the timer rounds that are already folded. `draft`
    has each step's lines, and is computed if the caller passes none. A step has no lines there if a
    later step describes it, as for a tick. A computed draft has only the first line of the steps in
    `routine_middles`.
    """

    def __init__(
        self,
        trace: Trace,
        word: Callable[[TraceStep], Iterable[str]],
        rounds: Sequence[Fold] = (),
        draft: Sequence[Sequence[str]] = (),
    ) -> None:
        self.trace = trace
        self.word = word
        self.rounds = rounds
        self.steps = trace.merged_steps
        self.drafted = set() if draft else routine_middles(trace)
        self.draft = draft or [
            [f"{s.label:>4}  {s}"] if s.count and s.number in self.drafted else [*word(s)]
            for s in self.steps
        ]
        self.texts = {k: lines for k, lines in enumerate(self.draft) if lines}
        names = trace.system.presenter.participants(trace)

        def template(text: str) -> frozenset[str]:
            return frozenset(WORD.findall(text)).difference(names)

        by_template: dict[frozenset[str], list[int]] = {}
        for k, lines in self.texts.items():
            by_template.setdefault(template(" ".join(lines)), []).append(k)
        self.alike = [*by_template.values()]
        headlines = Counter(template(lines[0]) for lines in self.texts.values())
        routine = sum(count for count in headlines.values() if count >= ROUTINE)
        self.is_repetitive = 2 * routine > len(self.texts)

    def hides_repetitions(self) -> bool:
        """Return whether the trace is both long and repetitive, so that steps should be hidden.

        In a very long trace, steps that repeat a transition count as repetitive even if their texts
        differ.
        """
        return (self.is_repetitive or bool(self.drafted)) and not fits(self.draft)

    def text(self, position: int) -> Sequence[str]:
        """Return all lines of a step, computing them now if only its first line is known."""
        step = self.steps[position]
        if step.count and step.number in self.drafted:
            self.drafted.remove(step.number)
            self.texts[position] = [*self.word(step)]
        return self.texts[position]

    def shown(self) -> dict[int, bool]:
        """Return the steps to show, and for each whether there is room for its changes."""
        trace = self.trace
        shown: dict[int, bool] = {}
        room = STEP_ROWS if self.is_repetitive else MAX_ROWS
        used = 0

        def take(positions: Iterable[int], until: float, has_changes: bool = True) -> None:
            nonlocal used
            for k in positions:
                if used < until and k not in shown:
                    shown[k] = has_changes
                    used += rows(clipped(self.text(k) if has_changes else self.texts[k][:1]))
                    # Each fold takes a line, and showing this step may split a fold or remove one.
                    used += 1 - (k - 1 in shown) - (k + 1 in shown)

        every = [*self.texts]
        subject, cited = trace.system.presenter.focus(trace)
        needed = {*cited, trace.marked_step, *(clue.step for clue in trace.marked_clues)}
        start = trace.cycle_row
        cycle = [] if start is None else [k for k in every if k >= start]
        # Always show the last step, and the steps on both sides of a cycle's start.
        take([every[-1], *every[: len(every) - len(cycle)][-1:], *cycle[:1]], float("inf"))
        take((k for k in every if self.steps[k].number in needed), float("inf"))
        take(cycle, 0.7 * room)
        # Show the steps that mention the violation's event, since it may have been lost much
        # earlier.
        if subject:
            name = re.compile(rf"\b{re.escape(subject)}\b")
            naming = [k for k in every if any(map(name.search, self.texts[k]))]
            take([*naming[:-4:-1], *naming[:1]], 0.7 * room)
        # Later steps are nearer to the violation, so they come first.
        rare = sorted(
            (k for group in self.alike if len(group) <= RARE for k in group), reverse=True
        )
        firsts = [group[0] for group in reversed(self.alike) if len(group) > RARE]
        take(rare, 0.8 * room)
        take([*every[:-3:-1], *firsts, *rare, *reversed(every)], room)
        # List rare steps even beyond the row limit: hiding a race is worse than a longer text.
        take(rare, 1.5 * room, has_changes=False)
        # Show a hidden step between two shown ones, since its fold would take a line too.
        lone = [k for k in every if k - 1 in shown and k + 1 in shown]
        return dict.fromkeys(lone, False) | shown

    def folds(self, shown: Iterable[int]) -> dict[int, Fold]:
        """Return a fold for each gap between the `shown` steps, by its last position."""
        folds = {}
        for before, after in pairwise([-1, *sorted(shown)]):
            hidden = [k for k in range(before + 1, after) if k in self.texts]
            run = self.steps[before + 1 : hidden[-1] + 1] if hidden else []
            actions = Counter(step.action for step in run for _ in range(step.count))
            if actions:
                counts = ", ".join(f"{n:,} × {action}" for action, n in actions.most_common())
                text = f"{plural(actions.total(), 'step')} not shown: {counts}"
                folds[hidden[-1]] = Fold(numbers_of(run), text)
        return folds

    def page_folds(self, hides_repetitions: bool) -> list[Fold]:
        """Return a web page's folds in order: repetitions, and the timer rounds outside them."""
        folds = [*self.folds(self.shown()).values()] if hides_repetitions else []
        hidden = {number for fold in folds for number in fold.steps}
        folds += (fold for fold in self.rounds if hidden.isdisjoint(fold.steps))
        return sorted(folds, key=lambda fold: fold.steps.start)

    def lines(self, in_full: Callable[[TraceStep], list[str]] | None = None) -> Iterator[list[str]]:
        """Yield the lines to print for each step. If given, `in_full` words the visible steps."""
        shown = self.shown()
        folds = self.folds(shown)
        for k, step in enumerate(self.steps):
            if k not in shown:
                yield folds[k].lines() if k in folds else []
            elif shown[k] or len(self.text(k)) == 1:
                yield clipped(in_full(step) if in_full else self.text(k))
            else:
                yield [f"{clipped_line(self.texts[k][0])} …"]
