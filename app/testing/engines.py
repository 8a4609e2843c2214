"""Choose the engine for a test, run it, and cache the results."""

from __future__ import annotations

import logging
from collections.abc import Hashable
from contextlib import nullcontext
from dataclasses import dataclass, replace
from typing import Any
from warnings import WarningMessage, warn

import pytest

from roamcheck.app import api
from roamcheck.app.engines import engine_named
from roamcheck.checker.core.check import check_system
from roamcheck.checker.core.networks.loading import without_unset
from roamcheck.checker.core.results.out_of_time import in_time
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.support.options import EngineOptions, require_choice
from roamcheck.checker.core.support.time_limit import TimeLimit
from roamcheck.checker.core.system.system import System
from roamcheck.nodes.errors import ReplayMismatch, UsageError

LOG = logging.getLogger("roamcheck")
ENGINES = ("tabled", "reference", "spark", "search")
SAMPLING_KEYWORDS = ("examples", "steps", "seed")
MAX_STATES_IF_UNBOUNDED = 1_000_000  # for models whose state space may be infinite
MAX_CACHED = 64
RESULTS = pytest.StashKey[dict[Hashable, Result]]()
WARNED = pytest.StashKey[set[str]]()
# These count as engines in the table below.
DEVIATIONS = "deviations"
HUNT = "hunt"
ENGINES_BY_FLAG = {
    "--roamcheck-examples": ("search", HUNT),
    "--roamcheck-seed": ("search", HUNT),
    "--roamcheck-max-states": ("tabled", "reference", "spark"),
    "--roamcheck-strict": ("tabled", "reference", "spark", DEVIATIONS, HUNT),
    "--roamcheck-debug": ("tabled", DEVIATIONS),
}


@dataclass(frozen=True, slots=True)
class EngineChoice:
    """What a test requests. The `--roamcheck-*` options fill in what is None."""

    engine: str | None = None
    max_states: int | None = None
    debug: bool | None = None
    reduce: bool = True
    strict: bool | None = None
    audit: int | None = None
    first: bool = False
    deviations: int | None = None
    workers: int | None = None
    seconds: float | None = None
    # For the engine "search".
    examples: int | None = None
    steps: int | None = None
    seed: int | None = None
    is_hunt: bool = False
    has_scopes: bool = False
    has_nodes: bool = False  # a hunt of the user's own network

    def is_strict(self, config: pytest.Config) -> bool:
        return bool(config.option.roamcheck_strict if self.strict is None else self.strict)


def cached_result(config: pytest.Config, system: System, choice: EngineChoice) -> Result:
    """Return the result, reusing it across the tests of a process if the sources are known."""
    if (why := system.why_not_applicable()) is not None:
        raise UsageError(f"{system.name} does not apply to this protocol: {why}")
    results = config.stash.setdefault(RESULTS, {})
    digest = system.digest()
    # Python code can depend on more than its sources, for example on a monkeypatched value.
    # Only scenarios are cached: they are the models without a `required_target`.
    is_cacheable = digest is not None and system.trace_files.required_target is None
    key = digest, system.selected, choice
    if key in results:
        return results[key]
    show_log(config)
    result = run_engine(config, system, choice)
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


def run_engine(config: pytest.Config, system: System, choice: EngineChoice) -> Result:
    """Check or sample the system with the test's choices, or else the command line's."""
    defaults = config.option
    # Deviations or scopes say how the test is checked, whatever the command line says.
    usual = (
        defaults.roamcheck_engine if choice.deviations is None and not choice.has_scopes else None
    )
    engine = "search" if choice.is_hunt else choice.engine or usual or "tabled"
    require_choice("engine", engine, ENGINES)
    if choice.deviations is not None and engine != "tabled":
        raise UsageError(f"deviations= cannot be combined with {engine=}; remove one of them")
    kind = HUNT if choice.is_hunt else engine if choice.deviations is None else DEVIATIONS
    warn_unused_flags(config, kind)
    where = "on a hunt" if choice.is_hunt else f"with {engine=}"
    if choice.debug and engine != "tabled":
        warn(f"roamcheck: debug has no effect {where}", stacklevel=2)
    sampling = without_unset({name: getattr(choice, name) for name in SAMPLING_KEYWORDS})
    if engine == "search":
        for name in ("max_states", "strict", "audit", "workers"):
            if getattr(choice, name) and not (name == "strict" and choice.has_nodes):
                warn(f"roamcheck: {name} has no effect {where}", stacklevel=2)
        flags = {"examples": defaults.roamcheck_examples, "seed": defaults.roamcheck_seed}
        keywords = without_unset(flags) | sampling
        search = run_hunt if choice.is_hunt else api.search
        return search(system, first=choice.first, seconds=choice.seconds, **keywords)
    for name in sampling:
        warn(f"roamcheck: {name} has no effect with engine={engine!r}", stacklevel=2)
    debug = engine == "tabled" and (
        defaults.roamcheck_debug if choice.debug is None else choice.debug
    )
    options = EngineOptions(
        max_states=state_limit(config, system, choice),
        first=choice.first,
        reduce=choice.reduce,
        debug=debug,
        strict=choice.is_strict(config),
        audit=choice.audit,
        deviations=choice.deviations,
        workers=1 if choice.workers is None else choice.workers,
        seconds=choice.seconds,
        warn_only=True,
    )
    if choice.has_scopes:
        return run_closure(system, replace(options, debug=bool(choice.debug)))
    return check_system(system, engine_named(engine, options), options)


def run_closure(system: System, options: EngineOptions) -> Result:
    from roamcheck.checker.scopes.check import check_scopes
    from roamcheck.checker.scopes.scopes import ScopesSystem

    assert isinstance(system, ScopesSystem)
    return check_scopes(system, options)


def run_hunt(system: System, **sampling: Any) -> Result:
    from roamcheck.checker.hunts.scenarios.system import HuntSystem
    from roamcheck.checker.scopes import ladder

    sampling.pop("steps", None)  # one of the system's bounds
    limit = TimeLimit(sampling["seconds"], only_if_stalled=True)
    if isinstance(system, HuntSystem):
        return in_time(limit, lambda: ladder.run_hunt(system, **sampling))
    from roamcheck.checker.hunts.networks.search import GraphSearch
    from roamcheck.checker.hunts.networks.system import GraphSystem

    assert isinstance(system, GraphSystem)
    return in_time(limit, lambda: GraphSearch(system, **sampling).run())


def state_limit(config: pytest.Config, system: System, choice: EngineChoice) -> int | None:
    """Return the number of states at which an exhaustive search stops, if there is one."""
    if choice.deviations is not None:
        return choice.max_states  # which is refused, unlike a default
    limit = config.option.roamcheck_max_states if choice.max_states is None else choice.max_states
    # Only a model whose state space may be infinite has a default limit.
    if limit is None and system.default_max_states is not None:
        return MAX_STATES_IF_UNBOUNDED
    return limit


def warn_unused_flags(config: pytest.Config, engine: str) -> None:
    """Note each flag that was given, and that `engine` does not have."""
    names = {HUNT: "hunts", DEVIATIONS: "tests with deviations="}
    tests = names.get(engine, f"tests with {engine=}")
    for flag, engines in ENGINES_BY_FLAG.items():
        value = config.getoption(flag)
        # None and False mean that the flag was not given. A seed of 0 was given.
        if value is not None and value is not False and engine not in engines:
            note_once(config, f"{flag} has no effect on {tests}")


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
