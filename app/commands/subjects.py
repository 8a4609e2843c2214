"""What is run, served, and held against logs: a scenario, or a network of one's own."""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import partial
from pathlib import Path
from typing import Any

from roamcheck.app import report
from roamcheck.app.options import is_python
from roamcheck.checker import networks
from roamcheck.checker.files import FileError, load_scenario
from roamcheck.checker.logs import judging
from roamcheck.checker.manifests import read_manifest
from roamcheck.checker.question import Question, question
from roamcheck.checker.traces import narrate, own, retelling
from roamcheck.checker.traces.replay import walk
from roamcheck.checker.traces.trace import Steps, dumps, record
from roamcheck.checker.verdict import Counterexample, Verdict
from roamcheck.model import formats
from roamcheck.model.closing import Closing
from roamcheck.model.heard import terms_of
from roamcheck.model.network import ALL, Network
from roamcheck.model.pubsub.initial import initial_state
from roamcheck.model.scenario import to_toml
from roamcheck.server.node import Setting
from roamcheck.spec.breach import Breach
from roamcheck.spec.node import Mistake
from roamcheck.spec.protocols import KNOWN_PROTOCOLS, OVERLAY

SCENARIO, NETWORK = "scenario.toml", "network.json"  # what the logs of a folder are of
REAL = {"notice": "apart", "bounce": "later", "client-links": "queued"}  # as sockets are
ENOUGH = 100_000  # states that `check` looks at beside runs


@dataclass(frozen=True, slots=True)
class OfScenario:
    """A scenario."""

    question: Question

    @property
    def name(self) -> str:
        """What it is called."""
        return self.question.scenario.name

    def settings(self, mutant: str | None) -> dict[str, Setting]:
        """By node; `mutant` is NAME, or NAME@NODE.  Raises QuestionError."""
        plain = self.setting(None)
        name, _, only = (mutant or "").partition("@")
        if only and only not in plain.of.nodes:
            raise Mistake(f"--mutant {mutant}: the scenario has no {only}")
        other = self.setting(name) if name else plain
        return {me: other if only in ("", me) else plain for me in plain.of.nodes}

    def setting(self, mutant: str | None) -> Setting:
        """What its nodes share."""
        algorithms = None
        if mutant is not None:
            from roamcheck.checker.lines.mutants import apply

            algorithms = apply(mutant)
        w = self.question.world(algorithms)
        w.family = replace(w.family, notes=False)  # nobody sends them
        state = zip(w.names, initial_state(w), strict=True)
        return Setting(w, [{name: w.dressed(name, v) for name, v in state}], terms_of(w))

    def losing(self, lost: int) -> OfScenario:
        """The same on a radio that loses so many messages."""
        if not lost:
            return self
        asked, scenario = self.question, self.question.scenario
        free = replace(scenario.free, losses=lost)
        assume = replace(asked.assume, radio="silent")
        return OfScenario(replace(asked, scenario=replace(scenario, free=free), assume=assume))

    def file(self) -> tuple[str, str]:
        """What is written beside its logs."""
        scenario = replace(self.question.as_asked(), protocol=self.question.protocol, expect=())
        return SCENARIO, to_toml(scenario)

    def hold(self, folder: Path) -> judging.Held:
        """Its logs against the model.  Raises FileError."""
        others = judging.other_questions(self.question)
        margin = KNOWN_PROTOCOLS[self.question.protocol].margin
        against = partial(judging.of_question, self.question)
        return judging.hold(folder, against, others, margin)

    def trace(self, held: judging.Held, of: str | None, run: Counterexample | Steps) -> str:
        """A run as the text of a trace."""
        return dumps(record(self.question, held.against.model, run, engine="log", property=of))

    def story(self, held: judging.Held, of: str | None, run: Counterexample | Steps) -> str:
        """A run, step by step."""
        trace = record(self.question, held.against.model, run, engine="log", property=of)
        return narrate.text(walk(trace, held.against.model, run.steps))

    def check(self) -> dict[str, Verdict]:
        """What the checker says."""
        from roamcheck.checker.engines import default

        with report.progress(f"check {self.name}") as observe:
            model = self.question.model()
            return dict(default.explore(model, max_states=ENOUGH, observe=observe).verdicts)


