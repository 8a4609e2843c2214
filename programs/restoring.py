"""Puts a program back into an earlier state, although its coroutines cannot be copied.

A state's form serves only to compare it. To get a live program, its inputs are run again from
`__init__`: each state has a derivation.

That is slow, so the object that a step has just produced is kept as a *spare*, for a later step to
use. A state is restored from the nearest spare, by any known steps that lead from there. A garbage
collection ends all spares. That bounds their memory, and no result depends on when finalizers run.

A spare may thus have another history than the state's derivation. The search already assumes that
equal states react alike. But where a form is known to leave something out, such as the absolute
time, results would depend on which spare was at hand. So a node's histories are *mixed* only until
it first uses such a thing; see `may_mix_histories`. That step runs again, and from then on only a
state's own derivation makes its spares. If two runs of a step differ while histories are mixed, the
search restarts without mixing, so that no model is refused for it.

A program may hold an object that cannot even be read, such as a C parser. Such a state is
*compared by history*: it also has the digest of the state before it, and the call between them.
Handlers are repeatable, so these determine what is hidden. The rule looks only at the state itself,
so it needs no restart, and states merge again once the object is gone.

`COPIES` keeps each live program until its next collection, and `uncollected` puts that off.
`effects.widths` has the number of options at each choice, from which the other scripts follow.
"""

from __future__ import annotations

import gc
import weakref
from collections import deque
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any, NamedTuple, cast

from roamcheck.model.classes import table
from roamcheck.model.classes.calls import (
    NodeDefinition,
    NodeFailure,
    Script,
    ScriptedCall,
    Timers,
    place_of,
)
from roamcheck.model.classes.table import Derivation, LocalState, Ran, Result, call_key, freeze_node
from roamcheck.nodes.class_node import Node
from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.handlers import QUERIES
from roamcheck.nodes.objects.freezing import Form, Frozen, digest
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.support.overriding import override
from roamcheck.nodes.values.identity import canonical
from roamcheck.programs.runtime.precision import precision_of

from .digests import DetailedSummarizer, ProgramSummarizer
from .gaps import note_state
from .globals.guards import OwningGuards
from .kinds import is_program_class
from .runtime.discarded import COPIES
from .runtime.object_ids import recording_addresses
from .sealing import public_name

MANY_INPUTS = 30  # from this many on, a trace avoids running them again
MAX_SEARCHED = 256  # states, in a search for a spare; that costs less than to repeat one input


class Spare(NamedTuple):
    """A live node that nobody uses, and the number of garbage collections before it was made."""

    node: weakref.ref[Node]  # `COPIES` holds it until the next collection
    collections: int


class RerunState(LocalState):
    history = "", ""  # if it is compared by history: the digests, with dict order and without
    owner: ProgramTable
    spares: list[Spare]
    depth: int  # the number of calls in its own history
    entries: dict[RerunState, Derivation]  # by previous state, a step that may bring a spare here
    caveats: object  # the `caveat_sources` of its own history, which each spare must share

    @override
    def restore(self, chooses_set_order: bool = False) -> Node:
        """Return a live program. No collection may run its finalizers between two inputs."""
        with COPIES.uncollected():
            return super().restore(chooses_set_order)

    @override
    def nearest_copy(self, chooses_set_order: bool) -> tuple[Node, list[Derivation]]:
        """Search backwards for a spare, breadth first. Failing that, follow the derivations."""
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
        """Take a spare, unless there has been a garbage collection since it was made.

        Even an equal form would not show that it is unchanged: the garbage may have been all that
        would keep an object alive once the program drops it.
        """
        if not self.spares:
            return None
        node, collections = self.spares.pop()
        return node() if collections == count_collections() else None

    def keep_spare(self, node: Node) -> None:
        self.spares.append(Spare(weakref.ref(node), count_collections()))

    @override
    def peek(self, cached: object = None) -> Node:
        """Return a program that the caller only reads and does not keep. It stays a spare.

        The caller's cache is not used, since a collection could change a program that waits there.
        """
        with COPIES.uncollected():
            node = self.restore()
            self.keep_spare(node)
        return node

    @override
    def shortcut(self, calls: Sequence[HandlerCall], end: LocalState) -> Derivation | None:
        """Return the known way from here to `end` by `calls`, if this state has many inputs.

        To show a step's choices, a trace otherwise tries every script, and each repeats the inputs.
        """
        # This ends as None if the history is short, and so cheap to repeat.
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
        """Show no timers in traces: they are the loop's, and mean nothing to the user."""
        return self.outline, ()

    @override
    def summarizer(self) -> ProgramSummarizer:
        """Return what digests this state for replay on another Python, without private names."""
        return ProgramSummarizer(self.form, self.definition.references)

    @override
    def stored_digest(self) -> str:
        """Return the digest for files. The exact one would change with the runtime's own names."""
        return DetailedSummarizer(self.form, self.definition.references).summary()

    @override
    def written_form(self, copy: Node) -> None:
        """Never blame a property for a change to its copy, which a collection may have made."""


