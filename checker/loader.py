"""Turn a target into a `System`, through which a search treats all kinds of input alike.

Code outside the search still asks which kind it has: for example, to open a stored trace
(`recordings.py`), to ship a model to Spark, to diagnose a network, and in the pytest plugin.

The code for scenarios is imported on demand, which shortens the start-up.
"""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Mapping
from typing import TYPE_CHECKING, Any, TypeAlias, TypedDict, Unpack

from roamcheck.model.network import ALL, Network
from roamcheck.model.worlds import WORLDS
from roamcheck.nodes.class_caches import forget_classes
from roamcheck.nodes.errors import UsageError

from .core.loading.projects import FILE_TARGET
from .core.networks.loading import LocatedTarget, load_network, without_unset
from .core.storage.files import exists
from .core.support.options import require_integer, require_known
from .core.system.system import System

if TYPE_CHECKING:
    from roamcheck.model.papers.scenario import Scenario

    from .papers.config import ScenarioConfig
    from .papers.variants.variant import ProtocolChoice

Target: TypeAlias = "Network | Callable[..., Network] | Scenario | System | str | os.PathLike[str]"
"""What names a model. `load` lists the forms of the string."""

MODULE_TARGET = re.compile(r"(?=.*[.:])([^\W\d]\w*(?:\.[^\W\d]\w*)*)(?::(\w+))?")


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
    """Return a model with its settings, which the other functions take as their target.

    Each call sees the current files, so a notebook needs no restart after an edit. Modules that you
    have already imported are shared unless they were edited, so `isinstance` works on a trace's
    nodes.

    Args:
        target: A `Network`, a function that returns one, "file.py[:name]", "package.module[:name]",
            a TOML file, or the name of a bundled scenario.
        params: The arguments of the function that returns the network.
        world: "real" or "ideal", in place of the model's own value.
        losses: How many messages may be lost, in place of the model's own budget.
        **scenario: The keywords below, which apply only to scenarios.

    Keyword Args:
        protocol (str | Variant): A bundled protocol's name, a variant, or a variant's file.
        readings (str): A named set of readings, "printed" or "amended".
        reading (Mapping[str, str]): The values of single readings, by name.
        assumptions (Mapping[str, str]): The values of network assumptions, such as "radio".
        repeats (int): How many premature retransmissions an acknowledged link may make.
        periods (int): How many heartbeat periods to explore. 0 means no limit.
        mutant (str): The name of a bug to inject into the algorithms.

    Raises:
        UsageError: An option is invalid, or does not apply to this target.
        ModelError: The model cannot be imported, or misuses the interface.
    """
    overrides, options = split_options(params, world, losses, scenario)
    if isinstance(target, System):
        if rejected := [*overrides, *options, *(["params"] if params else [])]:
            raise UsageError(
                f"{rejected[0]} cannot be applied to a loaded model; pass it to load()"
            )
        return target
    forget_classes()
    target = os.fspath(target) if isinstance(target, os.PathLike) else target
    if is_python(target):
        overrides = network_overrides(params, world, losses, **scenario)
        return load_network(target, params or {}).assuming(**overrides)
    from .papers.loading import configure_scenario
    from .papers.radio import split_radio

    file = target if isinstance(target, str) else None
    return configure_scenario(read_scenario(target), file, params, split_radio(overrides | options))


def split_options(
    params: object, world: str | None, losses: object, scenario: Mapping[str, Any]
) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the options of `load` that are set: those for any model, and those for scenarios."""
    require_known("load", scenario, LOAD_OPTIONS)
    if world not in (None, *WORLDS):
        raise UsageError(f"unknown world {world!r}; choose from {', '.join(WORLDS)}")
    if params is not None and not isinstance(params, Mapping):
        raise UsageError(f"params must be a mapping from names to values, got {params!r}")
    return without_unset({"world": world, "losses": losses}), without_unset(scenario)


def network_overrides(
    params: object = None, world: str | None = None, losses: Any = None, **scenario: Any
) -> dict[str, Any]:
    """Return the keywords of `Network` that the options of `load` replace. Raises UsageError."""
    overrides, options = split_options(params, world, losses, scenario)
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
    return overrides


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
    from .papers.system import ScenarioSystem

    return ScenarioSystem(config, **fields)


def read_scenario(target: object) -> Scenario:
    """Return the scenario of a target that is not Python."""
    from roamcheck.model.papers.scenario import Scenario

    from .papers.scenario_files import load_scenario

    if not isinstance(target, str | Scenario):
        raise UsageError(f"expected a Network, a file or a scenario name, got {target!r}")
    return load_scenario(target) if isinstance(target, str) else target
