"""A user's own network: found in a file, and explored."""

from __future__ import annotations

import importlib.util
import logging
import sys
from ast import literal_eval
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from functools import cache
from hashlib import sha256
from inspect import Parameter, signature
from itertools import islice
from pathlib import Path
from typing import Any, TypeVar

from roamcheck.model.asking import narrow, questions, within
from roamcheck.model.closing import ONE, WORDS, Closing, Many, TooFew
from roamcheck.model.interface import Model
from roamcheck.model.network import ALL, Network
from roamcheck.model.scene import Relinks
from roamcheck.spec.node import Mistake

from .engines import default, enabled
from .files import FileError
from .sources import version
from .verdict import (
    Counterexample,
    Exploration,
    Holds,
    HoldsWithin,
    Never,
    NotApplicable,
    Shown,
    Unknown,
    Verdict,
    Violated,
)

LOG = logging.getLogger("roamcheck")
Found = TypeVar("Found")
AGAIN = (TooFew, Relinks)  # raised where a model needs more steps than it has


# ---- files ---------------------------------------------------------------------------------------


def load(name: str, given: Mapping[str, str]) -> tuple[str, Network]:
    """The network of `mine.py` or `mine.py:cafe`, and its name; `given` are a function's arguments.

    Raises FileError and Mistake, and whatever the file raises.
    """
    file, _, wanted = name.partition(":")
    path = Path(file)
    if not path.is_file():
        raise FileError(f"{file}: there is no such file")
    try:
        module = imported(path)
    except SyntaxError as error:
        where, text = f"{error.filename}:{error.lineno}", (error.text or "").strip()
        raise Mistake(f"{where}: {error.msg}: {text}") from None
    except SystemExit:
        raise Mistake(f"{file} ends the program when loaded: put that under __main__") from None
    functions = {key: needs(value, module.__name__) for key, value in vars(module).items()}
    known = {key: missing for key, missing in functions.items() if missing is not None}
    found = {key: vars(module)[key] for key, missing in known.items() if missing <= given.keys()}
    if wanted:
        if not hasattr(module, wanted):
            there = ", ".join(found) or "none"
            raise Mistake(f"{file} has no {wanted!r}; its networks are {there}")
        found = {wanted: getattr(module, wanted)}
    for key, missing in known.items() if not found else ():
        some = " ".join(f"--set {name}=VALUE" for name in sorted(missing - given.keys()))
        raise Mistake(f"{key} needs {some}, or defaults for its parameters")
    if not found:
        raise Mistake(f"{file} has no network: write a function that returns a roamcheck.Network")
    if len(found) > 1 and path.stem in found:
        found = {path.stem: found[path.stem]}
    if len(found) > 1:
        raise Mistake(f"{file} has several networks, {', '.join(found)}: name one, {file}:NAME")
    ((called, value),) = found.items()
    return called, made(called, value, given)


def imported(path: Path) -> Any:
    """The module of a file; its neighbours can be imported there."""
    folder = str(path.resolve().parent)
    if folder not in sys.path:
        sys.path.insert(0, folder)
    spec = importlib.util.spec_from_file_location(path.stem, path)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    sys.modules[path.stem] = module  # where dataclasses look for their annotations
    spec.loader.exec_module(module)
    return module


def needs(value: Any, module: str) -> set[str] | None:
    """What a function of this module that makes a network must be given; nothing for a network.

    None where it is neither.
    """
    if isinstance(value, Network):
        return set()
    if not hasattr(value, "__code__") or value.__module__ != module:
        return None
    asked = signature(value).parameters.values()
    missing = {p.name for p in asked if p.default is Parameter.empty}
    return missing if "Network" in value.__code__.co_names else None


def made(name: str, value: Any, given: Mapping[str, str]) -> Network:
    """The network that a name of the file stands for."""
    if callable(value):
        known = signature(value).parameters
        for key, text in given.items():
            if key not in known:
                there = f"there are {', '.join(known)}" if known else "it has none"
                raise Mistake(f"{name} has no parameter {key!r}; {there}")
            usual = known[key].default
            if type(usual) in (int, float) and read(text) == text:
                raise Mistake(f"{key}={text} is no number; {name} has {key}={usual}")
        value = value(**{key: read(text) for key, text in given.items()})
    elif given:
        raise Mistake(f"{name} is a network and takes no {', '.join(given)}: make it a function")
    if not isinstance(value, Network):
        raise Mistake(f"{name} is {value!r}, and no Network")
    return value


def read(text: str) -> Any:
    """A value of --set: as Python writes it, ALL, or else the text itself."""
    if text == "ALL":
        return ALL
    try:
        return literal_eval(text)
    except (ValueError, SyntaxError):
        return text


# ---- exploring -----------------------------------------------------------------------------------


def model_of(net: Network, name: str = "network", many: Many = ONE, relinks: bool = False) -> Model:
    """The network as a transition system with its questions.  Raises Mistake."""
    try:
        closing = Closing(net, many, relinks)
        return asked(closing, name)
    except Relinks:  # at the very beginning
        return asked(Closing(net, many, True), name)


