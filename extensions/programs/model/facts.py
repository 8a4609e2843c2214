"""List the settings, assumptions and library versions that a verdict on asyncio programs relies on.

A model may be built several times during a check. The steps of each build record their assumptions
in a `Precision`. An assumption is a text and a node, whose name replaces "{}" in the text.

`stand_in_users` names the programs whose own code has read a clock and got a stand-in.
"""

from __future__ import annotations

import platform
import sys
from collections.abc import Iterable, Iterator
from functools import cache
from importlib import metadata
from typing import Any, override

from roamcheck.checker.core.networks.assumptions import assumed as network_assumptions
from roamcheck.checker.core.networks.system import NetworkSystem, RuntimeFacts
from roamcheck.checker.counterexamples.traces.elapsed import format_seconds
from roamcheck.checker.support.facts import Fact, labelled
from roamcheck.checker.support.hash_seed import RANDOM, hash_seed
from roamcheck.checker.support.text import ITEM
from roamcheck.model.compiler.budget import FaultBudget
from roamcheck.model.compiler.faults.registry import crashing
from roamcheck.model.compiler.validation import validate_keywords
from roamcheck.model.network import ALL, Network, sealed_packages
from roamcheck.nodes.analysis.origins import Origin, module_origin
from roamcheck.nodes.class_node import Blueprint
from roamcheck.programs.disk.tree import NEVER_LOST, WHOLE_INIT
from roamcheck.programs.gaps import datagram_orders, start_orders
from roamcheck.programs.kinds import is_program_class
from roamcheck.programs.runtime.hashes import ONE_ORDER
from roamcheck.programs.runtime.precision import Precision
from roamcheck.programs.runtime.readers import LIBRARY_READERS
from roamcheck.programs.runtime.settings import Bounds, Settings
from roamcheck.programs.runtime.sockets.sizes import REAL_SIZES, Sizes
from roamcheck.programs.sealing import sealed_assumption

from .nodes import BUILT_PROGRAMS, ProgramNodes, fault_key

Builds = list[tuple[str, list[Precision]]]  # each program, with what its builds have recorded
UNSEEDED = "the order of sets varies between processes; start Python with PYTHONHASHSEED=0"
UNFAIR_DRAWS = "a random draw in {} may be unlucky forever, which really has probability 0"
BY_HISTORY = (
    "compared by its history of inputs while it holds an unreadable {} (that hides no violation,"
    " but the search ends only if the program does)"
)


