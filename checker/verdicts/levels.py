"""Report how many executions `check --deviations` has covered. That search stores no states."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from roamcheck.checker.support.facts import labelled
from roamcheck.checker.support.text import plural
from roamcheck.nodes.support.records import record

SHOWN_TIMES = 8


@record(frozen=True, slots=True)
class Levels:
    """What a search by deviations has covered. Level K has the executions with K deviations."""

    completed: int | None  # the highest level that is complete, as are all below it
    executions: tuple[int, ...]  # the number of executions at each level
    endings: Mapping[str, int]  # how many executions ended in each way
    calm_count: int  # How many executions were cut off once only repeating timers were left.
    calm_bound: str  # a text that says where an execution is cut off if it never becomes quiescent
    # The intervals (start and end, in seconds) in which an execution's first deviation was tried.
    # None if every execution ends by itself.
    times: tuple[tuple[float, float], ...] | None = None

    def __str__(self) -> str:
        total = sum(self.executions)
        if self.completed is None:
            return f"{plural(total, 'execution')}, and no complete level"
        covered = sum(self.executions[: self.completed + 1])
        counted = plural(covered, "execution")
        # Say "all" only if the program ends by itself. In an endless program, a deviation could
        # also come later than any that was tried.
        if covered > 1 and self.times is None:
            counted = f"all {counted}"
        further = total - covered
        if self.completed:
            text = f"{counted} with up to {plural(self.completed, 'deviation')}"
            return f"{text}, and {further:,} with more" if further else text
        text = f"{counted} in the natural order"
        return f"{text}, and {further:,} with deviations" if further else text

    def ending_lines(self) -> Iterator[str]:
        shown = {"at rest": "quiescent"}  # the keys of `endings` are also those of the JSON
        endings = ", ".join(f"{n:,} {shown.get(how, how)}" for how, n in self.endings.items())
        if self.calm_count:
            yield (
                f"{plural(self.calm_count, 'execution')} never became quiescent, and ended as calm"
                " once only repeating timers were left"
            )
        if self.times and self.completed:
            which = "deviations were" if self.completed == 1 else "the first deviation was"
            yield f"the programs run for ever, and {which} tried only at {stretches(self.times)}"
        if self.times is not None:
            yield "limits within libraries, C code and SQL were not watched"
        yield labelled("searched", f"executions ended: {endings or 'none'}")

    def to_json(self) -> dict[str, Any]:
        return {
            "completed": self.completed,
            "executions": [*self.executions],
            "endings": dict(self.endings),
            "calm_bound": self.calm_bound,
            "times": None if self.times is None else [[*each] for each in self.times],
        }


def stretches(times: Sequence[tuple[float, float]]) -> str:
    """Format time intervals as "0-20 s, 3599-3602.5 s". A long list omits its middle."""
    ends = (dict.fromkeys(f"{round(second, 3):.10g}" for second in each) for each in times)
    texts = ["-".join(each) + " s" for each in ends]
    if len(texts) > SHOWN_TIMES:
        middle = slice(SHOWN_TIMES // 2, 1 - SHOWN_TIMES // 2)
        texts[middle] = [f"{len(texts[middle])} further stretches"]
    return ", ".join(texts)
