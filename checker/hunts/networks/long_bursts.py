"""Find overflows of large queues in a user's network, by repeating a move about a thousand times.

The `Recipe` of a long burst lists its moves. Most recipes fill no queue. So `growing_recipes` first
probes many recipes with a few repeats each. It keeps some of those that make a node's data grow.

Each block of consecutive seeds shares these recipes, which are the same in every process. A failing
burst is shrunk by rerunning it with fewer repeats.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from itertools import islice, permutations, product
from random import Random
from typing import Any, NamedTuple

from roamcheck.checker.families import long_bursts
from roamcheck.checker.families.long_bursts import LENGTH, SEEDS, STEPS_PER_REPEAT, Repeats
from roamcheck.checker.support.winding_up import shrinking
from roamcheck.nodes.errors import ModelError, UsageError
from roamcheck.nodes.limits.gauge import Gauge
from roamcheck.nodes.limits.growth import Growth

from .burst_settings import MAX_BURST_NODES, BurstSettings
from .coverage.exercise import exercise_of
from .execution.actions import Key
from .execution.launcher import Launcher, audit_nodes, why_not_fast
from .runs import FastRun, LongBurst, Recipe
from .scheduler.fast_hunter import FastHunter, driver_for
from .scheduler.long_bursts import LongBurstMaker
from .scheduler.swarm import UNIFORM

PROBE_REPEATS = 2  # the repeats before each of a probe's two measurements of the nodes
MAX_PROBES = 32  # the most recipes probed for each pattern, such as "steady" or "away"
MAX_SEQUEL = 12  # the most moves of other kinds after a burst
MAX_BURSTS = 3 * len(SEEDS)  # the most bursts per block; a seed runs several, until one fails
WITHOUT_TIMEOUTS = replace(UNIFORM, timers=0)  # in an untimed run, timers fire only at the end


class Probe(NamedTuple):
    pattern: str
    recipe: Recipe
    grown: frozenset[str]


class RefusedError(Exception):
    """The model has no network for a long burst, as when it refuses the wider bounds."""


class LongBurstHunter:
    def __init__(
        self, fast: FastHunter, settings: BurstSettings, launched: Callable[..., Any]
    ) -> None:
        """Set up the bursts. `launched(work)` calls `work` with a `Launcher`, and retries with
        purity checks if needed.
        """
        self.fast = fast
        self.limits = settings.limits
        self.bounds = settings.long_bounds()
        self.hunt = fast.hunt.widened(self.bounds)
        self.launched = launched
        self.recipes_by_block: dict[int, list[Recipe]] = {}  # only the latest block is kept

    def recipes(self, seed: int) -> list[Recipe]:
        """Return the recipes of a seed's long bursts. Most seeds have none."""
        turn = long_bursts.turn(seed, self.limits)
        if turn is None:
            return []
        block = seed // long_bursts.period(self.limits)
        if block not in self.recipes_by_block:
            try:
                self.recipes_by_block = {block: self.launched(partial(self.growing_recipes, block))}
            except RefusedError:
                self.recipes_by_block = {block: []}
        return self.recipes_by_block[block][turn :: len(SEEDS)]

    @contextmanager
    def maker(self, block: int, launcher: Launcher) -> Iterator[LongBurstMaker]:
        """Yield a `LongBurstMaker` for a smallest network with a link, seeded by `block`."""
        rng = Random(f"long bursts {block}")
        sizes = self.hunt.nodes
        sizes = sizes[1:2] if sizes[0] == 1 < len(sizes) else sizes[:1]
        try:
            graph, network, _ = self.hunt.draw_network(sizes, rng)
        except (ModelError, UsageError) as error:
            if self.bounds:  # the bounds that we raised may be the cause
                raise RefusedError from error
            raise
        if why_not_fast(network) is not None or len(graph) > MAX_BURST_NODES:
            raise RefusedError
        running = launcher.start(network, graph, rng)
        with running.guarding():
            limits = self.fast.limits(running)
            if not limits.is_stated:  # allow enough steps; the burst may take half
                steps = STEPS_PER_REPEAT * LENGTH * max(2, len(running.layout.nodes))
                limits = limits._replace(steps=max(limits.steps, steps))
            yield LongBurstMaker(driver_for(running, WITHOUT_TIMEOUTS, rng, limits))

    # ---- choosing --------------------------------------------------------------------------------

    def growing_recipes(self, block: int, launcher: Launcher) -> list[Recipe]:
        with self.maker(block, launcher) as maker:
            maker.mend()
            events = maker.places(maker.kinds("event"))
            inputs = maker.places(maker.inputs)
            breaks = maker.places(maker.breaks)
            may_roam = any(len(maker.keys[kind]) > 1 and kind[0] == "call" for kind in maker.mends)
            layout = maker.running.layout
        probes: list[Probe] = []

        def probe(pattern: str, recipes: Iterable[Recipe]) -> None:
            for recipe in islice(recipes, MAX_PROBES):
                grown, actions = self.growth_under(recipe._replace(block=block), launcher)
                inputs.extend(key for key in actions if key not in inputs)
                if grown is not None:
                    probes.append(Probe(pattern, recipe._replace(block=block), grown))

        # The list gets longer during the loop, if one action leads a node to offer another.
        probe("steady", (Recipe((key,)) for key in inputs))
        if not layout.policy.is_fifo and layout.clock is None:
            probes += [Probe("late", p.recipe._replace(delays_first=True), p.grown) for p in probes]
        # Keep only the first two publishing moves, which use the usual topic. The others differ
        # only in broker and topic.
        inputs[:] = [key for key in inputs if key not in events[2:]]
        pairs = [*permutations(inputs, 2)]
        pairs = [(a, b) for a, b in pairs if a not in events or b not in events]
        outages = [(gone, key) for key, gone in product(inputs, breaks)]
        probe("away", (Recipe((key,), (gone,)) for gone, key in outages))
        if may_roam:
            away = [each for each in probes if each.pattern == "away"]
            probes += [Probe("roaming", p.recipe._replace(roams=True), p.grown) for p in away]
        probe("hurried", (Recipe((key,), is_hurried=True) for key in inputs))
        for roams in (False, True)[: 1 + may_roam]:
            probe("cycle", (Recipe((gone,), roams=roams) for gone in breaks))
        probe("", (Recipe((key,), (first,)) for first, key in pairs))
        probe("", (Recipe(pair) for pair in pairs))
        probe("", (Recipe(pair) for pair in outages))
        chosen = most_telling(probes, events, bool(long_bursts.long_limits(self.limits)))
        rng = Random(block)
        moves = [*inputs[: MAX_SEQUEL // 2], *breaks[: MAX_SEQUEL // 2]]
        return [each._replace(sequel=sequel_of(each, moves, rng)) for each in chosen]

    def growth_under(
        self, recipe: Recipe, launcher: Launcher
    ) -> tuple[frozenset[str] | None, list[Key]]:
        """Probe a recipe: return the attributes that grew, and the actions that nodes then offer.

        The set of attributes is None if the move cannot be repeated.
        """
        growth = Growth()
        grown = None

        def counts() -> Iterator[int]:
            nonlocal grown
            yield from range(PROBE_REPEATS)
            growth.observe(maker.own_values())
            yield from range(PROBE_REPEATS)
            grown = frozenset(growth.observe(maker.own_values()))

        with self.maker(recipe.block, launcher) as maker:
            maker.follow(recipe, counts())
            return grown, maker.places(kind for kind in maker.inputs if kind[0] == "act")

    # ---- running and shrinking -------------------------------------------------------------------

    def run(
        self, recipe: Recipe, launcher: Launcher, gauge: Gauge, length: int | None = None
    ) -> FastRun:
        """Run a burst of `length` repeats. By default, repeat for as long as an attribute grows."""
        with self.maker(recipe.block, launcher) as maker:
            running = maker.running
            running.report_to(gauge)
            repeats = Repeats(
                self.limits, lambda seen: seen.observe(maker.own_values()), maker.is_late
            )
            maker.follow(recipe, repeats if length is None else range(length))
            maker.finish(recipe)
            maker.driver.settle()
        run = maker.driver.record()
        exercise = exercise_of(running, run, launcher.latest_code, self.hunt)
        growing = dict.fromkeys(repeats.still_growing, maker.repeats)
        if run.failures and length is None:
            audit_nodes(running)
        return replace(
            run,
            exercise=replace(exercise, still_growing=growing),
            burst_bounds=self.bounds,
            long_burst=LongBurst(recipe._replace(sequel=(*maker.sequel,)), maker.repeats),
        )

    def shrink(self, run: FastRun) -> FastRun:
        """Return the shortest burst that fails in the same way.

        Its `threshold` is None if the burst is short enough for the usual shrinkers.
        """
        failure = run.failures[0]
        assert run.long_burst is not None
        recipe, length = run.long_burst
        best = run

        def fails(repeats: int, recipe: Recipe) -> bool:
            nonlocal best
            tried = self.launched(lambda launcher: self.run(recipe, launcher, Gauge(()), repeats))
            found = tried.led_by(failure.property).failure
            if not found or found.kind() != failure.kind():
                return False
            if found.is_suspected and not failure.is_suspected:
                return False
            best = tried.led_by(failure.property)
            return True

        last = recipe._replace(sequel=recipe.sequel[-1:])
        # Try without the moves after the burst, then with only the last of them. A failure ends
        # those moves, so the last is its likeliest cause.
        with shrinking():
            for shorter in (last._replace(sequel=()), last)[: len(recipe.sequel)]:
                if fails(length, shorter):
                    recipe = shorter
                    break
        threshold = long_bursts.find_threshold(lambda n: fails(n, recipe), length, self.limits)
        return replace(best, threshold=threshold)


def most_telling(probes: Sequence[Probe], events: Sequence[Key], has_limit: bool) -> list[Recipe]:
    """Return the recipes that deserve a long burst, the simplest first.

    A recipe is chosen if it makes a new attribute grow. "New" is judged separately for each pattern
    of repetition, such as "steady". A recipe without a pattern is more complex, so its attribute
    must be new to all patterns. Spare places go to other moves with the same effects.

    If nothing grows but the code has a large limit, each pattern gets one burst.
    """
    steady = {(p.recipe.repeated, p.grown) for p in probes if p.pattern == "steady"}
    covered: dict[str, set[str]] = {"": set()}  # by pattern; "" has the attributes of all
    chosen = []
    spare: dict[Hashable, Recipe | None] = {}
    for pattern, recipe, grown in probes:
        if not grown or (recipe.is_hurried and (recipe.repeated, grown) in steady):
            continue
        moves = tuple(key for key in (*recipe.setup, *recipe.repeated) if key not in events)
        if not grown <= covered.setdefault(pattern, set()):
            chosen.append(recipe)
            covered[pattern] |= grown
            covered[""] |= grown
            spare[pattern, moves, grown] = None
        elif pattern:
            spare.setdefault((pattern, moves, grown), recipe)
    if has_limit and not chosen:
        return [*{p.pattern: p.recipe for p in probes[::-1] if p.pattern}.values()][::-1]
    others = [*filter(None, spare.values())]
    return [*chosen, *others[: max(0, 2 * len(SEEDS) - len(chosen))]][:MAX_BURSTS]


def sequel_of(recipe: Recipe, moves: Sequence[Key], rng: Random) -> tuple[Key, ...]:
    """Return the moves to make after a burst: all others, shuffled, then the repeated moves.

    All are included since any may bring back an old message.
    """
    others = [key for key in moves if key not in recipe.repeated]
    return *rng.sample(others, len(others)), *recipe.repeated
