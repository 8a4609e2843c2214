"""The real runner and queue on the benchmark's cluster, whose time is virtual."""

import pytest
from cluster_model import Cluster, Costs

TIMES = [0.01, 0.02, 0.09]


def test_one_slot_spends_its_time_on_seeds_and_the_given_costs():
    cluster = Cluster(1, TIMES, Costs(task=0.5, row=0.01, warm_up=2, barrier=(3, 0.25)))
    cluster.run_stage(range(900))
    assert cluster.rows == 900
    assert cluster.now == pytest.approx(300 * sum(TIMES) + 2 + 3 + 9 + 0.75 * cluster.files)


def test_next_stage_begins_with_the_slots_that_have_joined():
    cluster = Cluster(32, TIMES, Costs(task=0.1))
    cluster.store.slots = 2
    cluster.run_stage(range(30_000))
    assert (cluster.store.slots, cluster.rows) == (32, 30_000)
