"""Load a user's network with the settings under which a trace or a folder of logs was recorded."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from roamcheck.checker.core.loading.factories import stored_params
from roamcheck.checker.core.loading.projects import FILE_TARGET
from roamcheck.checker.core.results.recorded import replay_recording, starts_in
from roamcheck.checker.core.system import System
from roamcheck.checker.core.unstated import ASSUMPTIONS
from roamcheck.checker.counterexamples.traces.stored.recording import Recording
from roamcheck.checker.stored import network_reader
from roamcheck.checker.stored.network_settings import (
    former_defaults,
    former_pairing,
    possible_monitors,
    possible_worlds,
    with_former_runtime,
)
from roamcheck.checker.support.options import without_unset
from roamcheck.checker.support.storage.files import FileError
from roamcheck.model.compiler.faults.ticks import Scale
from roamcheck.model.compiler.predicates.properties import declared_properties, default_properties
from roamcheck.model.network import ALL, PROGRAM_SETTINGS, Network
from roamcheck.nodes.errors import ReplayMismatch, UsageError
from roamcheck.nodes.learned import NOTHING_LEARNED, Learned
lazy from roamcheck.checker.support.storage.branch_limits import read_settings

from .loading import load_network
from .system import UNNAMED, NetworkSystem


def load_network_recording(
    path: str, recording: network_reader.NetworkRecording, target: Any, any_name: bool
) -> tuple[NetworkSystem, network_reader.NetworkRecording]:
    """Load `target` with a trace's settings, and return the system and the updated recording.

    If the trace omits a setting, its values are tried until one gives the recorded initial state.
    """
    system = system_for_network_trace(path, recording.inputs, target, any_name)
    if tried := recording.inputs.get("tried"):
        system = system.trying(valid_changes(path, tried))
    if recording.inputs.get("unbounded_moves"):
        system = system.with_unbounded_moves()
    usual = default_properties(system.network)
    name = recording.header.property
    if name and name not in usual and name in dict(declared_properties(system.network)):
        system = system.select([*usual, name])
    # The state layout depends on two things that a trace may omit: whether nodes open links, and
    # the `world` setting. So try each combination.
    variants = [system, *(system.assuming(**each) for each in possible_monitors(system.network))]
    if not isinstance(target, System):
        worlds = possible_worlds(recording.inputs)
        variants += [system.assuming(world=world) for world in worlds if world != system.world]
    variants += [variant.with_learned(Learned(has_dialling=True)) for variant in variants]
    variants = [as_recorded(variant, recording.inputs) for variant in variants]
    recording = replace(recording, is_edited=is_edited(variants[0], recording))
    if recording.is_unconfirmed:  # it records no state to match
        return variants[0], recording
    matching = (v for v in variants if v.with_model(partial(starts_in, recording)))
    system = with_former_defaults(next(matching, variants[0]), recording)
    if places := recording.inputs.get("excluded_failures"):
        system = with_needed_exclusions(system, tuple(places), recording)
    return system, recording


def valid_changes(path: str, tried: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return a trace's entry for `NetworkSystem.tried`. Raises FileError if it is malformed."""
    keywords = [each.keyword for each in ASSUMPTIONS]
    for keyword, value in tried.items():
        if keyword not in keywords or isinstance(value, dict) != (keyword in PROGRAM_SETTINGS):
            raise FileError(f"{path}: tried has an invalid entry {keyword!r}")
    return tried


def as_recorded(system: NetworkSystem, inputs: Mapping[str, Any]) -> NetworkSystem:
    """Return the system, set up to build the same model as the search that wrote a trace.

    The trace's header, `inputs`, has the facts that this search learned about the user's code. Step
    indices and states depend on them.
    """
    is_explicit = bool(inputs.get("explicit_duplicates"))
    ordered_classes = inputs.get("keeps_dict_order")  # None: no dict order was merged
    learned = Learned(
        explicit_duplicates=is_explicit,
        persistent_messages=not is_explicit,
        ordered_classes=frozenset(ordered_classes or ()),
        parallel_connections=inputs.get("lanes") or 1,
        runtime_settings=read_settings(inputs.get("clocks") or {}),
    )
    tick = inputs.get("tick_microseconds")
    if tick and (horizon := inputs.get("horizon_ticks")):
        learned |= Scale(tick, horizon).as_learned()
    elif tick:
        learned |= Learned(durations=frozenset({tick}))
    if system.network.blueprints():
        system = replace(system, merges_dicts=ordered_classes is not None, excluded_failures=())
    if pairing := former_pairing(inputs):
        system = replace(system, pairing=pairing)
    return system.with_learned(with_former_runtime(inputs, system.runtime, learned))


