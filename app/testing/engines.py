"""Run the check that a pytest test asks for, and cache its result for other tests.

The parameter `question` says which kind of check to run, and with which options.
"""

from __future__ import annotations

import logging
from collections.abc import Hashable, Mapping
from contextlib import nullcontext
from dataclasses import replace
from typing import Any
from warnings import WarningMessage

import pytest

from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.system import System
from roamcheck.checker.loader import Target
from roamcheck.checker.questions.asking import question_from
from roamcheck.checker.questions.checks import StoresStates
from roamcheck.checker.questions.entries import FIXTURE
from roamcheck.checker.questions.question import PYTEST, LocalQuestion, OfModel
from roamcheck.checker.verdicts.gate import accepted_labels, suite_strictness
from roamcheck.nodes.errors import ReplayMismatch, UsageError

from .names import suite_flag

LOG = logging.getLogger("roamcheck")
MAX_STATES_IF_UNBOUNDED = 1_000_000  # for models whose state space may be infinite
MAX_CACHED = 64
RESULTS = pytest.StashKey[dict[Hashable, Result]]()
WARNED = pytest.StashKey[set[str]]()


def suite_defaults(config: pytest.Config) -> dict[str, Any]:
    """Return the defaults for the fixture's keywords that were set by `--roamcheck-*` flags."""
    names = FIXTURE.options().keys() - {"strict"}  # that flag overrides, and is no default
    flags = {name: getattr(config.option, f"roamcheck_{name}", None) for name in sorted(names)}
    return {
        name: value for name, value in flags.items() if value is not None and value is not False
    }


def with_suite_gate(config: pytest.Config, options: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a test's `options`, with the suite's `accept` added, and its `strict` applied."""
    own = accepted_labels(options.get("accept"))
    accept = (*suite_defaults(config).get("accept", ()), *own) if own else None
    return {**options, "accept": accept, "strict": suite_strictness(options.get("strict"))}


def ask(config: pytest.Config, target: Target | None, options: Mapping[str, Any]) -> LocalQuestion:
    targets = [] if target is None else [target]
    options = with_suite_gate(config, options)
    question = question_from(FIXTURE, targets, options, suite_defaults(config))
    assert isinstance(question, LocalQuestion)
    return question


def cached_result(config: pytest.Config, system: System, question: LocalQuestion) -> Result:
    """Check `system` and return the result. A scenario's result is cached for later tests."""
    if (why := system.why_not_applicable()) is not None:
        raise UsageError(f"{system.name} does not apply to this protocol: {why}")
    results = config.stash.setdefault(RESULTS, {})
    digest = system.digest()
    # Cache only scenarios, which have no `required_target`. A Python model can change while its
    # digest stays the same, for example by monkeypatching.
    is_cacheable = digest is not None and system.trace_files.required_target is None
    in_digest = OfModel.options(PYTEST).keys() - {"seconds"}
    options = question.values(*(name for name in question.options(PYTEST) if name not in in_digest))
    key = digest, system.selected, repr(options)
    warn_about_options(config, question)
    if key in results:
        return results[key]
    show_log(config)
    if isinstance(question, StoresStates):
        question = replace(question, max_states=state_limit(system, question))
    result = question.examine(system, question.time_limit())
    # The engine caught Ctrl-C, which must end the pytest session too.
    if result.stats.interrupted:
        raise KeyboardInterrupt
    if result.disagreements:  # counterexamples that failed to replay
        raise ReplayMismatch("; ".join(result.disagreements))
    if is_cacheable and result.stats.time_limit is None:
        results[key] = result
        if len(results) > MAX_CACHED:
            del results[next(iter(results))]  # the oldest
    return result


def state_limit(system: System, question: LocalQuestion) -> int | None:
    """Return the number of states at which an exhaustive search stops, if there is one."""
    if not isinstance(question, StoresStates):
        return None
    # Only a model whose state space may be infinite has a default limit.
    if question.max_states is None and system.default_max_states is not None:
        return MAX_STATES_IF_UNBOUNDED
    return question.max_states


def warn_about_options(config: pytest.Config, question: LocalQuestion) -> None:
    for name in question.asked.unused_defaults:
        if name not in ("engine", "accept"):  # these flags need not apply to every test
            note_once(config, f"{suite_flag(name)} has no effect on {question.subject}")


def note_once(config: pytest.Config, text: str) -> None:
    """List the text in pytest's warnings summary.

    This bypasses the warning filters: a suite may mix engines, and must not fail under `-W error`.
    """
    warned = config.stash.setdefault(WARNED, set())
    if text not in warned:
        warned.add(text)
        # The last two arguments are the file name and the line number; there is no real location.
        message = WarningMessage(UserWarning(text), UserWarning, "roamcheck", 0)
        config.hook.pytest_warning_recorded.call_historic(
            kwargs={"warning_message": message, "when": "runtest", "nodeid": "", "location": None}
        )


class TerminalLog(logging.Handler):
    """Prints each distinct message of roamcheck's logger between pytest's own lines."""

    def __init__(self, terminal: Any) -> None:
        super().__init__()
        self.terminal = terminal  # pytest's terminal reporter
        self.shown = set[str]()  # the messages printed so far

    def emit(self, record: logging.LogRecord) -> None:
        """Print a new message, with pytest's output capture suspended so that it is visible."""
        if (message := record.getMessage()) not in self.shown:
            self.shown.add(message)
            capture = self.terminal.config.pluginmanager.get_plugin("capturemanager")
            with capture.global_and_fixture_disabled() if capture else nullcontext():
                self.terminal.ensure_newline()
                self.terminal.write_line(f"roamcheck: {message}")
                self.terminal.flush()


def show_log(config: pytest.Config) -> None:
    """Send roamcheck's log messages to pytest's terminal until the session ends."""
    terminal = config.pluginmanager.get_plugin("terminalreporter")
    if terminal is not None and not any(isinstance(h, TerminalLog) for h in LOG.handlers):
        handler = TerminalLog(terminal)
        LOG.addHandler(handler)
        config.add_cleanup(lambda: LOG.removeHandler(handler))
