"""Put an asyncio program back into an earlier state, although its coroutines cannot be copied.

The search stores only a state's *form*, a frozen value for comparison. To get a running program, it
repeats the inputs from `__init__` on. So each state has a `Derivation`: the previous state, the
handler call, and the choices made.

That is slow, so the program that a step leaves behind is cached. Restoring starts from the nearest
cached copy. Each garbage collection discards all cached copies, which bounds their memory and keeps
finalizers from affecting results.

A cached copy may have reached its state by different inputs than the recorded ones. This mixing of
histories is safe while the form has everything that matters. Once a node uses something else, such
as the absolute time, its mixing stops and the step runs again. If mixing may have made two runs of
a step differ, the search restarts without it.

A program may hold an object that cannot be read, such as a C parser. Until that object is gone, the
program is *compared by history*: its state includes a digest of the previous state and the call.
Handlers are repeatable, so these two determine the unreadable part.
"""

from __future__ import annotations

import gc
import weakref
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any, NamedTuple, cast, override

from roamcheck.model.classes import table
from roamcheck.model.classes.calls import (
    ChoiceCall,
    Choices,
    NodeDefinition,
    NodeFailure,
    Timers,
    place_of,
)
from roamcheck.model.classes.table import Derivation, LocalState, Ran, Result, call_key, freeze_node
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.handlers import QUERIES
from roamcheck.nodes.objects.freezing import Form, Frozen, digest
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.values.identity import canonical
from roamcheck.programs.runtime.hangs import waiting_of
from roamcheck.programs.runtime.precision import precision_of

from .digests import DetailedSummarizer, ProgramSummarizer
from .gaps import note_state
from .globals.guards import OwningGuards
from .kinds import is_program_class
from .runtime.discarded import COPIES
from .runtime.object_ids import recording_addresses
from .sealing import public_name
lazy from .compiled_draws import compiled_draws, refusal

MANY_INPUTS = 30  # a history of this many inputs is not rerun just to show a step's choices
MAX_SEARCHED = 256  # the most states searched for a cached copy; cheaper than to repeat one input


class CachedCopy(NamedTuple):
    """A live node that nobody uses, and the number of garbage collections before it was made."""

    node: weakref.ref[Node]  # `COPIES` holds it until the next collection
    collections: int


class RerunState(LocalState):
    history = "", ""  # if compared by history: its digests with and without the order of dicts
    owner: ProgramTable
    cached_copies: list[CachedCopy]
    depth: int  # the number of calls in its own history
    # The known steps into this state, by previous state. A cached copy may come by any of them.
    entries: dict[RerunState, Derivation]
    caveats: object  # the state's `caveat_sources`, which a cached copy must match

    @override
    def restore(self, chooses_set_order: bool = False) -> Node:
        """Return a live program in this state, by replaying recorded inputs if necessary.

        Garbage collection is suspended meanwhile, since a finalizer could change the program.
        """
        with COPIES.uncollected():
            return super().restore(chooses_set_order)

    @override
    def nearest_copy(self, chooses_set_order: bool) -> tuple[Node, list[Derivation]]:
        """Return a program in an earlier state, and the steps that lead from there to this state.

        Search backwards for a cached copy, breadth first. If there is none, follow the derivations.
        """
        paths: dict[RerunState, list[Derivation]] = {self: []}  # from each state to this one
        queue = deque([self])
        while queue:
            state = queue.popleft()
            path = paths[state]
            if (node := state.ready_copy(chooses_set_order)) is not None:
                return node, path
            # A path as long as the whole history would save nothing.
            if len(path) + 1 < self.depth and len(paths) < MAX_SEARCHED:
                for previous, way in state.entries.items():
                    if previous not in paths:
                        paths[previous] = [way, *path]
                        queue.append(previous)
        return super().nearest_copy(chooses_set_order)

    @override
    def repeat(self, node: Node, history: Sequence[Derivation]) -> None:
        self.owner.calls += len(history)
        super().repeat(node, history)

    @override
    def ready_copy(self, chooses_set_order: bool) -> Node | None:
        """Remove and return a cached copy, or None if garbage has been collected since it was made.

        A collection may change a cached copy in ways that its form does not show. For example, the
        garbage may have held the last other reference to one of the program's objects.
        """
        if not self.cached_copies:
            return None
        node, collections = self.cached_copies.pop()
        return node() if collections == count_collections() else None

    def cache_copy(self, node: Node) -> None:
        self.cached_copies.append(CachedCopy(weakref.ref(node), count_collections()))

    @override
    def peek(self, cached: object = None) -> Node:
        """Return a program in this state, for the caller to read briefly. It stays a cached copy.

        `cached` is ignored, since a garbage collection could have changed a program kept there.
        """
        with COPIES.uncollected():
            node = self.restore()
            self.cache_copy(node)
        return node

    @override
    def shortcut(self, calls: Sequence[HandlerCall], end: LocalState) -> Derivation | None:
        """Return the recorded step that leads from this state to `end` by `calls`, or None.

        Without it, a trace must find the step's choices by trial, repeating all earlier inputs each
        time. That is cheap for a short history, so the result is then None too.
        """
        # `ancestor` ends up as None if the history is short, and so cheap to repeat.
        ancestor: LocalState | None = self
        for _ in range(MANY_INPUTS):
            ancestor = ancestor.derivation.previous if ancestor and ancestor.derivation else None
        known = end.derivation
        if ancestor is None or known is None or known.previous is not self:
            return None
        return known if [call_key(known.call)] == [*map(call_key, calls)] else None

    @cached_property
    def outline(self) -> Form:
        """The form of the user's attributes, without the event loop and its machinery."""
        return freeze_node(self.definition, self.kind.__runtime__.outline(self.peek())).form

    @override
    def displayed(self) -> tuple[Form, Timers]:
        """Return the user's attributes for traces, without the loop's internal timers."""
        return self.outline, ()

    @override
    def summarizer(self) -> ProgramSummarizer:
        """Return the object that computes this state's digest for replay on another Python."""
        return ProgramSummarizer(self.form, self.definition.references)

    @override
    def stored_digest(self) -> str:
        """Return the digest to store in files, which ignores the runtime's private names."""
        return DetailedSummarizer(self.form, self.definition.references).summary()

    @override
    def written_form(self, copy: Node) -> None:
        """Return None, which turns off the check that a property has left `copy` unchanged.

        A garbage collection can change a program too, and the property would be blamed.
        """


