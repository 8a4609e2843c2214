"""Each outcome of a level of deviations is one of `check`, and a high enough level has them all.

An *outcome* is the programs' logs when the network is quiescent. Both searches are watched through
a property alone, so the test shares no code with either.

`pytest -m "" -rP tests/extensions/programs/test_deviation_outcomes.py` prints the level that each
case needs.
"""

from itertools import product

import pytest

from roamcheck import check
from support.tables import sample

from .models.exchanges import (
    FAMILIES,
    Scripted,
    broken_streams,
    datagrams,
    draw_network,
    jobs,
    lossy_datagrams,
    overlaps,
)

LEVELS = range(2, 9)  # each includes those below it
# These get a second seed, since it also draws their nodes or their faults.
VARIED = (overlaps, datagrams, lossy_datagrams, broken_streams)
SEEN = set()


def outcomes(family, seed, allowed=None, **options):
    """Return the outcomes of a check, which must find none but the `allowed` ones."""

    def is_allowed(net):
        outcome = repr({name: node.log for name, node in net.nodes.items()})
        SEEN.add(outcome)
        return allowed is None or outcome in allowed

    SEEN.clear()
    network = draw_network(family, seed, when_quiescent=[is_allowed], harmless=[f"{__name__}.SEEN"])
    result = check(network, **options)
    assert result.ok, result
    # A long exhaustive check also tries deviations, which would then be compared with themselves.
    assert (result.stats.levels is not None) == ("deviations" in options)
    return frozenset(SEEN)


@pytest.mark.parametrize(
    ("seed", "family"), sample([*product([1], VARIED), *product([2], FAMILIES)], rows=1)
)
def test_the_levels_reach_exactly_the_outcomes_of_an_exhaustive_check(family, seed, monkeypatch):
    expected = outcomes(family, seed, audit=0)
    assert expected
    allowed = expected
    # Here an input may start a timer while another of the same node is running. Their order
    # then depends on when the input came, which `check` varies only with `tick`.
    if family is jobs:
        with monkeypatch.context() as patch:
            patch.setattr(Scripted, "tick", 0.5)
            allowed = outcomes(family, seed, audit=0)
    for level in LEVELS:
        missed = expected - outcomes(family, seed, allowed, deviations=level)
        if not missed:
            break
    assert not missed
    print(f"level {level} reaches all {len(expected)} outcomes")
