"""The longest queue counts the events that a broker holds outside of its `queues`."""

import pyarrow.parquet as pq
import pytest

from support.commands import roamcheck

# The repair, with one pool in place of a queue for each subscriber.
POOLED = """
from dataclasses import dataclass, replace

from roamcheck import variant
from roamcheck.spec.messages import LOST
from roamcheck.spec.repaired import mftr_alg1_turns as alg1, mftr_alg2_events as alg2
from roamcheck.spec.repaired.state import ArrowBroker
from roamcheck.spec.state import Send

@dataclass(frozen=True)
class Pooled(ArrowBroker):
    pool: tuple = ()

    def held(self, s):
        return tuple(e for owner, e in self.pool if owner == s)

def retain(i, e, s, z, y, rules):
    return replace(i, pool=(*i.pool, (s, e))) if y == LOST else i

def flush(i, s):
    y = i.direction(s)
    if y is None or not i.is_up(y):
        return i, ()
    sends = tuple(Send(y, alg1.pub(e, y, (s,))) for e in i.held(s))
    return replace(i, pool=tuple(each for each in i.pool if each[0] != s)), sends

protocol = variant("mft-pubsub-r", broker=Pooled, replace={alg2.retain: retain, alg1.flush: flush})
"""


@pytest.mark.parametrize("kind", [["--loss=0"], ["--subscribers=2"]], ids=["delivery", "hunt"])
def test_a_pool_is_as_long_as_the_queues_that_it_replaces(tmp_path, kind):
    (tmp_path / "pooled.py").write_text(POOLED)
    protocols = "--protocol=mft-pubsub-r", "--protocol=pooled.py"
    sizes = "--brokers=1", "--kinds=client-move", "--moves=12", "--seeds=6"
    done = roamcheck("sweep", *protocols, *sizes, *kind, "--master=none", "--out=d", cwd=tmp_path)
    assert done.returncode == 0, done.stdout + done.stderr
    rows = pq.read_table(tmp_path / "d" / "jobs").sort_by("seed").to_pylist()
    queues, pools = ([row["longest_queue"] for row in rows if row["number"] == n] for n in (0, 1))
    assert pools == queues
    assert max(pools) > 1
