"""Decide whether a theorem about the abstract protocol is reported for some real handlers."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, field

from roamcheck.checker.pubsub.solver import Undecided
from roamcheck.checker.pubsub.variants.variant import Variant
from roamcheck.spec.readings import Readings

from .obligations import discharge
from .refinement_check import Refinement, check_refinement
from .theorems import Lemma, Theorem, induction

# The number of obligations of each lemma that is proved. No lemma depends on the real handlers.
_discharged: dict[Lemma, int] = {}


@dataclass
class UnboundedProof:
    """The attempt to prove one property for any number of brokers."""

    theorem: Theorem
    refinement: Refinement = field(default_factory=Refinement)
    obligations: int = 0  # those that Z3 discharged, including the shared induction
    obstacle: str | None = "not started"  # why the theorem may not be reported


@dataclass
class Transfer:
    """Proves theorems for one set of handlers, which it compares with the abstract steps once."""

    readings: Readings
    variant: Variant | None
    mutant: str | None
    all_scenarios: bool
    deadline: float | None
    observe: Callable[[str], None]
    _refinement: Refinement | None = None

    def prove(self, theorem: Theorem) -> UnboundedProof:
        proof = UnboundedProof(theorem, self.refinement())
        proof.obstacle = self.why_not_transferable()
        if proof.obstacle is None:
            try:
                proof.obligations = sum(map(self.prove_lemma, (induction, *theorem.lemmas)))
            except Undecided as error:
                proof.obstacle = str(error)
        return proof

    def refinement(self) -> Refinement:
        if self._refinement is None:
            self._refinement = check_refinement(
                self.readings,
                self.variant,
                self.mutant,
                full=self.all_scenarios,
                deadline=self.deadline,
                observe=self.observe,
            )
        return self._refinement

    def why_not_transferable(self) -> str | None:
        refinement = self.refinement()
        if refinement.mismatch is not None:
            return "the handlers depart from the abstract protocol"
        if not refinement.passed:
            return refinement.unfinished
        # A variant that singles out a node may do so beyond the scenarios that were checked.
        return self.variant and self.variant.link().guards.why_not_symmetric()

    def prove_lemma(self, lemma: Lemma) -> int:
        if lemma not in _discharged:
            _discharged[lemma] = discharge(lemma(), self.deadline, self.observe)
        return _discharged[lemma]
