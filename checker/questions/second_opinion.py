"""Cross-check a proof that routes form no loops, by briefly searching for a real loop.

The prover may have bugs, and a proof cannot be replayed like a counterexample. So every answer is
followed by a short exhaustive check and a short hunt. These use real values instead of symbols, and
expose a false proof if its loop is easy to reach.

After a successful proof, they are limited by steps, not seconds. Otherwise a busy machine could
pass a model that an idle one fails.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import fields, replace
from functools import partial
from random import Random

from roamcheck.checker.core.check import CheckSetup
from roamcheck.checker.core.check_system import check_system
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.results.result import Result
from roamcheck.checker.families.networks.findings import GraphFinding
from roamcheck.checker.families.networks.graph_use import built_graph
from roamcheck.checker.families.networks.settings import NetworkHunt
from roamcheck.checker.families.sizes import counted
from roamcheck.checker.graphs.adjacency import Graph
from roamcheck.checker.graphs.topology import Topology
from roamcheck.checker.hunts.networks.graph_hunter import GraphRun
from roamcheck.checker.hunts.networks.search import GraphSearch
from roamcheck.checker.hunts.networks.system import GraphSystem, load_network_hunt
from roamcheck.checker.proofs.acyclic.answers import VIOLATED, Obstacle, Verdict
from roamcheck.checker.proofs.acyclic.premises import acyclic_properties
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.support.text import plural
from roamcheck.checker.verdicts.failures import NO_EXCEPTION
from roamcheck.nodes.errors import ModelError, UsageError

# The limits of the searches. Together, the searches cost less than a small router's proof.
CHECKED_STATES = 2_000
HUNTED_STEPS = 4_000  # no new run begins after this total number of steps
HUNTED_RUNS = 100
STEPS_PER_NODE = 200  # limits one run, so that periodic timers cannot use up all steps

MAP_STEPS = 40_000  # replaces `HUNTED_STEPS` on the user's graph, which is larger and matters most
CHECKED_NODES = 8  # a larger network is slow to compile, and its first states show little
SECONDS_AFTER_FAILURE = 5  # after a failed proof, a time limit cannot cause a false pass


class TolerantHunt(NetworkHunt):
    """A hunt that replaces a random graph if the model refuses it or lacks the property on it."""

    def draw(self, sizes: range, rng: Random) -> Graph:
        graph = super().draw(sizes, rng)
        with suppress(ModelError):
            if acyclic_properties(self.network(graph)).keys() >= {*self.selected}:
                return graph
        return super().draw(sizes[:1], Random(0))  # a graph that the model has accepted before


class LoopSearch(GraphSearch):
    """A hunt that goes on after an exception, which may come before any loop."""

    def __init__(self, system: GraphSystem, verdict: Verdict, most_steps: int | None) -> None:
        seconds = SECONDS_AFTER_FAILURE if most_steps is None else None
        super().__init__(system, examples=HUNTED_RUNS, seconds=seconds, first=True)
        self.verdict = verdict
        self.most_steps = most_steps

    def is_over(self) -> bool:
        return super().is_over() or (self.most_steps is not None and self.steps >= self.most_steps)

    def is_enough(self, finding: GraphFinding) -> bool:
        return any(each.property == self.verdict.name for each in finding.failures)

    def count_failures(self, seed: int, run: GraphRun) -> None:
        """Count only loops and the first exception, since shrinking other failures wastes time."""
        needs_exception = self.verdict.exception is None and not self.findings
        if needs_exception or any(each.property == self.verdict.name for each in run.failures):
            super().count_failures(seed, run)


class SecondOpinion:
    """Searches for a real loop, and updates one verdict with the outcome.

    `hunt` draws random graphs. `load` is `load_network_hunt`, bound to the model.
    """

    def __init__(
        self, verdict: Verdict, passes: bool, hunt: NetworkHunt, load: Callable[..., GraphSystem]
    ) -> None:
        self.verdict = verdict
        self.passes = passes
        self.hunt = hunt
        self.load = load

    def run(self, given: Topology | None) -> None:
        verdict = self.verdict
        own = self.own_system()
        graph = {} if own is None else built_graph(own.network)
        hunts = [partial(self.search, given)]
        if len(graph) > CHECKED_NODES:
            own = None
            if given is None:
                hunts.append(partial(self.search, Topology(graph)))
        check = partial(self.check, own)
        # The check is cheaper. But if a loop is likely, the user wants to see it on the given map.
        for search in (check, *hunts) if self.passes else (*hunts, check):
            try:
                search()
            except (ModelError, UsageError) as error:
                if self.passes:  # or else the verdict already says what is in the way
                    verdict.retract()
                    reason = f"the second opinion refuses the model: {error}"
                    verdict.obstacle = Obstacle(reason, advice="")
                    return
            if verdict.answer == VIOLATED:
                return

    def own_system(self) -> NetworkSystem | None:
        """Return the model's default network, or None if there is none with the property."""
        with suppress(ModelError, UsageError):
            system = self.hunt.factory.system(self.hunt.params).assuming(**self.hunt.overrides)
            network = system.network
            if any(network.initial_nodes()) and self.verdict.name in acyclic_properties(network):
                return system
        return None

    def check(self, own: NetworkSystem | None) -> None:
        sizes = self.sizes()
        if own is None and not sizes:
            return
        size = sizes.start
        system = self.hunt.system(self.hunt.sample(size)) if own is None else own
        options = EngineOptions(max_states=CHECKED_STATES, audit=0)
        setup = CheckSetup(diagnoses=False, tries_assumptions=False)
        result = check_system(system.select([self.verdict.name]), options=options, setup=setup)
        where = plural(size, "node") if own is None else "its network"
        self.record(result, f"{plural(result.stats.states, 'state')} of {where}")

    def search(self, topology: Topology | None) -> None:
        verdict = self.verdict
        sizes = self.sizes() if topology is None else topology.sizes()
        if not sizes or (topology is not None and not self.has_property(topology.graph)):
            return
        budget = HUNTED_STEPS if topology is None else MAP_STEPS
        system = self.load(
            nodes=sizes,
            topology=topology,
            properties=[verdict.name],
            max_steps=min(STEPS_PER_NODE * sizes[-1], budget) if self.passes else None,
        )
        if topology is None:
            settings = {each.name: getattr(system.hunt, each.name) for each in fields(system.hunt)}
            system = replace(system, hunt=TolerantHunt(**settings))
        search = LoopSearch(system, verdict, budget if self.passes else None)
        result = search.run()
        where = counted(sizes, "node") if topology is None else "the map"
        self.record(result, f"{plural(search.runs, 'run')} on {where}")

    def sizes(self) -> range:
        """Return the sizes of random graphs that have the property, within the verdict's bound."""
        hunt = self.hunt
        valid = {size for size in hunt.nodes if self.has_property(hunt.sample(size))}
        if not valid:
            return range(0)
        least = most = min(valid)
        peers = self.verdict.peers if self.passes else None
        while most + 1 in valid and (peers is None or most <= peers):
            most += 1
        return range(least, most + 1)

    def has_property(self, graph: Graph) -> bool:
        with suppress(ModelError, UsageError):
            return self.verdict.name in acyclic_properties(self.hunt.system(graph).network)
        return False

    def record(self, result: Result, tried: str) -> None:
        """Update the verdict from a search. Only a failure with a replayed trace counts."""
        verdict = self.verdict
        verdict.tried += (tried,)
        failed = [name for name in result.traces if result[name].failed]
        if verdict.name in failed:
            if self.passes:
                verdict.retract()
            verdict.answer = VIOLATED
            verdict.peers = None
            verdict.hunt = result
        elif NO_EXCEPTION in failed and verdict.exception is None:
            verdict.exception = result
        if result.stats.interrupted:
            raise KeyboardInterrupt


def second_opinion_on(
    target: object, params: Mapping[str, object]
) -> Callable[[Verdict, bool, NetworkHunt, Topology | None], None]:
    """Return the `second_opinion` of `prove_model` for this model."""
    load = partial(load_network_hunt, target, params=params)
    return lambda verdict, passes, hunt, given: SecondOpinion(verdict, passes, hunt, load).run(
        given
    )
