"""Decide whether a theorem about the abstract protocol is reported for some real handlers."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from roamcheck.checker.proofs.witness import NoWitness, Witness, find_witnesses
from roamcheck.checker.pubsub.solver import Undecided
from roamcheck.checker.pubsub.variants.variant import Variant
from roamcheck.checker.text import plural
from roamcheck.nodes.violation import Violation
from roamcheck.spec.readings import NAMED_SETS, REPAIRED, Readings

from .obligations import discharge
from .refinement_check import Refinement, check_refinement
from .scenarios import why_too_faulty
from .theorems import THEOREMS, Lemma, Theorem, induction

# The number of obligations of each lemma that is proved. No lemma depends on the real handlers.
_discharged: dict[Lemma, int] = {}


@dataclass
class UnboundedProof:
    """The attempt to prove one property for any number of brokers."""

    theorem: Theorem
    refinement: Refinement = field(default_factory=Refinement)
    obligations: int = 0  # those that Z3 discharged, including the shared induction
    obstacle: str | None = "not started"  # why the theorem may not be reported
    reached: Witness | NoWitness | None = None  # None if no violation was looked for
    is_modified: bool = False  # whether the handlers or their readings differ from the bundled ones

    def caveats(self) -> Iterator[str]:
        """Yield what a verdict of `proved` does not cover."""
        if self.theorem.caveat:
            yield self.theorem.caveat
        # A change may act only on large inputs, and then no small scenario notices it.
        if self.is_modified:
            brokers = plural(self.refinement.brokers, "broker")
            yield f"the changed handlers are only checked, with up to {brokers}"


def why_outside_assumptions(readings: Readings) -> str | None:
    """Return why the readings let the network do what the abstract one cannot, or None."""
    if readings.old_link != "falls":
        return "the proof needs the reading old-link=falls"
    return None


@dataclass
class Transfer:
    """Proves the properties `names` of one set of handlers, sharing the searches among them."""

    names: Sequence[str]
    readings: Readings
    variant: Variant | None
    mutant: str | None
    all_scenarios: bool
    deadline: float | None
    observe: Callable[[str], None]

    @property
    def is_modified(self) -> bool:
        return bool(self.variant or self.mutant or self.readings not in NAMED_SETS.values())

    def prove(self, name: str) -> UnboundedProof:
        proof = UnboundedProof(THEOREMS[name], is_modified=self.is_modified)
        proof.obstacle = why_outside_assumptions(self.readings)
        if proof.obstacle is not None:
            return proof
        proof.refinement = self.refinement
        proof.obstacle = self.why_not_transferable(proof.theorem)
        try:
            proof.reached = self.find_violation(name)
            if proof.obstacle is None and isinstance(proof.reached, Witness):
                proof.obstacle = "the handlers violate the property"
            if proof.obstacle is None:
                lemmas = (induction, *proof.theorem.lemmas)
                proof.obligations = sum(map(self.prove_lemma, lemmas))
        except Undecided as error:
            proof.obstacle = proof.obstacle or str(error)
        return proof

    @cached_property
    def refinement(self) -> Refinement:
        return check_refinement(
            self.readings,
            self.variant,
            self.mutant,
            full=self.all_scenarios,
            deadline=self.deadline,
            observe=self.observe,
        )

    def why_not_transferable(self, theorem: Theorem) -> str | None:
        if self.refinement.mismatch is not None:
            return "the handlers depart from the abstract protocol"
        if theorem.needs_termination and self.refinement.divergence is not None:
            return "the handlers can run forever"
        if not self.refinement.passed:
            return self.refinement.unfinished
        # A variant that singles out a node may do so beyond the scenarios that were checked.
        return self.variant.link().guards.why_not_symmetric() if self.variant else None

    def find_violation(self, name: str) -> Witness | NoWitness | None:
        """Search for a violation, unless the handlers are the original ones and passed.

        Modified handlers are searched even if they pass. A property that fails only outside the
        abstraction, such as for a new subscriber, must not be called proved.
        """
        mismatch = self.refinement.mismatch
        if THEOREMS[name].needs_termination and self.refinement.divergence is not None:
            mismatch = self.refinement.divergence
        elif mismatch is None:
            return self.witnesses[name] if self.is_modified else None
        elif mismatch.kind not in (name, "exception"):
            return self.witnesses[name]
        violation = Violation(mismatch.problem, ())
        return Witness(mismatch.scenario, "reliable", len(mismatch.path), violation, mismatch.world)

    @cached_property
    def witnesses(self) -> Mapping[str, Witness | NoWitness]:
        # A fault that first shows in the real world probably needs a late detection.
        mismatch = self.refinement.mismatch
        return find_witnesses(
            self.names,
            protocol=self.variant or REPAIRED,
            readings=self.readings,
            mutant=self.mutant,
            deadline=self.deadline,
            observe=lambda text: self.observe(f"exploring {text}"),
            why_skipped=why_too_faulty,  # with those faults, the original has violations too
            world="real" if mismatch and mismatch.world != "ideal" else "ideal",
        )

    def prove_lemma(self, lemma: Lemma) -> int:
        if lemma not in _discharged:
            _discharged[lemma] = discharge(lemma(), self.deadline, self.observe)
        return _discharged[lemma]