class ProgramFacts(RuntimeFacts):
    """The settings and assumptions of one network's programs.

    The constructor raises ModelError if the programs cannot be built.
    """

    def __init__(self, network: Network, has_common_clock: bool = False) -> None:
        """Collect what the builds have left in BUILT_PROGRAMS about the network's programs."""
        blueprints = [
            (name, node)
            for nodes in network.initial_nodes()
            for name, node in nodes.items()
            if isinstance(node, Blueprint) and is_program_class(node.kind)
        ]
        self.is_timed = network.latency is not None or has_common_clock
        # Whether a delay must end before the next timer of a program with `patient=True`. That rule
        # applies only if all programs share a clock and the network has no `latency`.
        self.patience_bounds_delays = has_common_clock and network.latency is None
        # `__init__` may set the settings, so only a program that has been built can tell.
        if any(name not in BUILT_PROGRAMS.get(node, ()) for name, node in blueprints):
            # Reading this property constructs the programs, which registers them.
            ProgramNodes(network, merges_dicts=False).initial_states  # noqa: B018
        built = [(name, BUILT_PROGRAMS[node][name]) for name, node in blueprints]
        self.settings: list[tuple[str, Settings]] = [(name, each.settings) for name, each in built]
        self.bounds = [each.bounds for _, each in built]  # in the same order
        self.sizes = {name: changed_sizes(each.sizes) for name, each in built}
        self.exiting = {name for name, each in built if each.exits_with_main}
        self.by_history = {  # the class that could not be read, by node
            name: each.by_history[name].replace(":", ".")
            for name, each in built
            if name in each.by_history
        }
        users = (name for name, each in built for names in each.stand_in_users if name in names)
        self.stand_in_users = [*dict.fromkeys(users)]
        # Several networks may declare the same node. Take only the builds that were made with this
        # network's faults.
        builds = [(name, each.precisions.get(fault_key(network), [])) for name, each in built]
        assumed = [*self.clock_assumptions(builds), *observed_assumptions(builds)]
        may_crash = bool(network.crashes or network.moves or network.may)  # a move may crash
        # NEVER_LOST and WHOLE_INIT are assumptions about crashes. Omit them if nothing can crash.
        idle = () if may_crash else (NEVER_LOST, WHOLE_INIT)
        assumed += crash_moments(network, [name for name, _ in built])
        # Add the version to each assumption about a *sealed* package, whose insides are not
        # checked. Steps leave the version out, since it may have to be read from a file.
        releases = {
            sealed_assumption(name): sealed_assumption(f"{name} {version_of(name)}")
            for name in sys.modules.keys() & sealed_packages(network)
        }
        assumed = [(releases.get(text, text), name) for text, name in assumed]
        self.assumed = merged(each for each in assumed if each[0] not in idle)
        of_readers = {reader.assumption for reader in LIBRARY_READERS.values()}
        unfair = [(UNFAIR_DRAWS, n) for n, made in builds if any(n in p.drawing for p in made)]
        self.assumed_by_cycles = merged(
            [*(each for each in assumed if each[0] in of_readers), *unfair]
        )
        self.hash_seed = hash_seed()
        self.libraries = library_versions({p for _, each in built for p in each.packages})

    def clock_assumptions(self, builds: Builds) -> Iterator[tuple[str, str]]:
        """Yield (assumption, program) for the programs that have read a clock or set a timer.

        One assumption is that no time passes between timers, unless `tick` or `latency` is set.
        Another is that no property or C code tests the type of a stand-in, which would go
        unnoticed.
        """
        for (name, settings), (_, precisions) in zip(self.settings, builds, strict=True):
            has_read = any(name in each.stand_in_users for each in precisions)
            has_timer = any(name in each.timer_functions for each in precisions)
            if (has_read or has_timer) and not settings.tick and not self.is_timed:
                yield "no time passes between timers in {} (no tick)", name
            if settings.patient and self.patience_bounds_delays:
                yield "no delay outlasts the next timer of {} (patient=True)", name
        for name in self.stand_in_users:
            yield "no property or C code tests the type of a clock reading of {}", name

    @override
    def heading(self, system: NetworkSystem) -> list[str]:
        """Return the lines above the verdicts: the settings, and then one line per assumption."""
        # The phrases rely on valid options, and the model may not have been compiled yet.
        validate_keywords(system.network)
        # The network's assumptions come first. `learned` is what the builds have found out.
        phrases = *network_assumptions(system.network, system.learned), *self.assumed
        return [
            *self.lines(compares_states=not system.learned.has_common_clock),
            Fact("assumes", "", "assumes:"),
            *(Fact("assumes", each, ITEM + each) for each in phrases),
        ]

    def lines(self, compares_states: bool) -> Iterator[str]:
        """Yield each setting once, beside the programs that have it, and then the releases."""
        # The programs by phrase. The inner dicts serve as ordered sets.
        owners: dict[str, dict[str, None]] = {}
        for (name, settings), bounds in zip(self.settings, self.bounds, strict=True):
            phrases = *setting_phrases(settings), *bound_phrases(bounds)
            phrases += tuple(f"{key}={size}" for key, size in self.sizes[name].items())
            phrases += ("exits_with_main",) * (name in self.exiting)
            if compares_states and name in self.by_history:
                phrases += (BY_HISTORY.format(self.by_history[name]),)
            for phrase in phrases:
                owners.setdefault(phrase, {})[name] = None
        # Phrases that apply to the same programs share a line.
        groups: dict[tuple[str, ...], list[str]] = {}
        for phrase, names in owners.items():
            groups.setdefault((*names,), []).append(phrase)
        for group, shared in groups.items():
            line = f"program{'s' * (len(group) > 1)} {', '.join(group)}: {'; '.join(shared)}"
            yield labelled("settings", line)
        releases = (f"{name} {version}" for name, version in self.libraries.items())
        yield labelled(
            "runs", f"on {', '.join([f'Python {platform.python_version()}', *releases])}"
        )
        # Only one order of each set was tried, and without a fixed seed it is not reproducible.
        if ONE_ORDER in self.assumed and self.hash_seed == RANDOM:
            yield UNSEEDED

    @override
    def to_json(self) -> dict[str, Any]:
        """Return the settings, assumptions and versions as fields of the JSON result.

        A program's bounds, TCP sizes and `exits_with_main` appear only if it has set them.
        `by_history` has the programs that hold an unreadable object, with that object's class.
        """
        return {
            "programs": {
                name: settings._asdict()
                | {k: v for k, v in bounds._asdict().items() if v}
                | self.sizes[name]
                | ({"exits_with_main": True} if name in self.exiting else {})
                for (name, settings), bounds in zip(self.settings, self.bounds, strict=True)
            },
            "compared_by_history": self.by_history,
            "clock_stand_ins": self.stand_in_users,
            "program_assumptions": self.assumed,
            "hash_seed": self.hash_seed,
            "python": platform.python_version(),
            "libraries": self.libraries,
        }


