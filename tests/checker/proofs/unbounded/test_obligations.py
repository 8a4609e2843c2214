"""The induction over the abstract protocol."""

import pytest
import z3

from roamcheck.checker.proofs.unbounded.obligations import decide, preservation


@pytest.mark.integration
def test_every_step_preserves_the_invariant():
    assert [claim.name for claim in preservation() if decide(claim) != z3.unsat] == []