class ProgramCall(ChoiceCall):
    overlap_choices: tuple[int, ...] = ()  # the positions of the choices whether to pause

    @override
    def pick_overlap(self) -> int:
        """Choose whether the loop pauses for another input (1), and note which choice that was."""
        self.overlap_choices += (len(self.widths),)
        return self.pick(2)


class ProgramTable(table.LocalStateTable):
    """The states and memoized steps of all class nodes in a network that has programs."""

    calls = 0  # the number of handler calls, including those repeated to restore a program
    # Called with the state before each new step, but not when inputs are repeated to restore it.
    before_step: Callable[[LocalState], None] | None = None

    @cached_property
    def by_history(self) -> dict[str, str]:
        """By node, the first unreadable class that it has held. The verdict names these."""
        return {}

    @cached_property
    def mixes_histories(self) -> dict[str, bool]:
        """By node, True once its histories have been mixed, and False once mixing is forbidden."""
        return {}

    def react_without_overlaps(
        self, state: LocalState, call: HandlerCall, key: str
    ) -> tuple[Any, ...]:
        """Return a call's outcomes, except those in which a busy loop pauses for another input.

        `key` identifies the call in the state's memo, `reactions`. The inherited `handle` tries all
        choice sequences that fit `effects.widths`, the number of options at each choice.
        """

        def run_sequence(*arguments: Any) -> Ran:
            """Run one choice sequence as usual, and then hide that it could have paused."""
            effects, result = self.run_twice(*arguments)
            for position in cast(ProgramCall, effects).overlap_choices:
                effects.widths[position] = 1  # which leaves no other option to try
            return effects, result

        if call.event in QUERIES:  # these only read the node, and never pause
            return self.react(state, call)
        key = f"{key} without overlaps"
        if key not in state.reactions:
            state.reactions[key] = self.handle(state, call, run_sequence)
        return state.reactions[key]

    @override
    def run_twice(
        self,
        definition: NodeDefinition,
        state: LocalState | None,
        call: HandlerCall,
        choices: Choices,
    ) -> Ran:
        if state is not None and self.before_step is not None:
            self.before_step(state)
        return super().run_twice(definition, state, call, choices)

    @override
    def run(
        self,
        definition: NodeDefinition,
        derivation: Derivation,
        is_guarded: bool,
        runner: type[ChoiceCall] = ProgramCall,
        is_warm: bool = False,
    ) -> Ran:
        """Restore a node, run one step, and keep the resulting program as a cached copy.

        Return the call's record and its result: a transition, a failure, or None if the call was
        deferred. The step is run again in these cases:

        * It changed a global of which the program had no copy yet.
        * It put into a set an object that was still hashed by its address.
        * It may have noticed that its cached copy had another history.
        * A library read the clock to fill a cache that all copies share. Readings move the clock,
          so no later run would match. This rerun happens only once, with `is_warm` set.
        """
        self.calls += 1
        guards = cast(OwningGuards, definition.guards)
        guards.shared.accept_imports()  # what an import has changed since is not this step's doing
        hashes = definition.references.hashes
        assert hashes is not None
        if not is_program_class(definition.kind):  # `COPIES` decides when programs are collected
            self.collect_garbage_if_due()
        with definition.kind.__runtime__.uncollected():
            effects = table.prepare_call(definition, derivation, is_guarded, runner)
            failure = None
            precision = precision_of(definition)
            earlier_readings = precision.sealed_readings
            try:
                is_handled = effects.run(derivation.call, is_guarded)
            except NodeFailure as error:
                is_handled, failure = False, error
            finally:
                has_new_global = is_guarded and guards.finish_call(effects.node)
            if has_new_global:
                # A cached copy may be iterating over a container that was replaced.
                self.drop_cached_copies()
                return self.run(definition, derivation, is_guarded, runner)
            # Freezing adds to `subclasses` each class whose instances need a constant hash
            # from now on.
            rehashed_classes = len(hashes.subclasses)
            frozen = freeze_node(definition, effects.node, derivation.call) if is_handled else None
            if self.stop_mixing_if_due(effects) or len(hashes.subclasses) != rehashed_classes:
                self.drop_cached_copies()
                return self.run(definition, derivation, is_guarded, runner)
            readings = precision.sealed_readings - earlier_readings
            may_be_cold = readings and is_guarded and not is_warm
            if may_be_cold and count_sealed_readings(definition, derivation) < readings:
                return self.run(definition, derivation, is_guarded, runner, is_warm=True)
            if frozen is None:
                return effects, failure
            result = self.transition(effects, derivation, frozen)
            if isinstance(result.state, RerunState):
                self.offer_to_cache(result.state, derivation, effects.node)
            return effects, result

    def offer_to_cache(self, state: RerunState, way: Derivation, program: Node) -> None:
        """Keep `program` as a cached copy for `state`, unless that would mix histories unsafely."""
        name = state.definition.name
        may_mix = self.mixes_histories.get(name, True)
        if way != state.derivation:
            if not may_mix or caveat_sources(program) != state.caveats:
                return
            self.mixes_histories[name] = True
        state.cache_copy(program)
        if may_mix and isinstance(way.previous, RerunState):
            state.entries.setdefault(way.previous, way)

    def stop_mixing_if_due(self, effects: ChoiceCall) -> bool:
        """Stop mixing a node's histories if this step has used data that its form omits.

        Return True if this call stops the mixing, and some histories were mixed already.
        """
        definition = effects.definition
        has_mixed = self.mixes_histories.get(definition.name)
        if has_mixed is False or not is_program_class(definition.kind):
            return False
        if may_mix_histories(definition, effects.node):
            return False
        self.mixes_histories[definition.name] = False
        for state in self.states.values():
            if isinstance(state, RerunState) and state.definition.name == definition.name:
                state.entries.clear()
        return bool(has_mixed)

    def drop_cached_copies(self) -> None:
        for state in self.states.values():
            if isinstance(state, RerunState):
                state.cached_copies.clear()

    @override
    def offer_for_trial(self, definition: NodeDefinition, way: Derivation, result: Result) -> None:
        """Offer a call for later re-checking, unless the node is a program.

        The guards may let an ordinary node do something doubtful, such as fill a shared cache.
        Before the verdict, they repeat a sample of its calls to see whether that mattered. Programs
        get no such leeway.
        """
        if not is_program_class(definition.kind):
            super().offer_for_trial(definition, way, result)

    @override
    def state_after(self, effects: ChoiceCall, way: Derivation, frozen: Frozen) -> LocalState:
        """Return the interned `LocalState` in which a step has left its node."""
        definition = effects.definition
        if not is_program_class(definition.kind):
            return super().state_after(effects, way, frozen)
        program: Any = effects.node
        history = "", ""
        if frozen.unreadable:
            if definition.name not in self.by_history:
                name = public_name(frozen.unreadable, definition.references)
                self.by_history[definition.name] = name
            history = history_digest(way), history_digest(way, unordered=True)
            # Leave mere waits out of the history, or clock ticks would lengthen it forever.
            if isinstance(way.previous, RerunState) and program._has_only_waited():
                history = way.previous.history
        known = len(self.states)
        timers = tuple(sorted(effects.timers.items()))
        # Find an equal state, or add this one. Only a new one needs the set-up below.
        state = self.intern(definition, program, timers, way, frozen, history, RerunState)
        if len(self.states) > known:
            assert isinstance(state, RerunState)
            state.history = history
            state.owner = self
            state.cached_copies = []
            state.depth = way.previous.depth + 1 if isinstance(way.previous, RerunState) else 1
            state.entries = {}
            state.caveats = caveat_sources(program)
            if (error := program._unretrieved_error()) is not None:
                # A task has failed. That is a violation if the network is quiescent in this state.
                state.unretrieved = place_of(error)
            state.waiting = waiting_of(program)
            note_state(definition, program)  # has the verdict mention unreferenced tasks and sets
        return state

    @override
    def refuse_known_cause(self, definition: NodeDefinition, derivation: Derivation) -> None:
        """Look for the reason why a step gave different results when it was run twice.

        If the step used `id`, restart the search with numbers in place of addresses. Raise
        ModelError if compiled code drew a random value, or if the step called a stub of the user's.
        """
        if not is_program_class(definition.kind):
            return
        if self.mixes_histories.get(definition.name):  # the runs may have had different histories
            cast(OwningGuards, definition.guards).restart_for_hidden_state()
        # Rerun from the start, since an earlier step may have called `id`.
        self.drop_cached_copies()
        with recording_addresses() as addresses:
            self.run(definition, derivation, is_guarded=False)
        if addresses:
            precision_of(definition).need((definition.name, "ids"), 1)
            definition.precision.verify()  # raises for the restart, unless numbers are in use
        self.refuse_compiled_draws(definition, derivation)
        if derivation.previous is not None:
            derivation.previous.peek()  # so that only the last step runs below
        # Each stub adds its path to this set. Empty it for a while, to see those of this step.
        called = definition.stubs.called
        earlier = {*called}
        called.clear()
        self.run(definition, derivation, is_guarded=False)
        paths = sorted(called.intersection(definition.kind.stubs))
        called |= earlier
        if paths:
            raise ModelError(
                f"{derivation.call} {table.NOT_REPEATABLE}; it calls the stub for"
                f" {' and '.join(map(repr, paths))}, whose result must depend only on the node"
                f" and the arguments; {definition.guards.unrepeatable_advice(definition.kind)}"
            )

    def refuse_compiled_draws(self, definition: NodeDefinition, derivation: Derivation) -> None:
        def run_from_start() -> object:
            self.drop_cached_copies()
            effects, result = self.run(definition, derivation, is_guarded=False)
            return effects.widths, table.result_key(result)

        if draws := compiled_draws(definition.kind, run_from_start):
            raise ModelError(refusal(definition.name, definition.kind, draws))