def with_enough(attempt: Callable[[Many, bool], Found], many: Many = ONE) -> Found:
    """Try with as many steps for what can happen in several ways as it turns out to need; the
    attempt is told how many, and whether nodes change their links.
    """
    relinks = False
    while True:
        try:
            return attempt(many, relinks)
        except TooFew as few:
            there, what = few.args
            many = {**many, what: max(there, 2 * many.get(what, 1))}
        except Relinks:
            relinks = True


def asked(closing: Closing, name: str) -> Model:
    """With its questions."""
    return replace(
        closing.model(name), properties=tuple(questions(closing)), within=within(closing)
    )


def asking(model: Model, only: Sequence[str]) -> Model:
    """Only the questions of these names, if there are any.  Raises Mistake for an unknown one."""
    known = [of.name for of in model.properties]
    for name in only:
        if name not in known:
            raise Mistake(f"no question is called {name!r}; there are {', '.join(known) or 'none'}")
    asked = tuple(of for of in model.properties if not only or of.name in only)
    return replace(model, properties=asked)


def explore(
    net: Network,
    name: str = "network",
    engine: Callable[..., Exploration] = default.explore,
    many: Many = ONE,
    only: Sequence[str] = (),
    **options: Any,
) -> tuple[Model, Exploration]:
    """Explore the network.  `only` names the questions to ask, if not all.

    Raises Mistake for a network that means nothing.
    """

    def attempt(many: Many, relinks: bool) -> tuple[Model, Exploration]:
        closing = Closing(net, many, relinks)
        model = asking(asked(closing, name), only)
        found = engine(model, **options)
        if found.failed is not None and isinstance(found.failed.cause, (*AGAIN, Mistake)):
            raise found.failed.cause
        take_note(closing, found)
        return model, found

    return with_enough(attempt, many)


def take_note(closing: Closing, found: Exploration) -> None:
    """Say what `holds` may mean less than its reader thinks."""
    for ask, what in narrow(closing):
        if isinstance(found.verdicts.get(ask), Holds):
            say_once(f"{ask} was {what}: a parameter called like a node is that node")
    some = any(isinstance(verdict, Holds) for verdict in found.verdicts.values())
    for me, other in islice(closing.waited.items(), 1 if some else 0):
        what = "only ended while nothing was under way between the two; `early` allows more"
        say_once(f"the wait of {me} for {other} {what}")


@cache
def say_once(text: str) -> None:
    """A test suite asks the same networks again and again."""
    LOG.warning("note: %s", text)


def with_checkpoint(
    name: str, net: Network, given: Mapping[str, str], folder: Path, resume: bool, **options: Any
) -> tuple[Model, Exploration]:
    """Explore a large network, and write how far the search has come.

    What is small is explored at once; that also tells how many steps a reaction needs.
    """
    from .engines.tabled.checkpoint import Checkpoint

    file = Path(name.partition(":")[0])
    about = {
        "version": version(),
        "network": name,
        "parameters": dict(given),
        "world": net.world,
        "properties": sorted(options["only"]),
        "fingerprint bits": 128 if options.get("wide") else 64,
        "reductions": options["reduce"],
        "file SHA-256": sha256(file.read_bytes()).hexdigest(),
    }
    checkpoint = Checkpoint(folder, about, resume)
    if resume:
        checkpoint.load()  # the rules of --resume also apply if the network turns out small
    limits = {key: options[key] for key in ("observe", "first", "max_depth", "only")}
    model, found = explore(net, name, enabled.explore, max_states=default.FEW, **limits)
    if found.complete or found.failed is not None or found.interrupted:
        return model, found
    many = {WORDS: 4}
    for step in model.steps:
        for key, what in (("way", step.action), ("which", WORDS)):
            many[what] = max(many.get(what, 4), 4 * int(dict(step.arguments).get(key, 1)))
    return explore(net, name, many=many, checkpoint=checkpoint, **options)


# ---- in words ---------------------------------------------------------------------------------


def run_of(verdict: Verdict) -> Counterexample | None:
    """The run that shows it."""
    match verdict:
        case Violated(run) | Shown(run):
            return run
    return None


def in_words(verdict: Verdict) -> tuple[str, str]:
    """A verdict, and what there is to say of it."""
    match verdict:
        case Holds(but):
            return "holds", but or ""
        case Violated(run):
            return "violated", str(run.breach)
        case Shown(_):
            return "comes about", ""
        case Never():
            return "never", ""
        case HoldsWithin(bound):
            return "holds within", bound
        case Unknown(why) | NotApplicable(why):
            return "unknown", why


def as_record(
    name: str, called: str, given: Mapping[str, str], found: Exploration, paths: Mapping[str, str]
) -> dict[str, Any]:
    """The object of `--json`."""
    properties = {}
    for of, verdict in found.verdicts.items():
        run, (word, why) = run_of(verdict), in_words(verdict)
        properties[of] = {
            "verdict": word.replace(" ", "-"),
            "why": why or None,
            "length": None if run is None else run.length,
            "trace": paths.get(of),
        }
    counts = found.counts
    return {
        "network": called,
        "file": name,
        "set": dict(given),
        "complete": found.complete,
        "states": counts.states,
        "transitions": counts.transitions,
        "depth": counts.depth,
        "at_rest": counts.quiescent,
        "transitions_by_action": dict(found.steps_by_action),
        "seconds": round(found.seconds, 3),
        "properties": properties,
    }
