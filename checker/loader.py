"""Turn a target into a `System`. This is the only module that tells the kinds of input apart.

The code for scenarios and stored traces is imported on demand, which shortens the start-up.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeAlias, TypedDict, Unpack

from roamcheck.model import formats
from roamcheck.model.network import ALL, Network
from roamcheck.model.worlds import WORLDS
from roamcheck.nodes.class_caches import forget_classes
from roamcheck.nodes.errors import UsageError

from .core.loading.factories import as_params
from .core.loading.projects import FILE_TARGET
from .core.networks import system as networks
from .core.networks.loading import LocatedTarget, load_network, without_unset
from .core.networks.system import NetworkSystem
from .core.storage.files import FileError, exists, read_text
from .core.support.options import require_integer, require_known
from .core.system.system import System
from .core.traces.folder import read_header
from .core.traces.trace import Trace

if TYPE_CHECKING:
    from roamcheck.model.scenario import Scenario

    from .core.traces.recording import Recording
    from .pubsub.config import ScenarioConfig
    from .pubsub.trace_format import Header
    from .pubsub.variants.variant import ProtocolChoice

Target: TypeAlias = "Network | Callable[..., Network] | Scenario | System | str | os.PathLike[str]"

MODULE_TARGET = re.compile(r"(?=.*[.:])([^\W\d]\w*(?:\.[^\W\d]\w*)*)(?::(\w+))?")
LOG_MANIFESTS = (formats.SCENARIO_MANIFEST, networks.LOG_MANIFEST)


class ScenarioOptions(TypedDict, total=False):
    """The options of `load` that apply only to TOML scenarios."""

    protocol: ProtocolChoice | None
    readings: str | None
    reading: Mapping[str, str] | None
    assumptions: Mapping[str, str] | None
    repeats: int | None
    periods: int | None
    mutant: str | None


LOAD_OPTIONS = ("params", "world", "losses", *ScenarioOptions.__annotations__)


def load(
    target: Target,
    *,
    params: Mapping[str, object] | None = None,
    world: str | None = None,
    losses: float | Mapping[Any, float] | None = None,
    **scenario: Unpack[ScenarioOptions],
) -> System:
    """Return the `System` for a network or scenario.

    `target` is a `Network`, a function that returns one, "file.py[:name]",
    "package.module[:name]", a TOML file, or the name of a bundled scenario. `params` are the
    function's arguments. `world` and `losses` override the model's own values.

    Raises UsageError for an option that does not apply, and ModelError if the model is broken.
    """
    require_known("load", scenario, LOAD_OPTIONS)
    if world not in (None, *WORLDS):
        raise UsageError(f"unknown world {world!r}; choose from {', '.join(WORLDS)}")
    if params is not None and not isinstance(params, Mapping):
        raise UsageError(f"params must be a mapping from names to values, got {params!r}")
    overrides: dict[str, Any] = without_unset({"world": world, "losses": losses})
    options = without_unset(scenario)
    if isinstance(target, System):
        if rejected := [*overrides, *options, *(["params"] if params else [])]:
            raise UsageError(
                f"{rejected[0]} cannot be applied to a loaded model; pass it to load()"
            )
        return target
    forget_classes()
    target = os.fspath(target) if isinstance(target, os.PathLike) else target
    if is_python(target):
        # Every remaining option is for scenarios. An assumption is reported by its own name.
        if rejected := [*(options.pop("assumptions", None) or ()), *options]:
            raise UsageError(
                f"--{rejected[0]} applies only to TOML scenarios; configure a network with"
                " Network(...) or --set"
            )
        # ALL (unlimited losses) is infinity, the only non-integer allowed.
        if isinstance(losses, Mapping):
            overrides["losses"] = dict(losses)  # an empty one counts too
        elif losses != ALL:
            require_integer("losses", losses, 0)
        return load_network(target, params or {}).assuming(**overrides)
    return configure_scenario(target, params, {**overrides, **options})


def is_python(target: object) -> bool:
    """Return whether a target denotes a Python network, and not a TOML scenario or data file.

    A `LocatedTarget` is one whose Python project is already known.
    """
    if not isinstance(target, str):
        return isinstance(target, Network) or callable(target)
    if isinstance(target, LocatedTarget):
        return True
    # A file name such as "ring.toml" also has the form of a dotted module name.
    is_data = target.endswith((".toml", ".jsonl", ".json")) or exists(target)
    return bool(FILE_TARGET.fullmatch(target) or (MODULE_TARGET.fullmatch(target) and not is_data))


def takes_params(target: object) -> bool:
    """Return whether `--set` applies to the target."""
    return is_python(target)


def require_scenario(target: str, feature: str) -> None:
    """Raise UsageError unless `feature`, which is specific to the papers, applies to `target`."""
    if is_python(target):
        raise UsageError(
            f"{feature} applies only to the published protocols and their TOML scenarios, not to"
            f" {target}"
        )


def scenario_system(config: ScenarioConfig, **fields: Any) -> System:
    """Return the system of a scenario that is already configured."""
    from .pubsub.system import ScenarioSystem

    return ScenarioSystem(config, **fields)


def read_scenario(target: object) -> Scenario:
    """Return the scenario of a target that is not Python."""
    from roamcheck.model.scenario import Scenario

    from .pubsub.scenario_files import load_scenario

    if not isinstance(target, str | Scenario):
        raise UsageError(f"expected a Network, a file or a scenario name, got {target!r}")
    return load_scenario(target) if isinstance(target, str) else target


def configure_scenario(
    target: object, params: Mapping[str, object] | None, options: dict[str, Any]
) -> System:
    """Return the system for a TOML scenario. Raises UsageError for an invalid option.

    `options` are the keywords of `load` that were set. A reading is an interpretation of an
    ambiguous passage in the papers: "reading" holds single choices, and "readings" names a set of
    them. "mutant" names a planted bug. `params` must be empty.
    """
    from roamcheck.spec.readings import NAMED_SETS

    from .pubsub.config import make_config
    from .pubsub.system import ScenarioSystem

    scenario = read_scenario(target)
    file = target if isinstance(target, str) else None
    if params:
        raise UsageError(
            f"--set (params) applies only to Python models; {scenario.name} is a scenario"
        )
    for name in ("losses", "repeats", "periods"):
        require_integer(name, options.get(name), 0)
    for name in ("reading", "assumptions"):
        if not isinstance(options.get(name, {}), Mapping):
            hint = "; a named set goes into readings" * (name == "reading")
            raise UsageError(f"{name} takes {{name: value}}, got {options[name]!r}{hint}")
    if not isinstance(options.get("readings", ""), str):
        sets = ", ".join(NAMED_SETS)
        raise UsageError(
            f"readings takes the name of a set ({sets}); single values go into reading"
        )
    mutant = options.pop("mutant", None)
    return ScenarioSystem(make_config(scenario, **options), mutant, file=file)


# ---- stored traces and logs ----------------------------------------------------------------------


def is_trace(target: str) -> bool:
    return target.lower().endswith(".jsonl")


def load_recording(
    path: str,
    target: Target | None = None,
    protocol: ProtocolChoice | None = None,
    *,
    any_name: bool = False,
) -> tuple[System, Recording]:
    """Parse a trace file and return it with the system in which it was recorded.

    Reading a trace never runs code, so the trace of a network needs its `target`, and that of a
    variant its `protocol`. With `any_name`, the network may have another name than the recorded
    one, as a repaired copy may.

    A trace of a TOML scenario contains the scenario.
    """
    from .core.networks.recordings import load_network_recording
    from .core.traces import network_reader

    if protocol is not None and (is_python(target) or isinstance(target, NetworkSystem)):
        raise UsageError("--protocol applies only to a scenario's trace, which needs no --model")
    text = read_text(path)
    target = os.fspath(target) if isinstance(target, os.PathLike) else target
    family = str(read_header(text).get("format")).partition("/")[0]
    if family != formats.NETWORK_TRACE.partition("/")[0]:
        from .pubsub import trace_format

        scenario = trace_format.loads(text, path)
        config = config_for_trace(path, scenario.header, target, protocol)
        return system_for_scenario_trace(path, config, target), scenario
    recording = network_reader.loads(text, path)
    if not isinstance(target, NetworkSystem) and not is_python(target):
        raise UsageError(
            f"{path}: is a trace of the Python network {recording.inputs['network']}; name its"
            " file with --model FILE.py, or in Python as the target of replay()"
        )
    return load_network_recording(path, recording, target, any_name)


def config_for_trace(
    path: str, header: Header, target: Target | None, protocol: ProtocolChoice | None
) -> ScenarioConfig:
    """Return the recorded configuration, with the variant that `protocol` names, if any."""
    from .pubsub.variants.variant import split

    if isinstance(target, System):
        if protocol is not None:
            raise UsageError("protocol cannot be applied to a loaded model; pass it to load()")
        return header.base_config()
    if protocol is None:
        return header.config(path)
    base, variant = split(protocol)
    if base != header.protocol:
        raise UsageError(
            f"{path}: is a trace of {header.protocol}, not of {base}; --protocol must be that, or"
            " a variant of it"
        )
    return replace(header.base_config(), variant=variant)


def system_for_scenario_trace(path: str, config: ScenarioConfig, target: Target | None) -> System:
    """Return the system in which to replay the scenario trace at `path`. Raises UsageError.

    `config` is the scenario and options stored in the trace. A `target` replaces the stored
    scenario, but keeps the recorded options and the budgets for lost and repeated messages. A
    `target` that is already loaded is returned unchanged.
    """
    from .pubsub.system import ScenarioSystem

    if is_python(target) or isinstance(target, NetworkSystem):
        raise UsageError(f"{path}: is a trace of a scenario, which it contains; leave out --model")
    if isinstance(target, System):
        return target
    if target is not None:  # the recorded options, applied to the current version of the scenario
        free = config.scenario.free
        overlay = config.scenario.overlay
        current = load(
            target, protocol=config.protocol, periods=overlay.periods if overlay else None
        )
        assert isinstance(current, ScenarioSystem)
        scenario = current.config.scenario
        budget = replace(scenario.free, losses=free.losses, repeats=free.repeats)
        config = replace(config, scenario=replace(scenario, free=budget))
    return ScenarioSystem(config)


def replay_loaded(system: System, recording: Recording) -> Trace:
    """Replay the result of `load_recording`, with a warning if the model has been edited."""
    from .core.networks.recordings import is_edited
    from .core.results.recorded import replay_recording
    from .core.traces import network_reader

    trace = replay_recording(system, recording)
    if isinstance(recording, network_reader.NetworkRecording):
        if is_edited(system, recording):
            warning = "the model has changed since this trace was recorded, but it still replays"
            return replace(trace, warnings=(*trace.warnings, warning))
    elif change := protocol_change(system, recording):
        return replace(trace, warnings=(*trace.warnings, f"{change}, but it still replays"))
    return trace


def protocol_change(system: System, recording: Recording) -> str | None:
    """Return how the algorithms differ from those that recorded a scenario's trace, if they do."""
    from .core.traces import network_reader

    if isinstance(recording, network_reader.NetworkRecording):
        return None
    from .pubsub.system import ScenarioSystem
    from .pubsub.trace_format import ScenarioRecording

    assert isinstance(system, ScenarioSystem)
    assert isinstance(recording, ScenarioRecording)
    return recording.header.protocol_change(system.config)