def with_former_defaults(
    system: NetworkSystem, recording: network_reader.NetworkRecording
) -> NetworkSystem:
    """Return the system with the defaults of the trace's release, if the trace replays with them.

    A trace does not store the defaults of the library that built its network.
    """
    if keywords := former_defaults(recording.inputs, system.network):
        former = system.assuming(**keywords)
        if replayed_text(former, recording) is not None:
            return former
    return system


def replayed_text(system: NetworkSystem, recording: Recording) -> str | None:
    """Return the trace as replayed in `system`, or None if it does not replay there."""
    try:
        return str(replay_recording(system, recording))
    except ReplayMismatch:
        return None


def with_needed_exclusions(
    system: NetworkSystem, places: tuple[str, ...], recording: Recording
) -> NetworkSystem:
    """Return the system with the steps that raise at `places` pruned, if the replay needs that.

    `places` are the source locations at which the recorded search pruned exceptions. Pruning can
    affect a replay, since an exception in `start` or across a synchronous link hides the step's
    other outcomes. The system is unchanged if the pruned replay fails, or prints the same trace.
    """
    excluding = replace(system, excluded_failures=places)
    pruned = replayed_text(excluding, recording)
    return system if pruned in (None, replayed_text(system, recording)) else excluding


def system_for_network_trace(
    path: str, inputs: Mapping[str, Any], target: Any, any_name: bool
) -> NetworkSystem:
    """Load `target` with the parameters, world and loss budget of the trace at `path`.

    `inputs` comes from the trace's header; its "set" holds the parameters as text. A system that is
    already loaded keeps its own settings. Raises UsageError if the trace is of another network,
    unless `any_name` is set.
    """
    if isinstance(target, NetworkSystem):
        return replace(target, selected=(), learned=NOTHING_LEARNED)
    name = inputs["network"]
    if match := FILE_TARGET.fullmatch(name):  # an old checkpoint's trace names the file too
        name = match[2] or UNNAMED
    params = {} if isinstance(target, Network) else stored_params(inputs)
    system = load_network(target, params, name)
    if not any_name and name != system.name and UNNAMED not in (name, system.name):
        raise UsageError(f"{path} is a trace of the network {name}, not of {system.name}")
    losses = ALL if inputs.get("losses") == "ALL" else inputs.get("losses")
    if (keyed := read_keyed_losses(path, inputs)) is not None:
        losses = keyed or 0
    return system.assuming(**without_unset({"world": inputs.get("world"), "losses": losses}))


def is_edited(system: System, recording: network_reader.NetworkRecording) -> bool:
    """Return whether the model is known to have changed since the trace was recorded."""
    recorded = recording.inputs.get("model_digest")
    if not recorded or not isinstance(system, NetworkSystem) or system.project is None:
        return False
    hashes = system.project.sources, *system.project.former_sources
    # Some commands make the queues unbounded before they record a trace. That changes the digest,
    # but is no edit.
    systems = system, system.without_capacity()
    return all(recorded != each.digest_with(sources) for each in systems for sources in hashes)


def read_keyed_losses(path: object, data: Mapping[str, Any]) -> dict[Any, float] | None:
    """Return the mapping that `stored_losses` wrote, if it wrote one. Raises FileError."""
    if (entries := data.get("keyed_losses")) is None:
        return None
    losses: dict[Any, float] = {}
    for entry in entries if isinstance(entries, list) else [None]:
        match entry:
            case [str() | [str(), str()] as key, int() | "ALL" as count]:
                losses[key if isinstance(key, str) else (*key,)] = ALL if count == "ALL" else count
            case _:
                raise FileError(f'{path}: keyed_losses must be a list such as [[["a", "b"], 1]]')
    return losses


def with_logged_losses(system: NetworkSystem, logged: float | Mapping[Any, float]) -> NetworkSystem:
    """Return the system with its loss budget raised to cover `logged`, from a run's manifest."""
    own = system.network.losses
    if isinstance(own, Mapping) and isinstance(logged, Mapping):
        if own.keys() == logged.keys():
            logged = {key: max(limit, logged[key]) for key, limit in own.items()}
    elif isinstance(own, Mapping):
        logged = logged or own
    elif isinstance(logged, Mapping):
        logged = max(own, sum(logged.values())) if own else logged
    else:
        logged = max(own, logged)
    return system if logged == own else system.assuming(losses=logged)
