"""`roamcheck simulate C8`: the papers' evaluation, run again."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import asdict, dataclass, fields, replace
from math import isnan
from pathlib import Path
from statistics import median
from typing import Any

from roamcheck.app import report
from roamcheck.checker.interrupts import heed, held_back
from roamcheck.checker.pubsub.coverage.mutants import apply
from roamcheck.checker.verdict import ExitCode
from roamcheck.simulator.experiment import Experiment
from roamcheck.simulator.metrics import Metrics
from roamcheck.simulator.parameters import CONFIGURATIONS, RadioParameters
from roamcheck.simulator.published import AODV, MFT_PUBSUB
from roamcheck.spec.aodv import Careful
from roamcheck.spec.errors import (
    UsageError,
)
from roamcheck.spec.protocols import PROTOCOLS
from roamcheck.spec.readings import NAMED_SETS, PRINTED, Readings, named_set

from .loss_diagnosis import Short, shorten

FEW = 3  # runs, unless more are asked for
SAID = (
    ("rate", "delivered", "{:.1%}"),
    ("to_receive", "events", "{:,.0f}"),
    ("hops", "hops", "{:.2f}"),
    ("delay", "delay, s", "{:.3f}"),
    ("sent", "frames", "{:,.0f}"),
    ("migrations", "migrated", "{:.1f}"),
    ("twice", "twice", "{:,.1f}"),
    ("rounds", "round", "{:,.0f}"),
)


def world_of(given: Mapping[str, str], protocol: str) -> tuple[RadioParameters, Careful]:
    """The papers' world, with other values where they are given; and what AODV is careful about.

    Raises UsageError.
    """
    known = {of.name: type(getattr(RadioParameters(), of.name)) for of in fields(RadioParameters)}
    if protocol == "aodv":
        known |= dict.fromkeys(Careful._fields, int)
    changes: dict[str, Any] = {}
    for name, text in given.items():
        if name not in known:
            raise UsageError(f"--set {name}: no such parameter; there are {', '.join(known)}")
        try:
            changes[name] = known[name](text)
        except ValueError:
            raise UsageError(f"--set {name}={text}: a number is meant") from None
    careful = {name: changes.pop(name) for name in Careful._fields if name in changes}
    return replace(RadioParameters(), **changes), Careful(**careful)


def readings_of(protocol: str, label: str, given: Mapping[str, str]) -> Readings:
    """Those that are asked for.  Raises UsageError, or another ValueError."""
    if protocol not in PROTOCOLS:
        every = ", ".join([*PROTOCOLS, "aodv"])
        raise UsageError(f"no protocol is called {protocol!r}; choose from {every}")
    if "attach" not in PROTOCOLS[protocol].moves:
        raise UsageError(f"{protocol} knows no clients that move, and here all do")
    label = label or "printed"
    if label not in NAMED_SETS:
        raise UsageError(f"no set of readings is called {label!r}; choose from printed, amended")
    readings = named_set(label, True).with_values({**PROTOCOLS[protocol].printed(), **given})
    if readings.removed:
        raise UsageError(f"reading {min(readings.removed)} is deprecated; use --mutant here")
    return readings


@dataclass(frozen=True)
class Asked:
    """What is to be run."""

    configuration: str
    protocol: str
    readings: Readings
    world: RadioParameters
    careful: Careful
    mutant: str | None = None


def known(
    name: str,
    speed: str,
    protocol: str,
    readings: str,
    reading: Mapping[str, str],
    given: Mapping[str, str],
    mutant: str | None = None,
) -> Asked:
    """Raises UsageError for what there is not, or another ValueError."""
    if name not in CONFIGURATIONS:
        raise UsageError(f"no configuration {name!r}; there are {', '.join(CONFIGURATIONS)}")
    world, careful = world_of({"speed": speed, **given}, protocol)
    if protocol != "aodv":
        return Asked(
            name, protocol, readings_of(protocol, readings, reading), world, careful, mutant
        )
    if mutant or reading or readings:
        raise UsageError("aodv has no readings and no mutants: give --set keeps=0 or the like")
    return Asked(name, protocol, PRINTED, world, careful)


def played(asked: Asked, seed: int, show: Callable[[float], None] = lambda _: None) -> Experiment:
    """One run, from its beginning to its end."""
    run = Experiment(
        CONFIGURATIONS[asked.configuration],
        asked.protocol,
        asked.readings,
        asked.world,
        seed,
        None if asked.mutant is None else apply(asked.mutant),
        asked.careful,
    )
    while run.advance(10.0):
        show(run.now)
        heed()
    return run


def once(asked: Asked, seed: int, run: Experiment | None = None) -> dict[str, Any]:
    """A run as the object of `--json`."""
    of = (run or played(asked, seed)).metrics()
    return {
        "configuration": asked.configuration,
        "protocol": asked.protocol,
        "seed": seed,
        **measured(of),
        "world": asdict(asked.world),
    }


def simulate_field(
    asked: Asked, runs: int, seed: int, lines: report.JsonLines, speed: str, log: str | None
) -> ExitCode:
    """So many runs of a configuration, beside what was published.

    Of each run, the first event that went astray is written to `log`, as a short run.
    """
    found: list[dict[str, Any]] = []
    short: list[str] = []
    try:
        with held_back(), report.status(asked.configuration) as show:
            for k in range(seed, seed + runs):
                which = f"run {len(found) + 1} of {runs}"
                run = played(asked, k, lambda now: show(f"{which}, {now:.0f} s"))  # noqa: B023
                found.append(once(asked, k, run))
                if log is not None:
                    stem = f"{asked.configuration}.{asked.protocol}.{k}"
                    one = shorten(run, asked.protocol, asked.readings, Path(log), stem)
                    found[-1]["trace"] = None if one is None else str(one.trace)
                    short.append(f"seed {k}: {told(run, one)}")
                lines.add(found[-1])
    except KeyboardInterrupt:
        pass
    lines.close()
    if found and not lines.quiet:
        tell(asked, speed, found)
        report.say("\n".join(short)) if short else None
    if len(found) < runs:
        report.warn("interrupted; these runs were finished")
        return ExitCode.INTERRUPTED
    return ExitCode.HOLDS


def told(run: Experiment, one: Short | None) -> str:
    """The first event that went astray, and where to see how."""
    lost = run.delivery_failures()
    if one is None:
        if not lost:
            return "every event arrived, and once"
        return f"{len(lost)} events went astray, and the checker finds no short run like it"
    what = "came twice to" if one.lost.is_duplicate else "never reached"
    return (
        f"{one.lost.event} {what} {one.lost.subscriber}; the checker loses one"
        f" by the same moves, in {one.steps} steps: {one.trace}"
    )


def tell(asked: Asked, speed: str, found: list[dict[str, Any]]) -> None:
    """A row for each run, their median, and what was published."""
    of = CONFIGURATIONS[asked.configuration]
    report.say(
        f"{asked.configuration}: {of.brokers} brokers, {of.subscribers} subscribers and"
        f" {of.publishers} publishers on {of.side:g} x {of.side:g} m, at {speed} m/s;"
        f" {asked.protocol}"
    )
    rows = [(f"seed {one['seed']}", *row(one)) for one in found]
    rows.append(("median", *row(middle(found))))
    if (published := published_of(asked.configuration, speed, asked.protocol)) is not None:
        own = asked.protocol in ("mft-pubsub", "aodv")
        rows.append(("published" if own else "(mft-pubsub)", *row(published)))
    report.table(("", *(said for _, said, _ in SAID)), rows)


def published_of(name: str, speed: str, protocol: str) -> dict[str, float] | None:
    """What the papers measured; of MFT-PubSub for all others of its family."""
    of = (AODV if protocol == "aodv" else MFT_PUBSUB).get(
        (name, float(speed))  # type: ignore[arg-type]
    )
    return None if of is None else measured(of)


def measured(of: Metrics) -> dict[str, float]:
    """What was measured, and the rate."""
    every = {"rate": of.rate, **asdict(of)}
    return {key: round(value, 6) for key, value in every.items() if not isnan(value)}


def middle(found: Sequence[Mapping[str, Any]]) -> dict[str, float]:
    """The medians."""
    return {key: median(one[key] for one in found) for key, _, _ in SAID}


def row(of: Mapping[str, Any]) -> tuple[str, ...]:
    """In words."""
    return tuple(form.format(of[key]) if key in of else "" for key, _, form in SAID)