class ProgramCall(ScriptedCall):
    overlap_choices: tuple[int, ...] = ()  # their positions in the script

    @override
    def pick_overlap(self) -> int:
        """Choose whether the loop pauses for another input (1), and note which choice that was."""
        self.overlap_choices += (len(self.widths),)
        return self.pick(2)


class ProgramTable(table.LocalStateTable):
    """The states and memoized steps of all class nodes in a network that has programs."""

    calls = 0  # of handlers, including those that were repeated to restore a program
    before_step: Callable[[LocalState], None] | None = None  # gets the state; not for repeats

    @cached_property
    def by_history(self) -> dict[str, str]:
        """By node, the first unreadable class that it has held. The verdict names these."""
        return {}

    @cached_property
    def mixes_histories(self) -> dict[str, bool]:
        """By node: True once a spare has had another history, and False once none may any more."""
        return {}

    def react_without_overlaps(
        self, state: LocalState, call: HandlerCall, key: str
    ) -> tuple[Any, ...]:
        """Return a call's outcomes, except those in which a busy loop pauses for another input.

        `key` identifies the call in the state's memo, `reactions`. The inherited `handle` runs each
        script that the widths allow.
        """

        def run_script(*arguments: Any) -> Ran:
            """Run one script as usual, and then hide that it could have paused."""
            effects, result = self.run_twice(*arguments)
            for position in cast(ProgramCall, effects).overlap_choices:
                effects.widths[position] = 1  # which leaves no other option to try
            return effects, result

        if call.event in QUERIES:  # these only read the node, and never pause
            return self.react(state, call)
        key = f"{key} without overlaps"
        if key not in state.reactions:
            state.reactions[key] = self.handle(state, call, run_script)
        return state.reactions[key]

    @override
    def run_twice(
        self,
        definition: NodeDefinition,
        state: LocalState | None,
        call: HandlerCall,
        script: Script,
    ) -> Ran:
        if state is not None and self.before_step is not None:
            self.before_step(state)
        return super().run_twice(definition, state, call, script)

    @override
    def run(
        self,
        definition: NodeDefinition,
        derivation: Derivation,
        is_guarded: bool,
        runner: type[ScriptedCall] = ProgramCall,
        is_warm: bool = False,
    ) -> Ran:
        """Restore a node, run one step, and keep the resulting program as a spare.

        The step runs again if it shows that it needed more preparation: it has changed a global of
        which it had no copy, or put into a set an object that was still hashed by its address.
        It also runs again if it may have seen that its spare had another history.

        A sealed package may read the clock to fill one of its shared caches. Each reading moves the
        clock, so no later run could repeat that step. If the next run takes fewer such readings,
        the step therefore runs again, but only once: `is_warm` says that it has.

        Return the call's record and its result: a transition, a failure, or None if it was
        deferred.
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
                self.drop_spares()  # they may be in a loop over a replaced container
                return self.run(definition, derivation, is_guarded, runner)
            # Freezing adds to `twins` each class whose instances need a constant hash from now on.
            rehashed_classes = len(hashes.twins)
            frozen = freeze_node(definition, effects.node, derivation.call) if is_handled else None
            if self.stop_mixing_if_due(effects) or len(hashes.twins) != rehashed_classes:
                self.drop_spares()
                return self.run(definition, derivation, is_guarded, runner)
            readings = precision.sealed_readings - earlier_readings
            may_be_cold = readings and is_guarded and not is_warm
            if may_be_cold and count_sealed_readings(definition, derivation) < readings:
                return self.run(definition, derivation, is_guarded, runner, is_warm=True)
            if frozen is None:
                return effects, failure
            result = self.transition(effects, derivation, frozen)
            if isinstance(result.state, RerunState):
                self.offer_spare(result.state, derivation, effects.node)
            return effects, result

    def offer_spare(self, state: RerunState, way: Derivation, program: Node) -> None:
        """Keep a program that has reached `state` by `way`, if it can stand for that state."""
        name = state.definition.name
        may_mix = self.mixes_histories.get(name, True)
        if way != state.derivation:
            if not may_mix or caveat_sources(program) != state.caveats:
                return
            self.mixes_histories[name] = True
        state.keep_spare(program)
        if may_mix and isinstance(way.previous, RerunState):
            state.entries.setdefault(way.previous, way)

    def stop_mixing_if_due(self, effects: ScriptedCall) -> bool:
        """Stop mixing a node's histories if this step forbids it. Return whether any were mixed."""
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

    def drop_spares(self) -> None:
        for state in self.states.values():
            if isinstance(state, RerunState):
                state.spares.clear()

    @override
    def offer_for_trial(self, definition: NodeDefinition, way: Derivation, result: Result) -> None:
        """Let the guards repeat only calls of plain nodes. In programs they tolerate nothing.

        The guards may let a plain node do something doubtful, such as filling a shared cache. They
        then repeat a sample of its calls before the verdict, to see whether that has mattered.
        """
        if not is_program_class(definition.kind):
            super().offer_for_trial(definition, way, result)

    @override
    def state_after(self, effects: ScriptedCall, way: Derivation, frozen: Frozen) -> LocalState:
        """Return the one object for the state in which a step has left its node."""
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
            # Otherwise the ticks of an idle clock would lengthen the history forever.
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
            state.spares = []
            state.depth = way.previous.depth + 1 if isinstance(way.previous, RerunState) else 1
            state.entries = {}
            state.caveats = caveat_sources(program)
            if (error := program._unretrieved_error()) is not None:
                # A task has failed. That is a violation if the network comes to rest in this state.
                state.unretrieved = place_of(error)
            note_state(definition, program)  # has the verdict mention unreferenced tasks and sets
        return state

    @override
    def refuse_known_cause(self, definition: NodeDefinition, derivation: Derivation) -> None:
        """Explain why a step did something else when it ran again, by running it once more.

        If it has used `id`, the search restarts with numbers in place of addresses. If compiled
        code has drawn something, or it has called a stub of the user's, a ModelError names that.
        """
        if not is_program_class(definition.kind):
            return
        if self.mixes_histories.get(definition.name):  # the runs may have had different histories
            cast(OwningGuards, definition.guards).restart_for_hidden_state()
        self.drop_spares()  # an earlier step may have made the call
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
        from .compiled_draws import compiled_draws, refusal  # most checks never get here

        def run_from_start() -> object:
            self.drop_spares()
            effects, result = self.run(definition, derivation, is_guarded=False)
            return effects.widths, table.result_key(result)

        if draws := compiled_draws(definition.kind, run_from_start):
            raise ModelError(refusal(definition.name, definition.kind, draws))


