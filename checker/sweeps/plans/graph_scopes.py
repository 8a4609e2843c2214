"""Plan the jobs that check a user's model on all small graphs.

There is one job for each scope, set of parameters and world.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import product
from typing import Any

from roamcheck import __version__
from roamcheck.checker.core.loading.factories import as_params
from roamcheck.checker.core.loading.libraries import require_libraries
from roamcheck.checker.core.networks.system import unchecked_lines
from roamcheck.checker.families.networks.system import require_python_model
from roamcheck.checker.hunts.networks.real_runs import with_real_runs
from roamcheck.checker.loader import Target
from roamcheck.checker.scopes.networks.check import check_graph_scopes
from roamcheck.checker.scopes.networks.system import (
    GraphScope,
    GraphScopesSystem,
    load_graph_scopes,
)
from roamcheck.checker.shipping import ShippedTarget, ship
from roamcheck.checker.stored.sweeps.names import name_inputs
from roamcheck.checker.support.options import EngineOptions
from roamcheck.checker.sweeps.jobs import Job, JobList, signature
from roamcheck.checker.sweeps.schema import JobRow
from roamcheck.checker.sweeps.stores.store import SCOPES

from .grid import Combination
from .hunts.networks import distinct_settings, manifest_entry, name_columns, source_inputs
from .rows import JobLimits
from .scopes import ScopePlan, ScopeWorker, scope_columns


@dataclass(frozen=True)
class GraphScopeChecker(ScopeWorker):
    target: ShippedTarget
    settings: Sequence[tuple[Combination, str | None]]  # each configuration's parameters and world
    bounds: Mapping[str, Any]  # further keywords of `load_graph_scopes`
    libraries: dict[str, str] = field(default_factory=dict)

    def load(self, index: int, **bounds: Any) -> GraphScopesSystem:
        combination, world = self.settings[index]
        require_libraries(self.libraries)
        target, context = self.target.unpack()
        keywords = {**self.bounds, **bounds, "params": as_params(combination), "world": world}
        return load_graph_scopes(target, import_context=context, **keywords)

    def size_columns(self, index: int, scope: GraphScope) -> JobRow:
        return {"nodes": scope.nodes}

    def columns(self, index: int, scope: GraphScope) -> JobRow:
        system = self.load(index, nodes=scope.nodes)
        return scope_columns(check_graph_scopes(system, self.options, real_runs=with_real_runs))


def plan_graph_scopes(
    target: Target,
    combinations: Sequence[Combination],
    worlds: Sequence[str],
    max_states: int | None,
    bounds: Mapping[str, Any],
) -> ScopePlan:
    """Return the jobs' plan. `bounds` are passed to `load_graph_scopes`. Raises RoamcheckError."""
    require_python_model(target)
    options = EngineOptions(max_states)
    options.validate("tabled")
    shipped = ship(target, combinations)
    settings = distinct_settings(combinations, worlds)
    checker = GraphScopeChecker((), options, target=shipped, settings=settings, bounds=bounds)
    systems = [*map(checker.load, range(len(settings)))]
    scopes = systems[0].scopes
    names = [name_columns(each, len(worlds) > 1) | {"engine": SCOPES} for each in systems]
    libraries = {name: digest for system in systems for name, digest in system.libraries.items()}
    inputs = {
        **source_inputs(systems[0], shipped, libraries),
        **name_inputs(systems),
        "nodes": [scopes[0].nodes, scopes[-1].nodes],
        "scopes": [scope.label() for scope in scopes],
        "max_states": max_states,
        "properties": sorted(systems[0].selected),
    }
    keys = [signature(inputs, *each, __version__) for each in settings]
    asked = inputs | {
        "labels": [row["label"] for row in names],
        "--world": [*worlds],
        "configurations": [*map(manifest_entry, keys, systems, names)],
    }
    # The cost only orders the jobs, so that the largest does not start last.
    jobs = JobList(
        Job(signature(key, scope.label()), n, (index, scope), cost=scope.nodes, is_large=True)
        for n, ((index, key), scope) in enumerate(product(enumerate(keys), scopes))
    )
    checker = replace(checker, names=names, libraries=libraries)
    notes = unchecked_lines(systems[0].file, systems[0].unchecked_networks)
    return ScopePlan(SCOPES, asked, jobs, JobLimits(seeds=()), checker, notes=notes)
