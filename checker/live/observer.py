"""Evaluate a network's properties along one execution on live objects, repeating little."""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Sequence
from inspect import Parameter, signature
from operator import itemgetter
from typing import Any, NamedTuple

from roamcheck.model.interface import Property, PropertyKind, State
from roamcheck.nodes.errors import RebuildModel

from .direct import DirectExecutor

STATE_KINDS = (PropertyKind.EVERY_STATE, PropertyKind.REACHABILITY)
FINAL_KINDS = (PropertyKind.EVENTUALLY_ALWAYS, PropertyKind.LEADS_TO)
CYCLE_KINDS = (*FINAL_KINDS, PropertyKind.TERMINATION)


class Unobservable(Exception):
    """The properties cannot be judged without snapshots."""


class Instance(NamedTuple):
    """A state property for one choice of nodes."""

    name: str
    function: Callable[..., object]
    arguments: Callable[[list[Any]], Sequence[Any]]  # selects them from all nodes
    usual: bool  # its result in a state that is of no interest


class Observer:
    """Judges `properties`. Call `reset`, and then `visit` for each state of an execution.

    A cycle is only noticed, in `has_cycle`. Whether it is fair is left to the caller.
    """

    def __init__(self, executor: DirectExecutor, properties: Sequence[Property]) -> None:
        self.executor = executor
        self.slots = range(len(executor.names))  # of the nodes
        self.by_kind = {
            kind: [prop.name for prop in properties if prop.kind is kind] for kind in PropertyKind
        }
        self.of_states = [name for kind in STATE_KINDS for name in self.by_kind[kind]]
        self.quiescent = self.by_kind[PropertyKind.QUIESCENT]
        self.leads_to = self.by_kind[PropertyKind.LEADS_TO]
        self.awaits_rest = bool(self.quiescent) or any(map(self.by_kind.get, FINAL_KINDS))
        self.seeks_cycles = any(map(self.by_kind.get, CYCLE_KINDS))
        self.plans: dict[tuple[type, ...], tuple[list[list[Instance]], list[str]]] = {}
        self.asserting: set[str] = set()  # the properties that pass by returning None
        self.reset()

    def reset(self) -> None:
        self.state: Any = None
        self.kinds: tuple[type, ...] = ()
        self.instances: list[list[Instance]] = []  # by node, those that read it
        self.general: list[str] = []  # the properties that are evaluated as a whole
        self.awaiting: set[tuple[str, int]] = set()  # instances of `leads_to` without a response
        self.forms: list[Hashable] = [None for _ in self.slots]
        self.seen: set[Hashable] = set()
        self.idle_forms: set[Hashable] = set()
        self.has_cycle = False
        self.cut_off: list[int] = []  # the steps that leave the bounds from the latest state

    def visit(self, state: Any, is_node_step: bool = False) -> list[str]:
        """Return the invariants that the next state violates, and the goals that it meets."""
        before = self.state
        self.state = state
        self.cut_off = []
        if before is None:
            changed: Sequence[int] = self.slots
            self.begin(state)
        else:
            changed = [slot for slot in self.slots if state[slot] is not before[slot]]
            for slot in changed:
                if state[slot].node.kind is not self.kinds[slot]:
                    raise Unobservable  # another class needs another model
        if self.seeks_cycles:
            self.remember(state, changed)
        if self.quiescent and is_node_step:
            self.require_progress(before, state, changed)
        for name in self.leads_to:
            self.update_awaiting(name, state)
        suspects = self.suspects(state, changed)
        if not suspects:
            return suspects
        is_flagged = self.executor.is_flagged
        failures = [name for name in dict.fromkeys(suspects) if is_flagged(name, state)]
        self.asserting.update(name for name in suspects if name not in failures)
        return failures

    def begin(self, state: Any) -> None:
        self.kinds = tuple([state[slot].node.kind for slot in self.slots])
        if self.kinds not in self.plans:
            self.plans[self.kinds] = self.plan(state)
        self.instances, self.general = self.plans[self.kinds]

    def plan(self, state: State) -> tuple[list[list[Instance]], list[str]]:
        """Return the instances that read each node, and the properties without instances."""
        instances: list[list[Instance]] = [[] for _ in self.slots]
        general = []
        for name in self.of_states:
            prop = self.executor.direct[name]
            (function,) = prop.functions
            parameters = function.parameters
            # Unless properties are trusted, the executor must see which nodes they have had.
            is_simple = self.executor.trusts_properties and function.identity is None
            if (
                not is_simple
                or "net" in parameters
                or not takes_in_order(prop.funcs[0], parameters)
            ):
                general.append(name)
                continue
            for chosen in prop.assignments(state):
                slots = [self.executor.layout.slot[chosen.get(p, p)] for p in parameters]
                # With a single index, `itemgetter` would not return a sequence.
                indices = slots if len(slots) > 1 else [slice(slots[0], slots[0] + 1)]
                usual = prop.kind is not PropertyKind.REACHABILITY
                for slot in dict.fromkeys(slots):
                    instances[slot].append(
                        Instance(name, prop.funcs[0], itemgetter(*indices), usual)
                    )
        return instances, general

    def suspects(self, state: Any, changed: Sequence[int]) -> list[str]:
        """Return the state properties that need a proper evaluation."""
        suspects = [*self.general]
        nodes = [state[slot].node.restore() for slot in self.slots]
        for slot in changed:
            for name, function, arguments, usual in self.instances[slot]:
                try:
                    result = function(*arguments(nodes))
                except Exception:
                    result = not usual
                if result is not usual and not (result is None and name in self.asserting):
                    suspects.append(name)
        return suspects

    def update_awaiting(self, name: str, state: State) -> None:
        prop = self.executor.direct[name]
        trigger, response = prop.functions
        with self.executor.lending():
            for number, chosen in enumerate(prop.assignments(state)):
                if prop.call(response, chosen, state):
                    self.awaiting.discard((name, number))
                elif prop.call(trigger, chosen, state):
                    self.awaiting.add((name, number))

    # ---- repeated states -------------------------------------------------------------------------

    def remember(self, state: Any, changed: Sequence[int]) -> None:
        for slot in changed:
            self.forms[slot] = form_of(state[slot])
        key = hash((*self.forms, *state[len(self.slots) :]))
        self.has_cycle |= key in self.seen
        self.seen.add(key)

    def require_progress(self, before: Any, state: Any, changed: Sequence[int]) -> None:
        """Give up if a node seems to idle: a state whose steps change nothing is quiescent."""
        count = len(self.slots)
        if before[count:] != state[count:]:
            return
        key = tuple([(slot, form_of(state[slot])) for slot in changed])
        if key in self.idle_forms:
            raise Unobservable
        self.idle_forms.add(key)

    # ---- states of rest --------------------------------------------------------------------------

    def exceeds_bounds(self, step: int) -> None:
        self.cut_off.append(step)

    def failures_at_rest(self, state: State, untried: Sequence[int]) -> list[str]:
        """Return the properties that fail because the nodes, or all fair steps, have stopped.

        `untried` has the steps that may still be enabled.
        """
        executor = self.executor
        steps = executor.model.steps
        if any(steps[index].kind.is_node_step for index in self.cut_off):
            return []
        active = [index for index in untried if steps[index].kind.is_node_step]
        # Trying an enabled step costs a rebuild of its node, so a message counts as deliverable
        # until some handler has deferred one.
        if not executor.has_deferred and any(index in executor.shortcuts for index in active):
            return []
        failures = [name for name in self.quiescent if self.may_fail(name, state)]
        final = [n for n in self.by_kind[PropertyKind.EVENTUALLY_ALWAYS] if self.may_fail(n, state)]
        awaited = sorted({name for name, _ in self.awaiting})
        if not (failures or final or awaited) or self.has_enabled(state, active):
            return []
        moves = [index for index in untried if steps[index].kind.is_fair and index not in active]
        is_cut_off = any(steps[index].kind.is_fair for index in self.cut_off)
        if (final or awaited) and not is_cut_off and not self.has_enabled(state, moves):
            failures += [*final, *awaited]
        return failures

    def may_fail(self, name: str, state: State) -> bool:
        """Evaluate a property in a state to which it may not apply, and where it may thus raise."""
        try:
            return self.executor.is_flagged(name, state)
        except (RebuildModel, MemoryError):
            raise
        except Exception:
            return True

    def has_enabled(self, state: State, steps: Sequence[int]) -> bool:
        return any(self.executor.take(state, index) is not None for index in steps)


def form_of(state: Any) -> Hashable:
    """Return a value that is equal for equal states of a live node."""
    state.node.restore()
    live = state.node.live
    return live.form(), frozenset(live.timers), state.links, state.up


def takes_in_order(function: Callable[..., object], names: Collection[str]) -> bool:
    """Return whether these are a function's first parameters, and can be passed by position."""
    first = [*signature(function, follow_wrapped=False).parameters.values()][: len(names)]
    positional = [p.name for p in first if p.kind is Parameter.POSITIONAL_OR_KEYWORD]
    return bool(names) and positional == [*names]
