"""Evaluate a network's properties in each state of a random run, with little repeated work.

An *instance* is a property applied to particular nodes, such as `agree(a, b)`. Instances that read
the same nodes are evaluated as a group, and only when one of those nodes changes. Node states that
have passed before are skipped. If an instance seems to fail, the executor checks the whole
property.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Hashable, Sequence
from inspect import Parameter
from operator import itemgetter
from typing import Any, NamedTuple

from roamcheck.model.interface import Property, PropertyKind, State
from roamcheck.nodes.errors import RebuildModel, as_assertion
from roamcheck.nodes.support.inspection import signature_of

from .direct import DirectExecutor

STATE_KINDS = (PropertyKind.EVERY_STATE, PropertyKind.REACHABILITY)
FINAL_KINDS = (PropertyKind.EVENTUALLY_ALWAYS, PropertyKind.LEADS_TO)
CYCLE_KINDS = (*FINAL_KINDS, PropertyKind.TERMINATION)
MAX_PASSED = 100_000  # the largest size of a group's `passed`; bounds the memory


class Unobservable(Exception):
    """The properties cannot be judged on mutable nodes, so the caller must use snapshots."""


class Instance(NamedTuple):
    """A state property for one choice of nodes."""

    name: str
    function: Callable[..., object]
    arguments: Callable[[list[Any]], Sequence[Any]]  # picks the arguments from the group's nodes
    usual: bool  # the result that needs no report: True, or False for a reachability goal


class Group(NamedTuple):
    """The instances that read the same nodes."""

    slots: tuple[int, ...]
    key: Callable[[list[int | None]], Hashable]  # picks the group's entries from `Observer.numbers`
    instances: list[Instance]
    passed: set[Hashable]  # the keys of node states in which every instance gave its `usual` result


class Observer:
    """Judges `properties` along a run. Call `reset`, and then `visit` for each state.

    If a state repeats, `has_cycle` is set. The caller must decide whether that cycle is fair.
    """

    def __init__(self, executor: DirectExecutor, properties: Sequence[Property]) -> None:
        self.executor = executor
        self.slots = range(len(executor.names))  # of the nodes
        self.by_kind = {
            kind: [prop.name for prop in properties if prop.kind is kind] for kind in PropertyKind
        }
        names = [name for kind in STATE_KINDS for name in self.by_kind[kind]]
        # Leave out the `every_step` properties, which the model lists as invariants.
        self.of_states = [name for name in names if name not in executor.of_steps]
        self.quiescent = [n for n in self.by_kind[PropertyKind.QUIESCENT] if n in executor.direct]
        self.leads_to = self.by_kind[PropertyKind.LEADS_TO]
        self.awaits_rest = bool(self.quiescent) or any(map(self.by_kind.get, FINAL_KINDS))
        self.seeks_cycles = any(map(self.by_kind.get, CYCLE_KINDS))
        self.groupings: dict[tuple[type, ...], tuple[list[list[Group]], list[str]]] = {}
        self.asserting: set[str] = set()  # the properties that pass by returning None
        self.reset()

    def reset(self) -> None:
        self.state: Any = None
        self.kinds: tuple[type, ...] = ()
        self.groups: list[list[Group]] = []  # for each node, the groups that read it
        # Each node's state number, if any.
        self.numbers: list[int | None] = [None] * len(self.slots)
        self.general: list[str] = []  # the properties that are evaluated as a whole
        self.reads_only_nodes = False  # whether `groups` is all that `visit` has to evaluate
        self.awaiting: set[tuple[str, int]] = set()  # instances of `leads_to` without a response
        self.forms: list[Hashable] = [None] * len(self.slots)
        self.seen: set[Hashable] = set()
        self.idle_forms: set[Hashable] = set()
        self.has_cycle = False

    def visit(self, state: Any, is_node_step: bool = False) -> list[str]:
        """Return the invariants that the next state violates, and the goals that it meets."""
        before = self.state
        self.state = state
        if before is None:
            self.begin(state)
        changed = []
        for slot in self.slots:
            if before is None or state[slot] is not before[slot]:
                changed.append(slot)
                node = state[slot].node
                if node.kind is not self.kinds[slot]:
                    raise Unobservable  # the node changed its class, which needs a new model
                self.numbers[slot] = node.number
        if self.seeks_cycles:
            self.remember(state, changed)
        if self.quiescent and is_node_step:
            self.require_progress(before, state, changed)
        for name in self.leads_to:
            self.update_awaiting(name, state)
        suspects = [*self.general]
        for slot in changed:
            for group in self.groups[slot]:
                if group.key(self.numbers) not in group.passed:
                    suspects += self.suspects(state, group)
        if not suspects:
            return suspects
        is_flagged = self.executor.is_flagged
        failures = [name for name in dict.fromkeys(suspects) if is_flagged(name, state)]
        self.asserting.update(name for name in suspects if name not in failures)
        return failures

    def begin(self, state: Any) -> None:
        self.kinds = tuple([state[slot].node.kind for slot in self.slots])
        if self.kinds not in self.groupings:
            self.groupings[self.kinds] = self.grouping(state)
        self.groups, self.general = self.groupings[self.kinds]
        self.reads_only_nodes = not (self.general or self.seeks_cycles)

    def grouping(self, state: Any) -> tuple[list[list[Group]], list[str]]:
        """Return the groups that read each node, and the properties without instances."""
        groups: dict[tuple[int, ...], Group] = {}
        general = []
        for name in self.of_states:
            prop = self.executor.direct[name]
            (function,) = prop.functions
            parameters = function.parameters
            # An untrusted property may change its nodes, so only the executor may call it.
            is_simple = self.executor.trusts_properties and function.identity is None
            if (
                not is_simple
                or "net" in parameters
                or not takes_in_order(prop.funcs[0], parameters)
            ):
                general.append(name)
                continue
            for chosen in prop.choices([state[slot].node for slot in self.slots]):
                slots = [self.executor.layout.slot[chosen.get(p, p)] for p in parameters]
                read = tuple(sorted(set(slots)))
                if read not in groups:
                    groups[read] = Group(read, itemgetter(*read), [], set())
                # With a single index, `itemgetter` would not return a sequence.
                indices = [*map(read.index, slots)] if len(slots) > 1 else [slice(1)]
                usual = prop.kind is not PropertyKind.REACHABILITY
                instance = Instance(name, prop.funcs[0], itemgetter(*indices), usual)
                groups[read].instances.append(instance)
        by_node = [[each for each in groups.values() if slot in each.slots] for slot in self.slots]
        return by_node, general

    def suspects(
        self, state: Any, group: Group, only: Sequence[Instance] | None = None
    ) -> list[str]:
        """Evaluate a group's instances, and name the properties that may have failed."""
        suspects = []
        nodes = []
        are_known = True
        for slot in group.slots:
            nodes.append(state[slot].node.restore())
            are_known &= self.numbers[slot] is not None
        for name, function, arguments, usual in group.instances if only is None else only:
            try:
                result = function(*arguments(nodes))
            except BaseException as error:
                if not isinstance(as_assertion(error), Exception):
                    raise
                result = not usual
            if result is not usual and not (result is None and name in self.asserting):
                suspects.append(name)
        if are_known and not suspects:
            if len(group.passed) >= MAX_PASSED:
                group.passed.clear()
            group.passed.add(group.key(self.numbers))
        return suspects

    def update_awaiting(self, name: str, state: State) -> None:
        with self.executor.lending():
            awaited = {number for other, number in self.awaiting if other == name}
            evaluated = self.executor.direct[name].evaluated(state, awaited)
            for number, (trigger, response) in enumerate(evaluated):
                if response.result:
                    self.awaiting.discard((name, number))
                elif trigger.result:
                    self.awaiting.add((name, number))

    # ---- repeated states -------------------------------------------------------------------------

    def remember(self, state: Any, changed: Sequence[int]) -> None:
        for slot in changed:
            self.forms[slot] = form_of(state[slot])
        key = hash((*self.forms, *state[len(self.slots) :]))
        self.has_cycle |= key in self.seen
        self.seen.add(key)

    def require_progress(self, before: Any, state: Any, changed: Sequence[int]) -> None:
        """Raise Unobservable if the run may be taking steps that change nothing.

        The sign is that two steps touch only nodes, and leave them in the same states. The network
        may then be quiescent, but only a run on snapshots can tell.
        """
        count = len(self.slots)
        if before[count:] != state[count:]:
            return
        key = tuple([(slot, form_of(state[slot])) for slot in changed])
        if key in self.idle_forms:
            raise Unobservable
        self.idle_forms.add(key)

    # ---- states of rest --------------------------------------------------------------------------

    def failures_at_rest(
        self, state: State, untried: Sequence[int], cut_off: Sequence[int] = ()
    ) -> list[str]:
        """Return the properties that fail if the run ends in this state.

        Some properties apply once no node can act, and others once no fair step is enabled.
        `untried` lists the steps that may still be enabled. `cut_off` lists enabled steps that
        would exceed the model's bounds.
        """
        executor = self.executor
        steps = executor.model.steps
        if any(steps[index].kind.is_node_step for index in cut_off):
            return []
        active = [index for index in untried if steps[index].kind.is_node_step]
        # Assume that messages can be delivered, unless some handler has returned LATER. Trying a
        # delivery would cost a rebuild of its node.
        if not executor.has_deferred and any(index in executor.fast_paths for index in active):
            return []
        failures = self.suspects_at_rest(state)
        final = [n for n in self.by_kind[PropertyKind.EVENTUALLY_ALWAYS] if self.may_fail(n, state)]
        awaited = sorted({name for name, _ in self.awaiting})
        if not (failures or final or awaited) or self.has_enabled(state, active):
            return []
        moves = [index for index in untried if steps[index].kind.is_fair and index not in active]
        is_cut_off = any(steps[index].kind.is_fair for index in cut_off)
        if (final or awaited) and not is_cut_off and not self.has_enabled(state, moves):
            failures += [*final, *awaited]
        return failures

    def suspects_at_rest(self, state: Any) -> list[str]:
        return [name for name in self.quiescent if self.may_fail(name, state)]

    def may_fail(self, name: str, state: State) -> bool:
        """Return whether a property fails or raises, without asking if it applies to this state."""
        try:
            return self.executor.is_flagged(name, state)
        except RebuildModel, MemoryError:
            raise
        except Exception:
            return True

    def has_enabled(self, state: State, steps: Sequence[int]) -> bool:
        with self.executor.probing():
            return any(self.executor.fire(state, index) is not None for index in steps)


def form_of(state: Any) -> Hashable:
    """Return a value that is equal for equal states of a live node."""
    state.node.restore()
    live = state.node.live
    return live.form(), frozenset(live.timers), state.links, state.up


def takes_in_order(function: Callable[..., object], names: Collection[str]) -> bool:
    """Return whether `names` are the function's first parameters, and can be passed by position."""
    first = [*signature_of(function, follow_wrapped=False).parameters.values()][: len(names)]
    positional = [p.name for p in first if p.kind is Parameter.POSITIONAL_OR_KEYWORD]
    return bool(names) and positional == [*names]
