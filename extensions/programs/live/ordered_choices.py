"""Make the choices within a step in a fixed way, and record what else could have been chosen.

With option 0, a write arrives whole, and a busy loop does not
pause.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import NamedTuple, override

from roamcheck.model.classes.calls import Choices
from roamcheck.model.classes.live import PAUSE_OPTIONS
from roamcheck.model.runtime.live import RandomChoices, RandomSource
from roamcheck.nodes.outcomes import HandlerCall


class FixedStart(NamedTuple):
    """The choices made while the nodes start, in a run in which nothing is random."""

    choices: Choices = ()


class Choice(NamedTuple):
    options: Sequence[object]
    taken: int
    call: HandlerCall | None  # None if the network chooses, such as how much of a write survives


class OrderedChoices(RandomChoices):
    """Makes a step's choices as `prefix` says, and takes option 0 beyond its end.

    If those choices disable the step, the next choice sequence in lexicographic order is tried. So
    a caller can reach every untried outcome by picking a later option at one of the recorded
    `choices`.
    """

    def __init__(self, rng: RandomSource) -> None:
        super().__init__(rng)
        self.prompt: Callable[[Choice], int] | None = None  # picks the options after `prefix`
        self.choices: list[Choice] = []  # of the latest step
        self.call: HandlerCall | None = None  # the handler call that is running
        self.is_program = False  # whether `call` runs in an asyncio program
        self.is_cutting = False  # whether a crash cuts the step short

    @override
    def runs(self, first: Choices = ()) -> Iterator[None]:
        untried = [first]
        while untried:
            self.prefix = untried.pop()
            self.untried = untried
            self.taken = []
            self.choices = []
            yield

    @override
    def choose(self, options: Sequence[object], drawn: int | None = None) -> int:
        if self.is_moot(options):
            options = options[:1]
        index = 0
        if len(self.taken) < len(self.prefix):
            index = self.prefix[len(self.taken)] % len(options)
        else:
            if self.prompt is not None and len(options) > 1:
                index = self.prompt(Choice(options, index, self.call))
            others = reversed(range(len(options)))
            self.untried += [(*self.taken, other) for other in others if other != index]
        self.taken.append(index)
        self.choices.append(Choice(options, index, self.call))
        return index

    def is_moot(self, options: Sequence[object]) -> bool:
        """Return whether a choice is irrelevant because a crash will interrupt this step.

        Such a step first runs its handler in full, as a trial that is discarded. The trial's
        choices are irrelevant. So is the choice to pause the event loop, since a paused loop would
        never reach the crash.
        """
        if not self.is_cutting or self.call is None or not self.is_program:
            return False
        return self.call.cut is None or options is PAUSE_OPTIONS
