"""The traces of users' own networks: written, read, and run again in the file that they are of."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from typing import Any

from roamcheck import __version__
from roamcheck.checker.files import FileError, read_text
from roamcheck.checker.manifests import NewerVersionError, reject_newer
from roamcheck.checker.networks import load, model_of, with_enough
from roamcheck.checker.verdict import Counterexample
from roamcheck.model import formats
from roamcheck.model.closing import WORDS, Many
from roamcheck.model.interface import Disabled, Model, State, fire
from roamcheck.model.network import Network
from roamcheck.model.unordered import as_text
from roamcheck.spec.breach import Breach
from roamcheck.spec.node import Mistake

FORMAT = formats.NETWORK_TRACE


class Differs(Exception):
    """A trace does not replay: the network has changed since."""


@dataclass(frozen=True, slots=True)
class Replayed:
    """A trace that was run again."""

    model: Model
    property: str
    run: Counterexample


def digest(state: State) -> str:
    """The same for equal states in every process."""
    return sha256(as_text(state).encode()).hexdigest()[:16]


def trace_of(model: Model, given: Mapping[str, str], property: str, run: Counterexample) -> str:
    """The text of a run, step by step, with a digest of each state."""
    state = model.initial_states[run.initial]
    header = {
        "format": FORMAT,
        "network": model.name,
        "set": dict(given),
        "property": property,
        "breach": {"conjunct": run.breach.conjunct, "values": dict(run.breach.values)},
        "loop": run.loop,
        "length": run.length,
        "version": __version__,
        "initial": run.initial,
        "digest": digest(state),
    }
    lines = [header]
    for index in run.steps:
        step = model.steps[index]
        after = fire(model, step, state)
        assert not isinstance(after, Disabled)
        state = after
        lines.append({"do": step.action, **dict(step.arguments), "digest": digest(state)})
    return "".join(json.dumps(line, ensure_ascii=False) + "\n" for line in lines)


def replay(path: Path, name: str) -> Replayed:
    """Run a trace again in the network of a file.

    Raises FileError, Mistake, and Differs where the network is another one by now.
    """
    header, steps = read_trace(path)
    called, net = load(name, header["set"])
    if called != header["network"]:
        raise Mistake(f"{path} is a run of the network {header['network']}, not of {called}")
    return run_again(net, called, header, steps, f"{path}", name)


def run_again(
    net: Network,
    called: str,
    header: Mapping[str, Any],
    steps: Sequence[Mapping[str, str]],
    path: str,
    name: str,
) -> Replayed:
    """Fire the steps of a trace, and hold each state to its digest.  Raises Differs."""
    many: dict[str, int] = {}
    for line in steps:
        for key, what in (("way", line["do"]), ("which", WORDS)):
            number = str(line.get(key, ""))
            if number.isdecimal() and len(number) < 4:
                many[what] = max(many.get(what, 1), int(number))

    def attempt(many: Many, relinks: bool) -> Replayed:
        model = model_of(net, called, many, relinks)
        known = {(step.action, step.arguments): n for n, step in enumerate(model.steps)}
        state, taken = model.initial_states[header["initial"]], []
        for number, line in enumerate([header, *steps]):
            if number:
                arguments = tuple((k, v) for k, v in line.items() if k not in ("do", "digest"))
                index = known.get((line["do"], arguments))
                after = None if index is None else fire(model, model.steps[index], state)
                if index is None or after is None or isinstance(after, Disabled):
                    what = f"{line['do']}({', '.join(value for _, value in arguments)})"
                    raise Differs(
                        f"{path}: step {number}, {what}, cannot happen: {name} has changed"
                    )
                state = after
                taken.append(index)
            if digest(state) != line["digest"]:
                raise Differs(
                    f"{path}: after step {number} the network is not as it was: {name} changed"
                )
        breach = Breach(header["breach"]["conjunct"], tuple(header["breach"]["values"].items()))
        run = Counterexample(header["initial"], tuple(taken), header["loop"], breach)
        return Replayed(model, header["property"], run)

    return with_enough(attempt, many)


def read_trace(path: Path) -> tuple[dict[str, Any], list[dict[str, str]]]:
    """The header and the steps.  Raises FileError."""
    text = read_text(str(path))
    try:
        first, *rest = text.splitlines()
        header = json.loads(first)
        reject_newer(path, header["format"], header.get("version"))
        steps = [json.loads(line) for line in rest]
        wanted = {"set": dict, "network": str, "initial": int, "breach": dict, "digest": str}
        wrong = [key for key, kind in wanted.items() if not isinstance(header[key], kind)]
        if header["format"] != FORMAT or wrong or not all("do" in line for line in steps):
            raise ValueError
    except NewerVersionError:
        raise
    except (ValueError, KeyError, TypeError):
        raise FileError(f"{path}: is no run of a network: format {FORMAT} is meant") from None
    return header, steps
