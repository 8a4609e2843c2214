"""Results that pile up behind a slow one cost the main process no more than others."""

from collections import Counter
from contextlib import closing, nullcontext
from itertools import count
from types import SimpleNamespace
from unittest.mock import Mock

from roamcheck.checker.hunts.workers import SEEDS_AHEAD, HuntWorkers
from roamcheck.checker.support import forks
from roamcheck.programs.live.planned.plans import End, Plan
from roamcheck.programs.searches.deviations import workers
from roamcheck.programs.searches.deviations.outcomes import PlanOutcome


class Unwalkable(dict):
    __iter__ = items = keys = values = None


def test_a_hunt_walks_neither_its_backlog_nor_its_workers(monkeypatch):
    hunter = SimpleNamespace(
        guards=list,
        warnings=list,
        guarded=nullcontext,
        abridged=lambda run: run,
        sifted_run=lambda seed: (SimpleNamespace(failures=(), length=seed), False),
    )
    seeds = range(4 * SEEDS_AHEAD)
    with closing(HuntWorkers(hunter, count(), 4, leading=Counter(), are_optional=False)) as pool:
        pool.replies = Unwalkable()
        while len(pool.replies) < 3 * SEEDS_AHEAD:
            pool.hand_out()
            pool.collect(forks.POLL_SECONDS)
        monkeypatch.setattr(pool, "next_batch", Mock(wraps=pool.next_batch))
        assert [pool.run(seed).length for seed in seeds] == [*seeds]
        assert pool.next_batch.call_count < 2 * len(seeds)
        assert pool.waiting_bytes == sum(len(each.value) for each in dict.values(pool.replies))


def test_deviations_walk_a_long_backlog_seldom(monkeypatch):
    def answer(_, request):
        return PlanOutcome(request[0], End.IMPOSSIBLE, steps=0, branches=[], doubts={}, bounds=[])

    walked = count()
    monkeypatch.setattr(workers, "push", lambda *_: next(walked))
    monkeypatch.setattr(workers, "terms_of", lambda _: None)
    monkeypatch.setattr(workers.ForkedWorker, "answer", answer)
    runner = SimpleNamespace(known=SimpleNamespace(entries=[]))
    plans = 600
    search = SimpleNamespace(stack=[Plan(cost=n) for n in range(plans)], level=1)
    with closing(workers.ForkedWorkers(2)) as pool:
        while search.stack:
            assert pool.outcome(runner, search, lambda: None).plan == search.stack.pop()
            while len(pool.outcomes) < len(search.stack):
                pool.hand_out(runner, search)
                pool.collect(search.level, forks.POLL_SECONDS)
    assert next(walked) < 4 * workers.WALKED_PER_USE * plans
