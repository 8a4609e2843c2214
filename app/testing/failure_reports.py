"""Add replay commands to pytest's report of a test that failed with a counterexample.

An exception, such as the one that `assert_holds` raises, carries its traces in `roamcheck_traces`.
"""

from __future__ import annotations

from typing import Any

import pytest

from .assertions import ModelAssertions


def add_traces(
    item: pytest.Item,
    report: pytest.TestReport,
    caught: pytest.ExceptionInfo[BaseException],
    errors: list[Any],
) -> None:
    """Save the traces of `errors`, and say below the traceback how to replay them."""
    texts = []
    for error in errors:
        notes = getattr(error, "__notes__", [])
        for trace in error.roamcheck_traces:
            try:
                # A note on the error may show, as TOML, a scenario that Hypothesis generated. Add
                # the check's options to that note.
                notes[:] = [
                    note.as_checked(trace.system) if hasattr(note, "as_checked") else note
                    for note in notes
                ]
                texts.append(ModelAssertions._save_failure(item, trace))
            except Exception as problem:  # uncaught, it would end the whole pytest session
                texts.append(f"the trace was not saved: {problem}")
    if any(hasattr(error, "__notes__") for error in errors):
        # Hypothesis has noted the example, so the arguments and source of each frame add nothing.
        with pytest.MonkeyPatch.context() as patch:
            if item.config.getoption("tbstyle", None) == "auto":
                patch.setattr(item.config.option, "tbstyle", "short")
            report.longrepr = item.repr_failure(caught)
    shown: Any = report.longrepr
    if crash := getattr(shown, "reprcrash", None):
        # In CI, pytest's summary would repeat every line.
        crash.message = crash.message.partition("\n")[0]
    if any(texts) and hasattr(shown, "addsection"):
        shown.addsection("roamcheck", "\n".join(filter(None, texts)))
    report.user_properties = [*item.user_properties]
