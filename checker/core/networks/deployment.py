"""Prepare a user's network to run on real sockets (`run`), and to check its logs (`validate`)."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping
from typing import Any

from roamcheck.checker.core.system import Deployment, System
from roamcheck.checker.verdicts.failures import format_error
from roamcheck.model.compiler.budget import FaultBudget
from roamcheck.model.compiler.layout import NodeLayout
from roamcheck.model.compiler.network_compiler import NetworkCompiler
from roamcheck.model.network import ALL
from roamcheck.model.support import formats
from roamcheck.nodes.errors import HandlerError, ModelError, UsageError
from roamcheck.nodes.learned import Learned
from roamcheck.nodes.support.records import record
lazy from roamcheck.model.classes.running import live_layout
lazy from roamcheck.model.runtime.live import SocketLayout
lazy from roamcheck.model.runtime.log import NodeConfig, log_codec

from .stored_settings import LOG_MANIFEST, json_setting, stored_losses
lazy from .alternatives import alternative_keywords


@record(frozen=True)
class NetworkDeployment(Deployment):
    """A network as `run`, `serve` and `validate` see it: node settings and tolerated faults."""

    system: Any  # the `NetworkSystem`, whose module imports this one

    def node_configs(self, mutant: str | None = None) -> dict[str, NodeConfig]:
        """Return what each node's process needs, by name. Monitors get no process.

        Raises UsageError for a `mutant` (a planted bug, which only scenarios have), and for
        `synchronous` links, which deliver within the sending step.
        """
        network = self.system.network
        if mutant is not None:
            raise UsageError("--mutant applies only to TOML scenarios; edit your model instead")
        if [*network.synchronous]:
            raise UsageError(
                "synchronous links cannot run over sockets; remove them, or use `check`"
            )

        def configure(layout: NodeLayout) -> dict[str, NodeConfig]:
            """Map each node, except monitors, to one shared config with the initial states."""
            assert isinstance(layout, NetworkCompiler)
            states = [
                dict(zip(layout.names, state, strict=True)) for state in layout.initial_states()
            ]
            config = NodeConfig(layout, states, log_codec(layout), format_error=format_error)
            return {node: config for node in layout.nodes if node not in layout.monitors}

        # A blueprint describes a mutable node. Without any, all nodes are immutable values.
        if not network.blueprints():
            # The model is built only so that its mistakes are reported as by `check`.
            dialling = Learned(has_dialling=True)
            system = self.system.with_learned(dialling)
            configs: dict[str, NodeConfig] = system.with_model(
                lambda _: configure(SocketLayout(network, dialling))
            )
            return configs
        with self.system.imports():
            try:
                return configure(live_layout(network))
            except HandlerError as error:  # in the `start` of a frozen node
                raise ModelError(format_error(error)) from error

    @property
    def tolerates_loss(self) -> bool:
        return bool(FaultBudget(self.system.network, "losses"))

    def allowing_losses(self, count: int) -> Any:
        system = self.system
        losses = system.network.losses
        if not isinstance(losses, Mapping):
            return system.assuming(losses=count) if count > losses else system
        # A run does not say which links lost its `count` messages. So raise every nonzero budget to
        # at least `count`.
        raised = {key: limit and max(limit, count) for key, limit in losses.items()}
        return system if raised == losses else system.assuming(losses=raised)

    def log_manifest(self) -> tuple[str, str]:
        """Return the name and text of the file that identifies the model in a log folder."""
        system = self.system
        data: dict[str, object] = {
            "format": formats.NETWORK,
            "network": system.name,
            **system.stored_params(),
        }
        if system.network.losses != ALL:
            data |= stored_losses(system.network.losses)
        if system.learned.draw_seed:
            data["draw_seed"] = system.learned.draw_seed
        return LOG_MANIFEST, json.dumps(data) + "\n"

    def alternatives(self) -> Iterator[tuple[str, System]]:
        """Yield (description, system) for each alternative assumption, such as more crashes."""
        for keywords in alternative_keywords(self.system.network):
            changes = (f"{name} = {json_setting(name, value)}" for name, value in keywords.items())
            yield " and ".join(changes), self.system.assuming(**keywords)