@dataclass(frozen=True, slots=True)
class OfNetwork:
    """A network of one's own."""

    given: Mapping[str, str]
    name: str
    net: Network

    def settings(self, mutant: str | None) -> dict[str, Setting]:
        """By node.  Raises Mistake."""
        if mutant is not None:
            raise Mistake("--mutant plants a fault in a published protocol: change your file")
        if [*self.net.at_once]:
            raise Mistake("at_once: no socket is so fast; leave it out, or use `check`")
        of = Closing(self.net, relinks=True)
        states = [dict(zip(of.names, state, strict=True)) for state in of.begin()]
        setting = Setting(of, states, terms_of(of))
        return {me: setting for me in of.nodes if me not in of.witnesses}

    def losing(self, lost: int) -> OfNetwork:
        """The same with at least so many losses."""
        return replace(self, net=replace(self.net, losses=max(lost, self.net.losses)))

    def file(self) -> tuple[str, str]:
        """What is written beside its logs."""
        lost = {"losses": self.net.losses} if self.net.losses < ALL else {}
        data = {"format": formats.NETWORK, "network": self.name, "set": dict(self.given), **lost}
        return NETWORK, json.dumps(data) + "\n"

    def hold(self, folder: Path) -> judging.Held:
        """Its logs against the model.  Raises FileError."""
        others = judging.other_networks(self.net, self.name)
        return judging.hold(folder, partial(judging.of_network, self.net, self.name), others)

    def trace(self, held: judging.Held, of: str | None, run: Counterexample | Steps) -> str:
        """A run as the text of a trace."""
        run = run if isinstance(run, Counterexample) else ended(run)
        return own.trace_of(held.against.model, self.given, of or "", run)

    def story(self, held: judging.Held, of: str | None, run: Counterexample | Steps) -> str:
        """A run, step by step."""
        breach = run.breach if isinstance(run, Counterexample) else None
        return retelling.story(held.against.model, run, of, breach)

    def check(self) -> dict[str, Verdict]:
        """What the checker says."""
        with report.aside(), report.progress(f"check {self.name}") as observe:
            _, found = networks.explore(self.net, self.name, max_states=ENOUGH, observe=observe)
        return dict(found.verdicts)


Subject = OfScenario | OfNetwork


def ended(run: Steps) -> Counterexample:
    """A run that breaches nothing."""
    return Counterexample(run.initial, run.steps, None, Breach("", ()))


def subject_of(name: str, given: Mapping[str, str], **asked: Any) -> Subject:
    """A scenario, or the network of a file, on a network as it is.

    Raises what load_scenario, question and networks.load raise.
    """
    if is_python(name):
        if wrong := [key for key, value in asked.items() if value]:
            raise Mistake(f"--{wrong[0]} is for scenarios; a network says it itself, or by --set")
        with report.aside():
            called, net = networks.load(name, given)
        return OfNetwork(given, called, replace(net, world="real"))
    if given:
        raise Mistake(f"--set is for networks of one's own, and {name} is a scenario")
    found = question(load_scenario(name), world="real", assumptions=REAL, **asked)
    if (why := found.why_not_applicable()) is not None:
        raise Mistake(f"{name}: {why}")
    if found.protocol == OVERLAY:
        raise Mistake(f"{name}: an overlay alone has no nodes that run: add --protocol mft-pubsub")
    return OfScenario(found)


def subject_of_logs(
    folder: Path, name: str | None, given: Mapping[str, str], **asked: Any
) -> Subject:
    """What the logs of a folder are of: `name`, or the scenario that is written there.

    Reading logs runs nobody's code: a network of one's own has to be named.  Raises FileError.
    """
    if not folder.is_dir():
        raise FileError(f"{folder}: is no folder; give one with a log of each node, NAME.ndjson")
    data = read_manifest(folder / NETWORK, formats.NETWORK, unmarked_ok=True)
    if data is not None:
        if name is None:
            raise FileError(f"{folder}: are logs of a network of one's own: name it, --of FILE.py")
        try:
            given, lost = {**data["set"], **given}, int(data.get("losses", 0))
        except (ValueError, KeyError, TypeError):
            raise FileError(f'{folder / NETWORK}: {{"set": {{}}, "losses": 0}} is meant') from None
        return subject_of(name, given, **asked).losing(lost)
    if name is None and not (folder / SCENARIO).is_file():
        raise FileError(f"{folder}: has no {SCENARIO}; say of what these logs are, --of SCENARIO")
    return subject_of(name or str(folder / SCENARIO), given, **asked)