def count_sealed_readings(definition: NodeDefinition, derivation: Derivation) -> int:
    """Run a step on another copy, and return how often sealed packages read its clock."""
    precision = precision_of(definition)
    effects = table.prepare_call(definition, derivation, is_guarded=False, runner=ProgramCall)
    earlier_readings = precision.sealed_readings
    with suppress(NodeFailure):
        effects.run(derivation.call)
    return precision.sealed_readings - earlier_readings


def may_mix_histories(definition: NodeDefinition, program: Node) -> bool:
    """Return whether a program has used nothing that its form is known to leave out.

    Those are its ignored attributes, the absolute time, which files have too, and whatever the
    guards know of.
    """
    if definition.kind.ignore or cast(OwningGuards, definition.guards).may_hide_state():
        return False
    loop = COPIES.hold(program).loop
    if loop is None or loop.disk:  # there is no loop if the program could not be built
        return False
    return not (loop.clock.readings.may_be_read() or loop.clock.precision.is_observed)


def caveat_sources(program: Node) -> object:
    """Return the parts of a program's history that decide only warnings and assumptions."""
    remains = COPIES.hold(program)
    clock = remains.loop.clock
    on_time = clock.time.is_on_time, *(timer.is_on_time for timer in clock.timers.pending)
    return on_time, tuple(sorted(remains.known_peers))


def history_digest(way: Derivation, unordered: bool = False) -> str:
    """Return what identifies the resulting state, whatever that holds.

    That is the previous state, the call and its choices. With `unordered`, the order of the
    previous state's dicts is ignored. A call that a crash may cut short counts as another event.
    """
    before = way.previous
    start = before and (before.unordered_digest if unordered else before.digest)
    arguments = canonical(way.call.arguments)
    event = way.call.event if way.call.cut is None else f"cut {way.call.event}"
    return digest((start, event, arguments, way.call.connection, *without_final_zeros(way.script)))


def without_final_zeros(script: Sequence[int]) -> tuple[int, ...]:
    """A missing choice takes option 0, so final zeros say nothing: (1, 0) gives (1,)."""
    picks = [*script]
    while picks and not picks[-1]:
        picks.pop()
    return tuple(picks)


def count_collections() -> int:
    return sum(generation["collections"] for generation in gc.get_stats())
