"""Judge which losses the clues blame, by searching the model without them."""

from contextlib import suppress

from roamcheck.model.interface import Disabled, fire

from .facts import State, Undecided


def wrong_blame(facts, claims):
    """Yield what is wrong with the choice of clues. `claims` counts the judgements, by kind."""
    trace = facts.trace
    losses = [k for k in range(1, facts.length + 1) if trace.steps[k - 1].step.action == "lose"]
    if not losses or trace.loop_start is not None or facts.config.scenario.overlay is not None:
        return
    steps = [clue.step for clue in trace.clues]
    for k in sorted({*steps} & {*losses}):
        if ends_alike_with_delivery(facts, k):
            yield f"the loss in step {k} is blamed, but the violation does not need it"
    with suppress(Undecided):
        if not fails_without_loss(facts):
            claims["needs_loss"] += 1
            if not steps or steps[0] not in losses:
                yield "the property holds without loss, but the first clue is no loss"
            elif min(steps) < steps[0]:
                yield f"step {min(steps)} is blamed, which comes before the loss"


def fails_without_loss(facts):
    return facts.states[0].can_reach(
        lambda state: state.violates(facts.trace.prop), lambda step, _: step.action != "lose"
    )


def ends_alike_with_delivery(facts, k):
    """Return whether the same steps end in the same violation, if step k delivers its message."""
    model, prop = facts.trace.model, facts.trace.prop
    loss, *rest = (each.step for each in facts.trace.steps[k - 1 :])
    delivery = next(
        s for s in model.steps if (s.action, s.arguments) == ("deliver", loss.arguments)
    )
    vector = facts.states[k - 1].vector
    for step in (delivery, *rest):
        if isinstance(vector := fire(model, step, vector), Disabled):
            return False
    found = (each.check(tuple(vector[slot] for slot in each.reads)) for each in prop.predicates)
    is_same = any(each and dict(each.values) == facts.values for each in found)
    return is_same and State(model, vector).violates(prop)
