"""The options of `simulate`, `probability` and `evaluate`, which measure how often things fail."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.support.records import record

from .checks import Check
from .question import SWITCH, OfModel, like, option, verbatim_option
from .sweeps import Sweep

CONFIG = "protocol readings reading in_flight bounce client_links radio notice repeats periods"
DEFAULT_RUNS = 200
DEFAULT_RADIO_RUNS = 3
RATES_REPLACE_LOSSES = "conflicts with --loss, whose rates replace the budget of losses"


@record(frozen=True, kw_only=True)
class Simulation(OfModel):
    """Random runs of a model, or of the papers' radio network.

    The delays repeat the defaults of the simulator's `Timing`, which the checker may not import. A
    test compares the two.
    """

    only = (
        f"world losses {CONFIG} properties params speed mutant seeds seed latency finds_out moves"
        " loss seconds traces log"
    )

    params: Mapping[str, object] | None = like(
        OfModel,
        "params",
        None,
        help="A parameter of the model, the variant or the radio simulation.",
    )
    speed: float | None = verbatim_option(
        None, "M/S", "For C2 to C32: the nodes' speed (default: 2).", least=0
    )
    mutant: str | None = option(
        None, "NAME", "Inject a bug into a published protocol (see `roamcheck list mutants`)."
    )
    seeds: int | None = verbatim_option(
        None,
        "N",
        f"The number of runs (default: {DEFAULT_RUNS}; {DEFAULT_RADIO_RUNS} for C2 to C32).",
        most=10_000_000,
    )
    seed: int = verbatim_option(
        0, "N", "Random seed; the same seed gives the same result.", least=0, most=2**63 - 1
    )
    latency: tuple[float, float] | None = option(
        None, "SPAN", "The latency of a message.", shown="the network's `latency`, or 5-50ms"
    )
    finds_out: tuple[float, float] = verbatim_option(
        "0.5-5s", "SPAN", "The time until a node detects that a link is down."
    )
    moves: float = verbatim_option(
        30.0,
        "S",
        "A move, budgeted fault or recovery happens within S seconds of becoming possible.",
        least=0,
    )
    loss: float = verbatim_option(
        "0",
        "P",
        "The rate of message loss, as 0.2 or 20%, until the number --losses is reached. For C2 to"
        " C32, the rate of frame loss; the link layer may retry.",
    )
    seconds: float = verbatim_option(
        60.0,
        "S",
        "Cut a run off S seconds after its start or its latest listed move or budgeted fault.",
    )
    traces: str | None = option(None, "DIR", "Write the first run that shows each property to DIR.")
    log: str | None = option(
        None,
        "DIR",
        "Write each run to DIR as a trace. For C2 to C32, write a counterexample for each run's"
        " first lost or duplicated event.",
    )


@record(frozen=True, kw_only=True)
class ProbabilityAnalysis(Check):
    only = (
        "loss at_most plot max_states max_depth max_memory audit params strict accept world"
        f" {CONFIG} properties mutant"
    )

    loss: Sequence[str] = option(
        (),
        "[KEY=]P,…",
        "The rate at which messages are lost, as 0.2 or 20% (default: 1%). Several rates give a"
        " table. With a KEY, such as phone or 'ap->phone', only that node's or channel's messages.",
    )
    at_most: float | None = option(
        None,
        "P",
        "Exit 0 if no required property is violated with a probability above P.",
        shown="0",
    )
    plot: str | None = option(None, "FILE.svg", "Plot the probabilities against the loss rates.")
    max_states: int | None = verbatim_option(None, "N", "Stop after N states, and give bounds.")
    max_depth: int | None = verbatim_option(None, "N", "Stop at depth N, and give bounds.", least=0)
    max_memory: int | None = option(
        None, "SIZE", "Stop at about SIZE of memory, such as 4G or 800M, and give bounds."
    )
    audit: int | None = verbatim_option(
        None,
        "STEPS",
        "Test the search with this many steps on live objects; 0: none. Default: by model size.",
        least=0,
    )
    mutant: str | None = like(Simulation, "mutant", None)

    def validate(self) -> None:
        if self.radio == "reliable":
            raise UsageError("--radio reliable conflicts with --loss; write --loss 0")
        if ":" in (self.radio or ""):
            raise UsageError(f"--radio {self.radio} {RATES_REPLACE_LOSSES}")


@record(frozen=True, kw_only=True)
class RadioEvaluation(Sweep):
    only = "speeds protocols seeds seed settings reading master conf out resume figures"

    speeds: str = verbatim_option("2,4,6,8,10", "TEXT", "In m/s.")
    protocols: str = verbatim_option(
        "mft-pubsub,mft-pubsub amended,mft-pubsub-r,aodv",
        "TEXT",
        "Protocols or variants (FILE.py), each optionally followed by a space and a set of"
        " readings. With amended, it is our protocol.",
    )
    seeds: int = verbatim_option(10, "N", "Runs per configuration, speed and protocol.")
    seed: int = like(Simulation, "seed", 0)
    settings: Mapping[str, str] | None = verbatim_option(
        None,
        "NAME=VALUE",
        "As in `simulate`, such as loss=20%, or a variant's parameter.",
        flag="--set",
    )
    reading: Mapping[str, str] | None = verbatim_option(None, "NAME=VALUE", "As in `simulate`.")
    out: str = verbatim_option(None, "DIR", "The output folder: a path or a URI.", is_required=True)
    resume: bool = option(False, SWITCH, "Continue the evaluation in DIR.")
    figures: str | None = option(None, "DIR", "Draw the papers' figures 5 to 9 into DIR.")
