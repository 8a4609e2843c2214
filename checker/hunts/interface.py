"""Define the interface between a hunt and the protocol that it tests.

Hunts of the papers' protocols and of users' networks both implement `SeedHunter`. Searches, Spark
jobs and reports use only this interface. A hunter makes the run of a seed, and as an `Examiner` it
turns a failing run into a `Finding`.
"""

from __future__ import annotations

from abc import abstractmethod
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from roamcheck.checker.families.findings import Examiner, Finding, HuntRun
from roamcheck.checker.hunts.totals import RunFacts
from roamcheck.nodes.guards.purity import Guards
from roamcheck.nodes.warning_codes import CodedWarning

# How many failing seeds are shrunk for each `Failure.kind()`, lowest first. Others are only
# counted.
SHRUNK_PER_KIND = 8


class SiftedRun[R: HuntRun](NamedTuple):
    run: R  # without the failures that `--regressions` sets aside
    is_cut_short: bool  # whether any failure, even one set aside, ended the run


class SeedHunter[R: HuntRun, F: Finding](Examiner[R, F]):
    """Runs, shrinks and confirms seeds. A seed's result is the same in any process and order."""

    shrunk_per_kind = SHRUNK_PER_KIND

    @abstractmethod
    def run(self, seed: int) -> R:
        """Return a seed's run. It ends at the first violation, or once the network has settled."""

    @abstractmethod
    def warnings(self) -> Sequence[CodedWarning]:
        """Return the warnings so far from the checks that the user's code is pure."""

    @abstractmethod
    def guards(self) -> Iterable[Guards]:
        """Return the `Guards` (purity checks on user code) that are kept from run to run."""

    @abstractmethod
    def facts(self, run: R) -> RunFacts:
        """Return the properties that a run could not judge, and other grounds for warnings."""

    def declares_harmless(self) -> bool:
        """Return whether the model may have effects outside itself, such as on a file."""
        return any(guards.shared.harmless for guards in self.guards())

    def abridged(self, run: R) -> R:
        """Return the run without data that the totals do not need. Its `length` may be lost."""
        return run

    def sifted_run(self, seed: int) -> SiftedRun[R]:
        run = self.run(seed)
        return SiftedRun(run, is_cut_short=bool(run.failures))