def load_for_logs(folder: Path, target: Target | None = None, **options: Any) -> System:
    """Return the system against which the logs in `folder` are validated.

    Reading logs never runs code, so the logs of a network need their `target`.
    """
    from .core.storage.manifests import read_manifest

    if not folder.is_dir():
        raise FileError(f"{folder}: not a folder; expected a folder with one NAME.ndjson per node")
    if isinstance(target, System) and target.world != "real":
        raise UsageError("logs are validated in the real world; load the model with world='real'")
    path = folder / networks.LOG_MANIFEST
    manifest = read_manifest(path, formats.NETWORK, unmarked_ok=True)
    # Only the logs of a Python network have that manifest, so these are a scenario's.
    if manifest is None:
        stored = folder / formats.SCENARIO_MANIFEST
        if target is None and not stored.is_file():
            raise FileError(f"{folder}: has no {stored.name}; name the model with --of SCENARIO")
        first_line = read_text(str(stored)).partition("\n")[0] if stored.is_file() else ""
        is_named = isinstance(target, System) or options.get("protocol") is not None
        if first_line.startswith(formats.VARIANT_COMMENT) and not is_named:
            raise UsageError(f"{folder}: holds logs of a variant; name it with --protocol FILE.py")
        return load(target or stored, **options).on_sockets()
    if target is None:
        raise FileError(f"{folder}: holds logs of a Python network; name it with --of FILE.py")
    params = manifest.get("set")
    losses = manifest.get("losses", 0)
    if not isinstance(params, dict) or not isinstance(losses, int):
        raise FileError(f'{path}: expected an object such as {{"set": {{}}, "losses": 0}}')
    # The recorded parameters are defaults. A network that is already built takes none.
    if not isinstance(target, Network | System):
        options["params"] = {**as_params(params), **(options.get("params") or {})}
    system = load(target, **options).on_sockets()
    if not isinstance(system, NetworkSystem):
        return system.deployment.allowing_losses(losses)
    from .core.networks.recordings import read_keyed_losses, with_logged_losses

    return with_logged_losses(system, read_keyed_losses(path, manifest) or losses)
