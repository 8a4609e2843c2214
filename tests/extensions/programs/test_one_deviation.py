"""Level 1 reaches every outcome that one delay, crash or cut connection has on plain asyncio.

An *outcome* is the programs' logs at the end. The search is watched through a property alone. It
may reach more than the oracle, which delays no timers and merges no writes.
"""

from unittest.mock import patch

import pytest

from roamcheck import Network, Program, check
from roamcheck.programs.live.ending import EXECUTION
from roamcheck.programs.live.planned.state_matching import StateMatcher
from roamcheck.programs.searches.deviations import epilogue
from support import one_deviation
from support.endless_services import FAR_SEEDS, draw_endless_service
from support.small_services import (
    KINDS,
    STORE,
    await_future,
    draw_service,
    race,
    retry,
    takeover_service,
)
from support.tables import sample

SEEN = set()
# Each limit and each setting occurs. After a change to the search, try range(100).
ENDLESS_SEEDS = (0, 6, 12, 18, 24, 25, *FAR_SEEDS)


class Logging(Program):
    durable = ("log",)

    def __init__(self, program, overlaps):
        self.program = program
        self.overlaps = overlaps
        self.log = []

    async def main(self):
        await self.program(self.log)


def remember(outcome):
    SEEN.add(outcome)


def visit_unrecorded(*arguments, visit=StateMatcher.visit):
    """The property is also tried in idle states, which are no outcomes."""
    outcomes = set(SEEN)
    try:
        return visit(*arguments)
    finally:
        SEEN.intersection_update(outcomes)


def reached(service, level):
    def record(net):
        remember(tuple((node, *net.nodes[node].log) for node in service.programs))
        return True

    network = Network(
        {
            node: Logging(program, overlaps=int(node in service.overlapping))
            for node, program in service.programs.items()
        },
        transport="tcp",
        crashes={STORE: 1} if service.fault == "crash" else 0,
        disconnects=int(service.fault == "cut"),
        # An endless service need not become calm. It logs one entry, which is thus its outcome.
        always=[record] if service.horizon else [],
        when_quiescent=[] if service.horizon else [record],
        harmless=[f"{__name__}.SEEN"],
    )
    SEEN.clear()
    with patch.object(StateMatcher, "visit", visit_unrecorded):
        result = check(network, deviations=level)
    assert result.ok, result
    return set(SEEN)


def compare(service):
    """Return the oracle's outcomes, all of which level 1 must reach."""
    expected = one_deviation.outcomes(service)
    assert len(expected) > 1
    found = reached(service, level=1)
    missed = {outcome: story for outcome, story in expected.items() if outcome not in found}
    assert not missed
    return set(expected)


def first_seed(client, fault):
    return KINDS.index((client, fault))


def test_a_late_reply_meets_its_timer_in_a_busy_loop():
    outcomes = compare(draw_service(first_seed(await_future, None)))
    assert {client[1:] for _, client in outcomes} == {("future",), ("timeout",)}


def test_a_delay_brings_two_replies_together():
    service = draw_service(first_seed(race, None))
    both = ("client", "empty", "race")
    assert both not in one_deviation.natural_outcome(service)
    assert any(both in outcome for outcome in compare(service))


def test_a_crash_ends_a_read_in_both_ways_and_outlasts_any_number_of_retries():
    service = draw_service(first_seed(retry, "crash"))
    logs = [client[1:] for _, client in compare(service)]
    assert {"eof", "reset"} <= {log[0] for log in logs}
    attempts = service.programs["client"].keywords["attempts"]
    assert {log.count("refused") for log in logs} == {*range(attempts + 1)}


@pytest.mark.parametrize(("pause", "login"), [(0, 0), (1, 0.3)])
def test_a_server_notices_a_cut_at_any_stage_of_the_next_session(pause, login):
    logs = {store[1:] for store, _ in compare(takeover_service(pause, login))}
    assert ("login 0", "subscribe 0", "login 1", "gone", "subscribe 1") in logs
    assert ("login 0", "subscribe 0", "login 1", "subscribe 1", "gone") in logs


# With 1 and 9, which are compared above, each client meets two of the three kinds of fault.
@pytest.mark.parametrize("seed", sample([2, 3, 5, 7, 8, 10, 12, 14], rows=1))
def test_level_1_reaches_every_outcome_of_the_oracle(seed):
    compare(draw_service(seed))


@pytest.mark.parametrize("seed", sample(ENDLESS_SEEDS, rows=1, seed=11))
def test_level_1_reaches_every_outcome_near_the_limit_of_an_endless_loop(seed, monkeypatch):
    # Shorter executions are faster, and can only reach fewer outcomes.
    monkeypatch.setattr(EXECUTION, "seconds", 60)
    monkeypatch.setattr(EXECUTION, "least_steps", 40)
    monkeypatch.setattr(epilogue, "STOPS", ())
    compare(draw_endless_service(seed))


@pytest.mark.parametrize("seed", sample(range(0, len(KINDS), 7), rows=3))
def test_level_0_is_the_natural_run(seed):
    service = draw_service(seed)
    assert reached(service, level=0) == {one_deviation.natural_outcome(service)}
