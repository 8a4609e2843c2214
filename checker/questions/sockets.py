"""The options of `run` and `serve`, which execute a model's nodes on real sockets."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from roamcheck.nodes.support.records import record

from .measurements import Simulation
from .question import SWITCH, OfModel, like, option, verbatim_option

MODEL_OPTIONS = "protocol readings reading mutant params stubs"


@record(frozen=True, kw_only=True)
class OnSockets(OfModel):
    protocol: str | None = option(None, "NAME", "The protocol.", shown="the scenario's")
    reading: Mapping[str, str] | None = option(None, "NAME=VALUE", "One reading.")
    stubs: bool = option(False, SWITCH, "Apply the nodes' stubs.", shown="call the real functions")
    secret_file: str | None = option(
        None,
        "FILE",
        "The file with the nodes' shared secret.",
        shown="the value of $ROAMCHECK_SECRET",
    )

    def load_keywords(self) -> dict[str, Any]:
        """Leave out `mutant`: the nodes get it, but the model that judges their logs does not."""
        return self.values("params", "protocol", "readings", "reading")


@record(frozen=True, kw_only=True)
class SocketRuns(OnSockets):
    only = f"{MODEL_OPTIONS} seeds seed spread faults peers secret_file tasks seconds logs"

    mutant: str | None = option(None, "NAME[@NODE]", "Inject a bug into all nodes, or one.")
    seeds: int = verbatim_option(10, "N", "The number of runs.", most=1_000_000)
    seed: int = like(Simulation, "seed", 0)
    spread: tuple[float, float] | None = option(
        None,
        "SPAN",
        "The pause between moves.",
        shown="0-5ms; with `latency`, on the scale of the timers",
    )
    faults: Mapping[str, str] | None = option(
        None,
        "NAME=VALUE",
        "half-open=200ms: time to detect a disconnect; delay=5ms: added latency; loss=0.05: loss"
        " rate, if the model allows losses.",
        flag="--fault",
    )
    peers: str | None = option(None, "FILE", "Use nodes that `serve` runs elsewhere.")
    tasks: bool = option(False, SWITCH, "Use one process: starts faster, has fewer races.")
    seconds: float = verbatim_option(
        30.0, "S", "Cut a run off if it is not quiescent after S seconds.", flag="--for"
    )
    logs: str | None = option(None, "DIR", "Keep the logs of each run in DIR, for `validate`.")


@record(frozen=True, kw_only=True)
class ServedNode(OnSockets):
    only = f"peers {MODEL_OPTIONS} secret_file log data"

    peers: str = verbatim_option(
        None, "FILE", 'Where each node listens, in TOML: b1 = "10.0.0.1:7001".', is_required=True
    )
    mutant: str | None = option(None, "NAME", "Inject a bug (see `roamcheck list mutants`).")
    log: str | None = option(None, "DIR", "Write what the node does to DIR/NODE.ndjson.")
    data: str | None = option(None, "DIR", "A broker's data.", shown="beside the peers file")
