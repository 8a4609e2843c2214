"""The chart of a trace with one row for each run of folded steps.

A page has both charts, and shows one at a time. Its script always works on the whole trace.
"""

from __future__ import annotations

from bisect import bisect_left
from dataclasses import replace

from .view import Row, TraceView


def folded_view(view: TraceView) -> TraceView:
    """Return what the folded chart draws. A fold takes the place of its last row."""
    hidden = {row for fold in view.folds for row in fold.rows[:-1]}
    kept = [row for row in range(len(view.rows)) if row not in hidden]
    rows = [*view.rows]
    for fold in view.folds:
        rows[fold.rows[-1]] = Row(fold.text, fold.text, is_local=True, badge="· · ·")

    def moved(row: int | None) -> int | None:
        return None if row is None else bisect_left(kept, row)

    folded = {row for fold in view.folds for row in fold.rows}
    arrows = []
    for index, arrow in enumerate(view.arrows):
        old = arrow.message
        if old.sent_at not in folded or old.ended_at not in folded:
            message = replace(
                old,
                sent_at=bisect_left(kept, old.sent_at),
                ended_at=moved(old.ended_at),
                returned_at=moved(old.returned_at),
            )
            arrows.append(replace(arrow, message=message, original=index))
    return replace(
        view,
        rows=tuple(rows[row] for row in kept),
        arrows=tuple(arrows),
        topologies=tuple(view.topologies[row] for row in kept),
        loop=moved(view.loop),
    )
