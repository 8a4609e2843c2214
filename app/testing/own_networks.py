"""A network of one's own, for tests: explored, and its runs told step by step."""

from __future__ import annotations

from functools import partial
from pathlib import Path

from roamcheck.app.deprecated.models import adapt_model
from roamcheck.checker import networks
from roamcheck.checker.engines import default, enabled, reference
from roamcheck.checker.files import FileError
from roamcheck.checker.manifests import NewerVersionError
from roamcheck.checker.traces import own as own_traces
from roamcheck.checker.traces import retelling
from roamcheck.checker.verdict import Counterexample, Exploration, Verdict
from roamcheck.model.closing import Many
from roamcheck.model.interface import Disabled, Model, Scope, fire
from roamcheck.model.network import Network
from roamcheck.spec.node import Mistake

from .findings import ClaimError, Findings, Search, extent


def of_network(net: Network, search: Search) -> Findings:
    """Explore it.  Raises ClaimError for a network that means nothing."""
    engine = default.explore
    if search.engine == "reference":
        engine = partial(enabled.explore, by_definition=True)
    try:
        model, found = networks.explore(net, engine=engine, max_states=search.max_states)
    except Mistake as error:
        raise ClaimError(str(error)) from None
    return to_findings("the network", model, found, search)


def of_model(model: Model, search: Search) -> Findings:
    """Explore a deprecated hand-written transition system. Raises ClaimError."""
    try:
        model = adapt_model(model)
    except Mistake as error:
        raise ClaimError(str(error)) from None
    engine = (
        reference.explore
        if search.engine == "reference"
        else partial(default.explore, debug=search.debug)
    )
    return to_findings(model.name, model, engine(model, max_states=search.max_states), search)


def to_findings(title: str, model: Model, found: Exploration, search: Search) -> Findings:
    if found.interrupted:
        raise KeyboardInterrupt

    def tell(name: str) -> str:
        run = run_of(found.verdicts[name])
        return retelling.story(model, run, name, run.breach, run.loop)

    failed = None
    if found.failed is not None:
        failed = f"{found.failed.step} raised {retelling.raised(found.failed.cause)}"
    return Findings(
        title,
        found.verdicts,
        tuple(prop.name for prop in model.properties if prop.decisive),
        search,
        extent(found),
        tell,
        lambda name: own_traces.trace_of(model, {}, name, run_of(found.verdicts[name])),
        ".jsonl",
        failed,
        counts=found.counts,
    )


def run_of(verdict: Verdict) -> Counterexample:
    """The run that shows it."""
    run = networks.run_of(verdict)
    assert run is not None
    return run


def still_fails(net: Network, path: Path, name: str) -> str | None:
    """The story of a counterexample that was kept, if it still is one; None otherwise.

    It is replayed before anything is explored.
    """
    if not path.is_file():
        return None
    try:
        header, steps = own_traces.read_trace(path)
        found = own_traces.run_again(
            net, header["network"], header, steps, str(path), "the network"
        )
    except NewerVersionError:
        raise  # exploring would overwrite the file
    except (FileError, own_traces.Differs, Mistake):
        return None
    state = found.model.initial_states[found.run.initial]
    for step in found.run.steps:
        after = fire(found.model, found.model.steps[step], state)
        assert not isinstance(after, Disabled)
        state = after
    for of in found.model.properties:
        for predicate in of.predicates if of.scope is Scope.EVERY_STATE and of.name == name else ():
            breach = predicate.check(tuple(state[slot] for slot in predicate.reads))
            if breach is not None:
                return retelling.story(found.model, found.run, name, breach, None)
    return None


def cannot_run(net: Network, steps: list[str]) -> str | None:
    """Why the network has no run of these steps; None if it has one.

    A step is written as it is told, such as "deliver(b1, s)".
    """
    return networks.with_enough(partial(refusal, net, steps))


def refusal(net: Network, steps: list[str], many: Many, relinks: bool) -> str | None:
    """As `cannot_run`, with so many steps for what can happen in several ways."""
    model = networks.model_of(net, many=many, relinks=relinks)
    before = list(model.initial_states)
    for number, wanted in enumerate(steps, 1):
        named = [step for step in model.steps if str(step) == wanted]
        if not named:
            plain = {step for step in model.steps if not {"way", "which"} & {*dict(step.arguments)}}
            known = ", ".join(sorted(map(str, plain)))
            return f"step {number}: there is no {wanted}; there are {known}"
        after = [fire(model, step, state) for state in before for step in named]
        if all(isinstance(state, Disabled) for state in after):
            could = {
                str(step)
                for step in model.steps
                for state in before
                if not isinstance(fire(model, step, state), Disabled)
            }
            return f"step {number}: {wanted} cannot happen; these can: {', '.join(sorted(could))}"
        before = [state for state in after if not isinstance(state, Disabled)]
    return None