def count_sealed_readings(definition: NodeDefinition, derivation: Derivation) -> int:
    """Repeat a step on another copy, and return how often *sealed* packages read the clock.

    These are libraries, such as SQLAlchemy, whose caches all copies share. Fewer readings than in
    the first run suggest that the first run filled a cache.
    """
    precision = precision_of(definition)
    effects = table.prepare_call(definition, derivation, is_guarded=False, runner=ProgramCall)
    earlier_readings = precision.sealed_readings
    with suppress(NodeFailure):
        effects.run(derivation.call)
    return precision.sealed_readings - earlier_readings


def may_mix_histories(definition: NodeDefinition, program: Node) -> bool:
    """Return whether a program's form covers everything that the program has used so far.

    A form leaves out the attributes in `ignore`, the absolute time (also that of files), and any
    hidden state that the guards have found.
    """
    if definition.kind.ignore or cast(OwningGuards, definition.guards).may_hide_state():
        return False
    loop = COPIES.hold(program).loop
    if loop is None or loop.disk:  # there is no loop if the program could not be built
        return False
    return not (loop.clock.readings.may_be_read() or loop.clock.precision.is_observed)


def caveat_sources(program: Node) -> object:
    """Return the facts that affect only warnings and assumptions, such as the peers heard from."""
    remains = COPIES.hold(program)
    clock = remains.loop.clock
    on_time = clock.time.is_on_time, *(timer.is_on_time for timer in clock.timers.pending)
    return on_time, tuple(sorted(remains.known_peers))


def history_digest(way: Derivation, unordered: bool = False) -> str:
    """Return a digest of the previous state, the call and its choices, to identify the next state.

    With `unordered`, the order of the previous state's dicts is ignored. A call that a crash may
    cut short counts as another event.
    """
    before = way.previous
    start = before and (before.unordered_digest if unordered else before.digest)
    arguments = canonical(way.call.arguments)
    event = way.call.event if way.call.cut is None else f"cut {way.call.event}"
    return digest((start, event, arguments, way.call.connection, *without_final_zeros(way.choices)))


def without_final_zeros(choices: Sequence[int]) -> tuple[int, ...]:
    """Return the choices without final zeros, since a missing choice takes option 0 anyway."""
    picks = [*choices]
    while picks and not picks[-1]:
        picks.pop()
    return tuple(picks)


def count_collections() -> int:
    return sum(generation["collections"] for generation in gc.get_stats())
