"""Speed up the confirmation of a failing run, by computing only the outcomes that the run took.

A live run is repeated on the guarded model. That model normally computes all outcomes of a handler
call, and memoizes them in a table. A program cannot be copied, so each further outcome repeats all
its earlier inputs. In a long run, that takes quadratic time.

The live run has a choice sequence for each call. Only that sequence's outcome is computed here. The
resulting paths are real, but the model then lacks some alternatives. A cycle that always ignores
such an alternative may wrongly seem fair.
"""

from __future__ import annotations

from typing import Any

from roamcheck.model.classes.calls import Choices
from roamcheck.model.classes.merging import Merger
from roamcheck.model.classes.table import LocalState, call_key
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.programs.live.network import is_program
from roamcheck.programs.restoring import without_final_zeros


class ChosenOutcomes:
    """A replacement for the table's `react` that runs handlers by the live run's choices.

    `has_omitted` is set once an outcome was left out. Only a rebuild of the model restores it.
    """

    def __init__(self, merger: Merger) -> None:
        self.table = merger.table
        self.sequences: dict[tuple[str, str], Choices] = {}  # the next step's, by node and call
        # Incomplete lists of outcomes, which must stay out of the table's memo.
        self.chosen: dict[tuple[LocalState, str], tuple[Any, ...]] = {}
        self.has_omitted = False

    @classmethod
    def of(cls, merger: Merger) -> ChosenOutcomes:
        """Return the instance through which `merger` calls handlers; install one on first use.

        The merger is the part of the model that asks the table for outcomes, by its `run_handler`.
        """
        handler: object = merger.run_handler
        if isinstance(handler, cls):
            return handler
        merger.run_handler = installed = cls(merger)
        return installed

    def expect(self, before: Any, after: Any) -> None:
        """Note the choices of the calls that took live programs from `before` to `after`.

        Both list the nodes' states. A history is a linked list of inputs, the latest first.
        """
        for old, new in zip(before, after, strict=True):
            if is_program(new.node):
                entry = getattr(new.node, "history", None)
                end = getattr(old.node, "history", None)
                while entry and end and entry.length > end.length:
                    choices = without_final_zeros(
                        entry.choices
                    )  # as in the table's own derivations
                    self.sequences[entry.call.name, call_key(entry.call)] = choices
                    entry = entry.earlier

    def __call__(self, state: LocalState, call: HandlerCall, key: str) -> tuple[Any, ...]:
        """Return the outcomes of a call: the expected one if its choices are known, or else all.

        `key` identifies the call. An incomplete answer is kept apart from the table's memo.
        """
        if (state, key) in self.chosen:
            return self.chosen[state, key]
        choices = self.sequences.get((call.name, key))
        # `reactions` is the memo. If it has the call, all outcomes cost nothing.
        if choices is None or key in state.reactions:
            return self.table.react(state, call)
        # This may repeat the call to test determinism. The result is None if the node defers it.
        effects, result = self.table.run_twice(state.definition, state, call, choices)
        results = () if result is None else (result,)
        if effects.widths:  # the call has made choices, so it has other outcomes
            # Set `has_branched` too, or the trace would not show the choices.
            self.has_omitted = self.table.has_branched = True
            self.chosen[state, key] = results
        else:
            state.reactions[key] = results
        return results
