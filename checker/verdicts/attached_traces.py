"""Attach counterexamples to an `AssertionError`, so that the pytest plugin can save them."""

from __future__ import annotations

from typing import Any

from roamcheck.nodes.masking import masked

from .ending import Counterexample


class AttachedTraces(tuple[Any, ...]):
    """The traces of an error. They cannot be pickled, so this pickles as an empty tuple."""

    def __reduce__(self) -> tuple[Any, ...]:
        return tuple, ()


def assertion_error(
    message: str, *traces: Counterexample, kind: type[AssertionError] = AssertionError
) -> AssertionError:
    """Return an error with `traces`, which the pytest plugin saves if it fails a test."""
    error = kind(masked(message))
    error.roamcheck_traces = AttachedTraces(traces)  # type: ignore[attr-defined]
    return error
