"""What the verdicts on programs depend on: their settings, and the releases that ran them."""

from __future__ import annotations

import platform
import sys
from collections.abc import Iterable, Iterator
from functools import cache
from importlib import metadata
from typing import Any

from roamcheck.checker.core.networks.assumptions import RuntimeFacts
from roamcheck.checker.core.traces.elapsed import format_seconds
from roamcheck.model.network import ALL, Network
from roamcheck.nodes.analysis.origins import Origin, module_origin
from roamcheck.nodes.class_node import Blueprint
from roamcheck.programs.runtime.settings import Bounds, Settings

from .nodes import BUILT_PROGRAMS, BuiltProgram, ProgramNodes


class ProgramFacts(RuntimeFacts):
    """The facts about one network. Raises ModelError if its programs cannot be built."""

    def __init__(self, network: Network) -> None:
        blueprints = [
            (name, node)
            for nodes in network.initial_nodes()
            for name, node in nodes.items()
            if isinstance(node, Blueprint) and node.kind.__runtime__.has_event_loop
        ]
        self.is_timed = network.latency is not None
        # `__init__` may set the settings, so only a program that has been built can tell.
        if any(name not in BUILT_PROGRAMS.get(node, ()) for name, node in blueprints):
            ProgramNodes(network, merges_dicts=False).initial_states  # noqa: B018
        built = [(name, BUILT_PROGRAMS[node][name]) for name, node in blueprints]
        self.settings: list[tuple[str, Settings]] = [(name, each.settings) for name, each in built]
        self.bounds = [each.bounds for _, each in built]  # in the same order
        self.exiting = {name for name, each in built if each.exits_with_main}
        self.by_history = {  # the class that could not be read, by node
            name: each.by_history[name].replace(":", ".")
            for name, each in built
            if name in each.by_history
        }
        self.has_stream_server = any(
            name in names for name, each in built for names in each.stream_servers
        )
        exposed = (name for name, each in built for names in each.exposed if name in names)
        self.exposed = [*dict.fromkeys(exposed)]
        self.assumed = stated_assumptions(built)
        self.libraries = library_versions({p for _, each in built for p in each.packages})

    def lines(self) -> Iterator[str]:
        """Yield a line for each group of programs with the same settings, and the releases."""
        groups: dict[str, dict[str, None]] = {}
        for (name, settings), bounds in zip(self.settings, self.bounds, strict=True):
            phrases = *setting_phrases(settings), *bound_phrases(bounds)
            phrases += ("exits_with_main",) * (name in self.exiting)
            groups.setdefault("; ".join(phrases), {})[name] = None
        for text, names in groups.items():
            yield f"program{'s' * (len(names) > 1)} {', '.join(names)}: {text}"
        untimed = dict.fromkeys(name for name, each in self.settings if not each.tick)
        if untimed and not self.is_timed:
            is_partial = any(each.tick for _, each in self.settings)
            where = f" in {', '.join(untimed)}" * is_partial
            yield f"no tick{where}: no time passes between timers"
        if self.exposed:
            yield (
                f"clock readings in {', '.join(self.exposed)} stand in for floats: no property"
                " tests their type, and no C code silently treats them differently"
            )
        yield from self.assumed
        if self.has_stream_server:
            yield "no_exception ignores a start_server handler whose own client hangs up"
        for name, kind in self.by_history.items():
            yield (
                f"{name} is compared by its history of inputs while it holds an unreadable {kind};"
                " that hides no violation, but the search ends only if the program does"
            )
        releases = (f"{name} {version}" for name, version in self.libraries.items())
        yield f"on {', '.join([f'Python {platform.python_version()}', *releases])}"

    def to_json(self) -> dict[str, Any]:
        return {
            "programs": {
                name: settings._asdict()
                | {k: v for k, v in bounds._asdict().items() if v}
                | ({"exits_with_main": True} if name in self.exiting else {})
                for (name, settings), bounds in zip(self.settings, self.bounds, strict=True)
            },
            "compared_by_history": self.by_history,
            "clock_stand_ins": self.exposed,
            "program_assumptions": self.assumed,
            "python": platform.python_version(),
            "libraries": self.libraries,
        }


def stated_assumptions(built: Iterable[tuple[str, BuiltProgram]]) -> list[str]:
    """Return a line for each assumption that a step has relied on; see `Precision.assume`."""
    nodes: dict[str, dict[str, None]] = {}
    for name, program in built:
        for assumed in program.assumed:
            for text in (text for text, names in assumed.items() if name in names):
                nodes.setdefault(text, {})[name] = None
    return [text.replace("{}", ", ".join(names)) for text, names in sorted(nodes.items())]


def setting_phrases(settings: Settings) -> Iterator[str]:
    yield f"overlaps={'ALL' if settings.overlaps == ALL else settings.overlaps}"
    if settings.patient:
        yield "patient (timers wait for messages in flight)"
    if settings.horizon not in (None, ALL):
        yield f"horizon={format_seconds(settings.horizon or 0)} (longer timers never fire)"
    if settings.tick:
        yield f"tick={format_seconds(settings.tick)}"
    if settings.hosts:
        yield f"hosts {', '.join(f'{host} = {node}' for host, node in settings.hosts.items())}"


def bound_phrases(bounds: Bounds) -> Iterator[str]:
    if bounds.clock_limit not in (None, ALL):
        yield f"clock_limit={format_seconds(bounds.clock_limit or 0)} (later timers never fire)"
    if bounds.dormant_timers:
        yield f"dormant_timers {', '.join(bounds.dormant_timers)} (their timers never fire)"


def library_versions(packages: Iterable[str]) -> dict[str, str]:
    """Return the version of each of these top-level packages that is an imported library."""
    imported = sorted(sys.modules.keys() & packages)
    libraries = [name for name in imported if module_origin(name) is Origin.LIBRARY]
    return {name: version_of(name) for name in libraries}


def version_of(package: str) -> str:
    # The module knows best: another release may be installed behind it on the path.
    if isinstance(version := vars(sys.modules[package]).get("__version__"), str):
        return version
    return installed_version(package)


@cache
def installed_version(package: str) -> str:
    try:
        return metadata.version(package)
    except metadata.PackageNotFoundError:  # its distribution may have another name
        names = metadata.packages_distributions().get(package)
        return metadata.version(names[0]) if names else "(unknown version)"
