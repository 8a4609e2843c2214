"""Tell the user why a search takes long, or why it has stopped early.

A running search gets a logged note, and a stopped search gets a `Diagnosis` in its result.
"""

from __future__ import annotations

from dataclasses import replace
from math import inf
from weakref import WeakKeyDictionary

from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.core.system import ModelBuilder
from roamcheck.checker.engines import DEEP_LEVELS
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.support.system_memory import OUT_OF_MEMORY
from roamcheck.checker.support.text import escape_controls, wrap_words
from roamcheck.checker.support.time_limit import is_out_of_time, run_in_overtime
from roamcheck.checker.verdicts.exit_code import ExitCode
from roamcheck.checker.verdicts.verdict import NOT_FINISHED, Progress
from roamcheck.nodes.support.records import record
lazy from roamcheck.checker.verdicts.diagnosis import Diagnosis

from .deadline import OutOfTime
lazy from .explain import diagnose

NOTE_WIDTH = 80
# The most states that one trial search may count. It is low, since the real search may yet finish.
NOTE_EFFORT = 4_000
OVERTIME = 2.0  # the seconds that a diagnosis may take after `--seconds` or Ctrl-C
# The diagnosis that was logged for each running search. It is reused when the search is
# interrupted, since a slow model could not be diagnosed again within `OVERTIME`.
NOTED: WeakKeyDictionary[ModelBuilder, Diagnosis] = WeakKeyDictionary()


@record()
class Diagnostician:
    """Explains the slow or stopped searches of one check, if the model is a `Network`.

    Other models cannot be infinite.
    """

    builder: ModelBuilder
    options: EngineOptions
    state_limit: str | None  # the limit on the number of states, in words
    outlook: str  # says where the search will stop

    def note(self, progress: Progress, seconds: float) -> str:
        assert isinstance(self.builder.system, NetworkSystem)
        interim: list[Diagnosis] = []
        system = self.builder.system
        # In so deep a search, something probably grows, which is worth knowing early.
        seconds = max(seconds, OVERTIME * (progress.depth > DEEP_LEVELS))
        try:
            diagnosis = diagnose(system, progress.states, NOTE_EFFORT, seconds, interim.append)
        except OutOfTime:
            if not interim or interim[-1].cycle is None:
                raise
            diagnosis = interim[-1]
        total = diagnosis.states
        # The model fits the state limit, so the delay has another cause, such as starting Spark.
        if total is not None and total <= (self.options.max_states or inf):
            NOTED[self.builder] = diagnosis
            return f"the model has {total:,} state{'s' * (total != 1)} in all"
        return self.note_text(diagnosis)

    def note_text(self, diagnosis: Diagnosis, *warnings: str) -> str:
        NOTED[self.builder] = diagnosis
        if self.state_limit is None:
            diagnosis = replace(diagnosis, limit="max_memory")
        return self.after_outlook([*diagnosis.lines(is_running=True), *warnings])

    def after_outlook(self, paragraphs: list[str]) -> str:
        lines = [self.outlook]
        for line in map(escape_controls, paragraphs):
            lines += wrap_words(f"  {line}", NOTE_WIDTH, " " * (8 if line[0] == " " else 2))
        return "\n".join(lines)

    def explained(self, result: Result) -> Result:
        """Return the result with its diagnosis, if a limit stopped the search."""
        system = self.builder.system
        why = self.why_stopped(result)
        stats = result.stats
        if why and stats.is_stopped and stats.stopped is None:
            stats = replace(stats, limit=self.limit_of(result))
        if not isinstance(system, NetworkSystem):
            return replace(result, stats=stats)
        if stats.stopped is None and (why or stats.interrupted):
            stats = replace(stats, stopped=f"{NOT_FINISHED}: {why}" if why else NOT_FINISHED)
        try:
            if why is not None:
                diagnosis = diagnose(system, stats.states)
                if diagnosis.cycle is None and (noted := NOTED.get(self.builder)) and noted.cycle:
                    diagnosis = noted
                stats = replace(stats, diagnosis=replace(diagnosis, limit=self.limit_of(result)))
        except KeyboardInterrupt:
            stats = replace(stats, interrupted=True)
        return replace(result, stats=stats)

    def explained_briefly(self, result: Result) -> Result:
        """Add a diagnosis to the result of an interrupted search, if `OVERTIME` suffices."""
        system = self.builder.system
        if not isinstance(system, NetworkSystem) or self.has_answer(result):
            return result
        diagnosis = brief_diagnosis(system, result.stats.states, NOTED.get(self.builder))
        return replace(result, stats=replace(result.stats, diagnosis=diagnosis))

    def has_answer(self, result: Result) -> bool:
        return self.options.first and result.exit_code is ExitCode.VIOLATED

    def limit_of(self, result: Result) -> str:
        """Return the name of the option whose limit has stopped the search."""
        if result.stats.stopped is not None:
            return "max_memory"
        return "max_states" if self.is_at_state_limit(result) else "max_depth"

    def is_at_state_limit(self, result: Result) -> bool:
        limit = self.options.max_states
        return limit is not None and result.stats.states >= limit

    def why_stopped(self, result: Result) -> str | None:
        """Name the limit that stopped the search. None if something else ended it."""
        stats = result.stats
        options = self.options
        if stats.interrupted or self.has_answer(result):
            return None
        if stats.stopped is not None:
            is_memory = OUT_OF_MEMORY in stats.stopped or "--max-memory" in stats.stopped
            return stats.stopped if is_memory else None
        if self.is_at_state_limit(result):
            return f"it reached {self.state_limit} (--max-states)"
        if options.max_depth is not None and stats.depth >= options.max_depth:
            return f"it reached the limit of depth {options.max_depth:,} (--max-depth)"
        return None


def brief_diagnosis(
    system: NetworkSystem, searched: int, noted: Diagnosis | None = None
) -> Diagnosis | None:
    """Diagnose, within `OVERTIME` seconds, a search that the time limit or a signal has stopped.

    If `noted`, an earlier diagnosis, is given, it is reused.
    """
    limit = "seconds" if is_out_of_time() else None
    found = [] if noted is None else [noted]

    def experiment() -> None:
        found.append(diagnose(system, searched, NOTE_EFFORT, keep=found.append))

    if noted is None and searched:
        is_trusted = run_in_overtime(experiment, OVERTIME)
        if not is_trusted:
            return None
    return replace(found[-1], limit=limit) if found else None
