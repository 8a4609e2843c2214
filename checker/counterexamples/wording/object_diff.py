"""Describe how a step changed the attributes of a node, for the lines of a trace.

The node's old and new states are separate copies, which do not record which object became which. So
both are walked together. An object's canonical path is the attribute path at which the walk first
meets it. Objects with the same canonical path count as the same.

An object may be shared by several paths, such as `peers['a']` and `leader`. Any of them could be
the canonical one, since changes to the others are reported too. To pick the most natural path,
shared objects are visited last. A dict entry is preferred, since a dict tends to own its values.
Next comes an attribute, and then a list item, whose position may shift.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from heapq import heappop, heappush

from roamcheck.nodes.objects.forms import MAPPING, OBJECT, OPAQUE, SEQUENCE, TUPLE, Term, links
from roamcheck.nodes.objects.text import MAX_DEPTH, is_link, is_record
from roamcheck.nodes.snapshot import Snapshot

from .edits import format_change
from .paths import PathText, diff_paths
from .readable import ReadablePrinter, printer_of, running_timers
from .shortening import abridged

ABSENT = object()
# A shared object's canonical path is in the holder with the lowest rank: a dict before an object.
RANKS = {MAPPING: 1, OBJECT: 2}
LAST_RANK = 3
MAX_ADDED = 400  # the most characters shown of a value that a step adds or removes
Position = tuple[int, ...]  # the index of each part along a path, by which the output is sorted
UNSEEN = "changes only in the order, sharing or internal state of its values"


def diff_objects(old: Snapshot, new: Snapshot, otherwise: Sequence[str] = (UNSEEN,)) -> list[str]:
    """Return a line for each value that differs between two states of a node, or `otherwise`."""
    before, after = printer_of(old), printer_of(new)
    if before is None or after is None:
        return [*diff_paths(old.paths(), new.paths())]
    lines = [*ObjectDiff(before, after).lines()]
    if old.kind is not new.kind:
        lines.insert(0, f"class: {old.kind.__name__} → {new.kind.__name__}")
    if running_timers(old) != running_timers(new):
        lines += diff_paths(running_timers(old), running_timers(new))
    return lines or [*otherwise]


class Side:
    """The state of the node before the step, or the state after it."""

    def __init__(self, printer: ReadablePrinter) -> None:
        self.printer = printer
        self.referrers = Counter(number for term in printer.form for number in links(term))

    def style(self, term: Term) -> str | None:
        record = self.printer.follow(term)
        is_compound = is_record(record) or (type(record) is tuple and record[0] == TUPLE)
        return record[0] if is_compound else None

    def is_shared(self, term: Term) -> bool:
        return is_link(term) and self.referrers[term[1]] > 1

    def path_of(self, term: Term) -> str | None:
        return self.printer.listed_at.get(term[1]) if is_link(term) else None

    def is_mutable(self, term: Term) -> bool:
        """Return whether this is an object or dict that can change in place."""
        style = self.style(term)
        return style in (OBJECT, MAPPING) and not self.printer.is_value(self.printer.follow(term))

    def parts(self, term: Term) -> dict[str, Term]:
        return dict(self.printer.children(term))

    def text(self, path: str, term: Term, is_complete: bool = False) -> str:
        self.printer.is_complete = is_complete
        return self.printer.format_at(path, term)


class ObjectDiff:
    def __init__(self, before: ReadablePrinter, after: ReadablePrinter) -> None:
        self.before = Side(before)
        self.after = Side(after)
        # A heap of the pairs of values to compare: (rank, depth, position, path, is_covered, old,
        # new). `is_covered` means that the output line of an enclosing value includes this pair.
        self.queue: list[tuple[int, int, Position, str, bool, Term, Term]] = []
        self.matched: set[str] = set()  # canonical paths of the objects in both states

    def lines(self) -> Iterator[str]:
        # Finish the walk first, since a value's text names shared objects by canonical path.
        for _, path, old, new in sorted(self.walk(), key=lambda entry: entry[0]):
            name = path.removeprefix(".")
            if old is ABSENT:
                text = abridged(self.after.text(path, new), MAX_ADDED)
                yield PathText.of(path, f"+ {name} = {text}")
            elif new is ABSENT:
                text = abridged(self.before.text(path, old), MAX_ADDED)
                yield PathText.of(path, f"− {name} = {text}")
            else:
                # If the class's own repr hides the change, try again with all attributes shown.
                for is_complete in (False, True):
                    was = self.before.text(path, old, is_complete)
                    now = self.after.text(path, new, is_complete)
                    if was != now:
                        yield PathText.of(path, f"{name}: {format_change(was, now)}")
                        break

    def walk(self) -> Iterator[tuple[Position, str, Term, Term]]:
        """Give each object its canonical path, and yield the pairs of values to compare whole."""
        self.enter((), "", False, self.before.printer.form[0], self.after.printer.form[0])
        while self.queue:
            _, depth, position, path, is_covered, old, new = heappop(self.queue)
            listed = self.before.path_of(old)
            if listed is not None and listed == self.after.path_of(new) and listed in self.matched:
                continue
            if depth < MAX_DEPTH and self.is_same_object(path, old, new):
                self.enter(position, path, False, old, new)
                continue
            if not is_covered:
                yield position, path, old, new
            if self.before.path_of(old) is None and self.before.style(old) and depth < MAX_DEPTH:
                self.enter(position, path, True, old, ABSENT)
            if self.after.path_of(new) is None and self.after.style(new) and depth < MAX_DEPTH:
                self.enter(position, path, True, ABSENT, new)

    def is_same_object(self, path: str, old: Term, new: Term) -> bool:
        """Return whether two values are one container or object, to be compared part by part."""
        before, after = self.before, self.after
        style = before.style(old)
        if style is None or style != after.style(new):
            return False
        if before.path_of(old) is not None or after.path_of(new) is not None:
            return False
        was, now = before.printer.follow(old), after.printer.follow(new)
        if style != TUPLE and was[1] != now[1]:  # the classes
            return False
        if style in (SEQUENCE, TUPLE):
            has_objects = before.printer.is_expanded(old) or after.printer.is_expanded(new)
            return has_objects and not self.has_shifted(path, old, new)
        if style == OPAQUE:
            return before.printer.special_text(was) == after.printer.special_text(now)
        # An object with only private attributes is better described by its own repr.
        is_private = all(label.startswith("._") for label in after.parts(new))
        if (
            style == OBJECT
            and is_private
            and before.printer.own_text(was) != after.printer.own_text(now)
        ):
            return False
        return before.is_mutable(old)

    def has_shifted(self, path: str, old: Term, new: Term) -> bool:
        """Return whether a list has gained or lost an item anywhere but at its end."""
        was, now = self.before.parts(old), self.after.parts(new)
        return len(was) != len(now) and any(
            self.before.text(path, was[label]) != self.after.text(path, now[label])
            for label in was.keys() & now.keys()
        )

    def enter(self, position: Position, path: str, is_covered: bool, old: Term, new: Term) -> None:
        """Make `path` the canonical path of the objects, and queue their parts."""
        for side, term in ((self.before, old), (self.after, new)):
            if is_link(term) and side.is_mutable(term):
                side.printer.listed_at[term[1]] = path
        if not is_covered:
            self.matched.add(path)
        was, now = self.before.parts(old), self.after.parts(new)
        style = self.after.style(new) or self.before.style(old) or ""
        for index, label in enumerate(now | was):
            a, b = was.get(label, ABSENT), now.get(label, ABSENT)
            is_shared = self.before.is_shared(a) or self.after.is_shared(b)
            rank = RANKS.get(style, LAST_RANK) if is_shared else 0
            # The two flags keep a part of only the old state apart from a part of only the new
            # state.
            place = (*position, index, old is ABSENT, new is ABSENT)
            heappush(self.queue, (rank, len(place) // 3, place, path + label, is_covered, a, b))