def crash_moments(network: Network, programs: list[str]) -> Iterator[tuple[str, str]]:
    """Yield (assumption, program) to say at which moments each program may crash.

    A crash within a step needs both a budget in `crashes` and `atomic_handlers=False`.
    """
    may_crash = crashing(network, {*programs})
    option = " (atomic_handlers=True)" if network.atomic_handlers else ""
    for name in programs:
        if not network.atomic_handlers and FaultBudget(network, "crashes").limit(name):
            yield "a crash of {} may cut a step at any send, note or disk write", name
        elif name in may_crash:
            yield "a crash of {} falls only between steps, not at every await" + option, name


def observed_assumptions(builds: Builds) -> list[tuple[str, str]]:
    """Return each assumption that a step has relied on, with its node, sorted by text.

    Steps record most of them in `assumed`. One is added here: that a program's peer starts first.
    It applies if, in every run, the peer's port was open for the program's first attempt to
    connect, or for its first datagram.
    """
    observed = []
    for name, precisions in builds:
        for precision in precisions:
            observed += [(text, name) for text, nodes in precision.assumed.items() if name in nodes]
        answers = {each for p in precisions for each in p.first_answers if each.node == name}
        observed += start_orders(answers)
        observed += datagram_orders(name, precisions)
    return sorted(observed, key=lambda pair: pair[0])


def merged(assumptions: Iterable[tuple[str, str]]) -> list[str]:
    """Return one line for each assumption, which names all the nodes that rely on it."""
    # The inner dicts serve as ordered sets.
    nodes: dict[str, dict[str, None]] = {}
    for text, name in assumptions:
        nodes.setdefault(text, {})[name] = None
    return [text.replace("{}", ", ".join(names)) for text, names in nodes.items()]


def setting_phrases(settings: Settings) -> Iterator[str]:
    """Word the settings that are in effect, for the heading of the verdicts.

    `overlaps`, how often an input may reach a busy loop, is always stated, since even its default
    is a limit. `tick` advances the clock between timers, and `hosts` maps host names to nodes.
    """
    yield f"overlaps={'ALL' if settings.overlaps == ALL else settings.overlaps}"
    if settings.patient:
        yield "patient (timers wait for messages in flight)"
    if settings.horizon not in (None, ALL):
        yield f"horizon={format_seconds(settings.horizon or 0)} (longer timers never fire)"
    if settings.tick:
        yield f"tick={format_seconds(settings.tick)}"
    if settings.hosts:
        yield f"hosts {', '.join(f'{host} = {node}' for host, node in settings.hosts.items())}"


def changed_sizes(sizes: Sizes) -> dict[str, float | str]:
    """Return the TCP segment and window sizes that differ from the defaults, by setting."""
    pairs = zip(Sizes._fields, sizes, REAL_SIZES, strict=True)
    return {name: "ALL" if size == ALL else size for name, size, real in pairs if size != real}


def bound_phrases(bounds: Bounds) -> Iterator[str]:
    """Word the settings that keep timers from firing, since the verdict holds only within them."""
    if bounds.clock_limit not in (None, ALL):
        yield f"clock_limit={format_seconds(bounds.clock_limit or 0)} (later timers never fire)"
    if bounds.dormant_timers:
        yield f"dormant_timers {', '.join(bounds.dormant_timers)} (their timers never fire)"


def library_versions(packages: Iterable[str]) -> dict[str, str]:
    """Return the version of each of these top-level packages that is an imported library.

    The user's own modules and the standard library have no release of their own to state.
    """
    imported = sorted(sys.modules.keys() & packages)
    libraries = [name for name in imported if module_origin(name) is Origin.LIBRARY]
    return {name: version_of(name) for name in libraries}


def version_of(package: str) -> str:
    """Return the release of an imported package. `vars` avoids a module's `__getattr__`."""
    # Prefer `__version__`: the installer's record may be of another copy, later on the path.
    if isinstance(version := vars(sys.modules[package]).get("__version__"), str):
        return version
    return installed_version(package)


@cache
def installed_version(package: str) -> str:
    """Return the release that the installer has recorded. It is cached, since this reads files."""
    try:
        return metadata.version(package)
    except metadata.PackageNotFoundError:  # its distribution may have another name
        names = metadata.packages_distributions().get(package)
        return metadata.version(names[0]) if names else "(unknown version)"
