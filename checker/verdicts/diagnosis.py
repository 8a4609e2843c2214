"""Tell the user why a search did not finish: the model is infinite, or it is just large.

This module holds the evidence, and turns it into text and JSON. `checker/core/diagnosis/` collects
the evidence.
"""

from __future__ import annotations

from dataclasses import asdict, dataclass
from typing import Any

from roamcheck.checker.support.facts import Fact, detail, labelled
from roamcheck.checker.support.text import plural

MAX_STEPS_SHOWN = 10


@dataclass(frozen=True, slots=True)
class GrowingCycle:
    """A cycle of steps that makes a part of the state grow. One pass through it is a *round*."""

    part: str  # such as "channel a→b" or "attribute log of a"
    adds: str | None  # what each round adds, such as "1 Forward"; None if that varies
    steps: tuple[str, ...]  # the first round, in words
    rounds: int  # how often the cycle was repeated
    # Whether the cycle provably repeats for ever, because a round changes nothing but `part`.
    is_endless: bool
    advice: str
    fixes: tuple[str, ...] = ()  # alternative lines of code, printed after `advice`
    path: str | None = None  # a short name if `part` is an attribute, such as "a.log"
    length: int | None = None  # the steps per round; None if `steps` only lists kinds of step

    def to_json(self) -> dict[str, Any]:
        record = asdict(self) | {"steps": [*self.steps], "fixes": [*self.fixes]}
        del record["path"], record["length"]  # they only shorten the sentence of `cause`
        return record

    @property
    def effect(self) -> str:
        return "adds to it" if self.adds is None else f"adds {self.adds}"

    def cause(self) -> str:
        part = self.path or f"the {self.part}"
        cycle = "a cycle" if self.length is None else f"a cycle of {plural(self.length, 'step')}"
        growth = f"{part} keeps growing: each round of {cycle} {self.effect}"
        if self.is_endless:
            return f"{growth}, so the model is infinite"
        return f"{growth}, for at least {plural(self.rounds, 'round')}"

    def lines(self, option: str | None) -> list[str]:
        if self.is_endless:
            claim = f"The {self.part} keeps growing, so the model is infinite."
        else:
            claim = f"The {self.part} was still growing after {self.rounds:,} rounds of a cycle."
        steps = [*self.steps[:MAX_STEPS_SHOWN]]
        if hidden := len(self.steps) - len(steps):
            steps.append(f"and {hidden} more")
        cycle = [claim, f"Each round of this cycle {self.effect}:", *(f"    {s}" for s in steps)]
        return [*cycle, *self.remedies(option)]

    def remedies(self, option: str | None) -> list[str]:
        if self.fixes:
            return [self.advice, *(f"    {fix}" for fix in self.fixes)]
        if self.is_endless:
            futile = "Waiting longer" if option is None else f"Raising {option}"
            return [f"{self.advice} {futile} cannot end the search."]
        further = "wait longer" if option is None else f"raise {option}"
        return [f"{self.advice} If it has a higher bound already, lower that or {further}."]


@dataclass(frozen=True, slots=True)
class Factor:
    """A feature that multiplies the states, with the number of states with and without it.

    The feature is a kind of fault, the optional moves (`may`), or the clocks of a timed model.
    """

    name: str  # a keyword of `Network`
    states_without: int
    states_with: int
    # The depth at which both counts end. If it is None, `states_with` may be a lower bound.
    depth: int | None = None
    total_without: int | None = None  # all states without the feature, if that count finished
    tick: str | None = None  # for "latency", such as "100 ms"
    longest_timer: str | None = None  # for "latency", such as "timer 'boot' of a takes 60"

    def line(self) -> str:
        if self.tick is not None:
            timer = f" ({self.longest_timer})" if self.longest_timer else ""
            return (
                f"Clocks count down in ticks of {self.tick}{timer}. Its first"
                f" {self.states_with:,} states are only {self.states_without:,} without clocks."
                " For fewer ticks, bring the latency and the timers' durations closer together."
            )
        without = "Without `may` moves" if self.name == "may" else f"Without {self.name}"
        total = f"{without} it has {self.total_without or 0:,} states"
        if self.depth is None:
            return f"{total}."
        depth = f"up to depth {self.depth}"
        if self.total_without is not None:
            return f"{total}; {depth}, {self.states_without:,} instead of {self.states_with:,}."
        return (
            f"{without} it has {self.states_without:,} states {depth}, instead of"
            f" {self.states_with:,}."
        )


@dataclass(frozen=True, slots=True)
class Diagnosis:
    """The evidence on whether a model is infinite or merely large."""

    cycle: GrowingCycle | None = None
    states: int | None = None  # the model's number of states, if they could all be counted
    runs: int = 0  # the number of sample runs, if all of them stopped growing; otherwise 0
    factors: tuple[Factor, ...] = ()  # the largest first
    limit: str | None = "max_states"  # the option that stops the search; None for a signal
    advice: tuple[str, ...] = ()  # advice about node settings that multiply the states

    @property
    def kind(self) -> str:
        """One of "infinite", "growing", "finite", "looks-finite" and "unknown"."""
        if self.cycle is not None:
            return "infinite" if self.cycle.is_endless else "growing"
        if self.states is not None:
            return "finite"
        return "looks-finite" if self.runs else "unknown"

    @property
    def option(self) -> str | None:
        return self.limit and f"--{self.limit.replace('_', '-')} ({self.limit} in Python)"

    def cause(self) -> str:
        """Return why the search did not end, as the sentence below a verdict."""
        if self.cycle is not None:
            return self.cycle.cause()
        if self.states is not None:
            return f"the model is finite: it has {self.states:,} states"
        if self.runs:
            return (
                f"all {self.runs} sample runs stopped growing, but a value may"
                " still grow in other runs, such as a count during a long outage"
            )
        return "the model may be infinite or just large: sample runs did not tell which"

    def facts(self) -> list[Fact]:
        """Return the report's rows below `cause`: the cycle's steps, the factors and the advice."""
        steps = () if self.cycle is None else self.cycle.steps
        return [
            *(detail("cycle", step) for step in steps),
            *(labelled("size", factor.line()) for factor in self.factors),
            *(labelled("advice", line) for line in self.remedies()),
        ]

    def lines(self, is_running: bool = False) -> list[str]:
        """Return paragraphs for a note or for JSON. The steps of a cycle are indented."""
        if self.cycle is not None:
            return self.cycle.lines(self.option)
        factors = (factor.line() for factor in self.factors)
        return [f"{self.cause().capitalize()}.", *factors, *self.remedies(is_running)]

    def remedies(self, is_running: bool = False) -> list[str]:
        option = self.option
        if self.cycle is not None:
            return self.cycle.remedies(option)
        if option is None:
            last = "Wait longer, or make the model smaller."
        elif self.limit == "max_memory":
            last = f"States beyond {option} go to disk. To save time, make the model smaller."
        else:
            verb = "If the search stops there, raise" if is_running else "Raise"
            last = f"{verb} {option}, or make the model smaller."
        return [*self.advice, last]

    def to_json(self) -> dict[str, Any]:
        return {
            "kind": self.kind,
            "states": self.states,
            "cycle": self.cycle and self.cycle.to_json(),
            "factors": [*map(asdict, self.factors)],
            "text": "\n".join(self.lines()),
        }
