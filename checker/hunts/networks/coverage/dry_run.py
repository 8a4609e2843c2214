"""Find mistakes in the user's code that random runs would miss, by a few closely watched steps.

A hunt's runs call handlers and properties as plain Python. They would not notice a node that
changes a shared argument, or a property that reads the objects passed to `Network` instead of the
current state. So a dry run comes first: one small network takes a few steps under the guards.
Its seeds are fixed, so every process finds the same warnings.

Warnings that something never happens need all runs, and come from `exercise.py`.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from random import Random

from roamcheck.checker.core.networks.holding_warnings import property_mistakes
from roamcheck.checker.core.networks.idle_properties import idle_properties
from roamcheck.checker.core.networks.system import NetworkSystem
from roamcheck.checker.core.networks.warnings import (
    may_test_nothing,
    stale_reads,
    stamp_warnings,
)
from roamcheck.checker.families.networks.settings import NetworkHunt
from roamcheck.checker.graphs.adjacency import Graph
from roamcheck.checker.graphs.drawing import MAX_NODES
from roamcheck.checker.hunts.networks.execution.launcher import Launcher, ModelCode
from roamcheck.checker.hunts.networks.scheduler.driver import Driver
from roamcheck.checker.hunts.networks.scheduler.fast_hunter import driven_run
from roamcheck.checker.hunts.networks.scheduler.limits import Limits
from roamcheck.checker.hunts.networks.scheduler.swarm import UNIFORM
from roamcheck.model.classes.lowering import ClassNodes
from roamcheck.model.compiler.faults.registry import unused_setting_warnings
from roamcheck.model.compiler.predicates.properties import default_properties
from roamcheck.model.network import kind_of
from roamcheck.nodes.errors import ModelError, RebuildModel, UsageError
from roamcheck.nodes.learned import READS_CLOCK
from roamcheck.nodes.warning_codes import Code, CodedWarning

# The preferred size. With only two nodes, a property that names two nodes would cover the whole
# network.
NODES = 3
# The number of nodes that the dry run takes from a huge graph. Each takes milliseconds to start
# under the guards.
PART_NODES = 16
RUNS = 2  # few, since even the shortest hunt makes these runs
STEPS = 60  # per run, including long pauses; a guarded step costs as much as dozens of plain steps
SET_ORDERS = (Code.SET_ORDER, Code.LIBRARY_SET_ORDER)
EAGER = replace(UNIFORM, eagerness=1, pace=1)


def dry_run_warnings(hunt: NetworkHunt, largest: NetworkSystem) -> list[CodedWarning]:
    """Return the dry run's warnings. `largest` is the system for a graph of the greatest size."""
    if has_flawless_part(hunt, largest):
        return []
    graph = hunt.sample(min(max(NODES, hunt.nodes[0]), hunt.nodes[-1]))
    found: list[CodedWarning] = []
    # Errors are left to the hunt's own runs, which can name a seed that repeats them.
    with suppress(ModelError, UsageError, RebuildModel):
        for warning in dry_run(hunt, largest, graph):
            found.append(warning)
    return found


def has_flawless_part(hunt: NetworkHunt, largest: NetworkSystem) -> bool:
    """Return whether a dry run on a small subgraph of the user's huge graph gives no warning.

    The model need not work on a subgraph, so warnings are reported only from the whole graph.
    """
    if hunt.topology is None or hunt.topology.is_fixed or hunt.nodes[0] <= MAX_NODES:
        return False
    part = hunt.sample(PART_NODES)
    with suppress(ModelError, UsageError, RebuildModel):
        has_all_kinds = node_kinds(hunt.system(part)) == node_kinds(largest)
        return has_all_kinds and not any(dry_run(hunt, largest, part))
    return False


def node_kinds(system: NetworkSystem) -> set[type]:
    return {kind_of(node) for nodes in system.network.initial_nodes() for node in nodes.values()}


def dry_run(hunt: NetworkHunt, largest: NetworkSystem, graph: Graph) -> Iterator[CodedWarning]:
    system = hunt.system(graph)
    network = system.network
    launcher = Launcher(system, ClassNodes).with_guards("this is a dry run")
    if launcher.obstacle is not None:  # such models are searched, which gives the warnings
        return
    names = {*(hunt.selected or default_properties(network))}
    with launcher.guarding():
        code = launcher.code_of(network)
        found = [*code.compiler.code_warnings, *property_mistakes(code.compiler, names)]
        learned = system.learned | READS_CLOCK if code.has_clock else system.learned
        found += unused_setting_warnings(replace(network, late_accepts=False), learned)
        if idle := stateless_properties(code, names):
            # A property may be about nodes that only a larger network has.
            still_idle = stateless_properties(ModelCode(largest, largest.network), names)
            found += filter(still_idle.__contains__, idle)
    yield from found
    is_read = False
    for rng in map(Random, range(RUNS)):
        running = launcher.start(network, graph, rng)
        driven_run(running, Driver.disturb, EAGER, rng, Limits(STEPS, is_stated=True))
        with launcher.guarding():
            found = [*stale_reads(running.layout), *code.builder.guards.warnings()]
            if code.builder.lowering is not None:
                found += code.builder.lowering.own_warnings()
        # The runs draw set orders in their own way, and warn of those that they leave out.
        yield from (text for text in found if text.code not in SET_ORDERS)
        is_read |= running.layout.reads_clock()
    if code.classes is not None and code.has_clock:
        with launcher.guarding():
            found = [*stamp_warnings(network, code.classes, is_read=is_read)]
        yield from found


def stateless_properties(code: ModelCode, names: set[str]) -> list[CodedWarning]:
    if not may_test_nothing(code.compiler):
        return []
    return [*idle_properties(names, {}, code.compiler, code.builder.lowering)]
