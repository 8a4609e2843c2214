"""Pass the results of a scenario from a forked process to its parent.

A model has closures, and a trace's states may have a variant's classes, so neither can be pickled.
The parent builds the model again, and replays each trace on it.
"""

from __future__ import annotations

import pickle
from io import BytesIO
from typing import Any

from roamcheck.checker.core.system import System, Uses
from roamcheck.checker.counterexamples.traces.trace import Trace
from roamcheck.checker.verdicts.verdict import Counterexample
from roamcheck.model.interface import Model

from .replay import Execution, build_trace
from .result import Result


def pickle_results(results: list[Result], inherited: object) -> bytes:
    """Return the results as bytes. They only refer to `inherited`, which the parent has too."""
    systems: dict[int, object] = {id(each.model): each.system for each in results}

    class Pickler(pickle.Pickler):
        def persistent_id(self, value: object) -> str | None:
            return "inherited" if inherited is not None and value is inherited else None

        def reducer_override(self, value: Any) -> Any:
            if isinstance(value, Model):
                return _build_model, (systems[id(value)],)
            if not isinstance(value, Trace):
                return NotImplemented
            systems[id(value.model)] = value.system
            steps = tuple(step.index for step in value.unfolded.steps)
            path: Execution | Counterexample = Execution(steps, value.initial_index)
            if value.violation is not None:
                path = Counterexample(value.initial_index, steps, value.loop_start, value.violation)
            return _replay, (value.system, value.model, path, value.property, value.engine)

    Pickler(file := BytesIO()).dump(results)
    return file.getvalue()


def unpickle_results(data: bytes, inherited: object) -> list[Result]:
    class Unpickler(pickle.Unpickler):
        def persistent_load(self, _: object) -> object:
            return inherited

    results: list[Result] = Unpickler(BytesIO(data)).load()
    return results


def _build_model(system: System) -> Model:
    builder = system.builder()
    builder.prepare(Uses())  # a search has properties that a replay lacks
    return builder.with_model(lambda model: model)


def _replay(
    system: System, model: Model, path: Execution | Counterexample, name: str | None, engine: str
) -> Trace:
    with system.imports():
        return build_trace(system, model, path, name, engine=engine)
