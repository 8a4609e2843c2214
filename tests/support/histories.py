"""List what can happen in a tiny network, and find out which of it a hunt draws.

A planted bug tests only an order of faults that somebody has thought of. This oracle needs no bug:
it expands the compiled model with `fire`, the reference semantics, and knows nothing of drivers.

Whole executions are too many to draw each one. So a *view* folds the events of an execution into a
short *history*, such as its last three disturbances. Each prefix of an execution has one.
"""

from dataclasses import replace
from itertools import accumulate
from random import Random
from typing import NamedTuple

from roamcheck.checker.counterexamples.traces.elapsed import is_tick
from roamcheck.checker.families.networks.system import hunt_of
from roamcheck.checker.hunts.networks.counterexamples.translation import compiled_labels, labels_of
from roamcheck.checker.hunts.networks.pauses import long_exchange
from roamcheck.checker.hunts.networks.runs import CRASH_IN_HANDLER
from roamcheck.checker.hunts.networks.scheduler.fast_hunter import FastHunter
from roamcheck.model.compiler.budget import RENEW
from roamcheck.model.interface import Disabled, fire
from roamcheck.programs.searches.hunting import ProgramHunt

MAX_STATES = 30_000  # a probe that needs more is not tiny
MAX_COUNT = 10  # `on_rest` has no budget, so counting must stop somewhere


class Action(NamedTuple):
    kind: str
    label: tuple[str, ...]  # with its nodes
    is_disturbance: bool  # a move or a fault


class Event(NamedTuple):
    action: Action
    was_busy: bool  # whether a message was in flight before it
    logs: tuple  # of the probe's `loggers`, after it


# ---- views: each returns the history after one more event ----------------------------------------


def count(history, event):
    """How many disturbances of each kind there were."""
    if not event.action.is_disturbance or len(history) == MAX_COUNT:
        return history
    return tuple(sorted((*history, event.action.kind)))


def order(history, event):
    """The last three disturbances."""
    return (*history, event.action.kind)[-3:] if event.action.is_disturbance else history


def place(history, event):
    """The last step, with its nodes."""
    return event.action.label


def flight(history, event):
    """The last two disturbances, and whether each met a message in flight."""
    if not event.action.is_disturbance:
        return history
    return (*history, (event.action.kind, event.was_busy))[-2:]


def race(history, event):
    """The last two steps of any kind."""
    return (*history, event.action.kind)[-2:]


def age(history, event):
    """The last step, and the number of steps between it and the disturbance before it."""
    _, steps, was_disturbance = history or (None, 0, True)
    return event.action.kind, 0 if was_disturbance else steps + 1, event.action.is_disturbance


def progress(history, event):
    """The number of crashes, the deliveries since the last restart, and whether a node is down."""
    crashes, deliveries, is_down = history or (0, 0, False)
    kind = event.action.kind
    if kind.startswith("crash"):
        return crashes + 1, deliveries, True
    if kind.startswith("restart"):
        return crashes, 0, False
    return crashes, deliveries + (kind == "deliver" and not is_down), is_down


def sender_log(history, event):
    return event.logs[0]


def receiver_log(history, event):
    return event.logs[1]


# ---- the model -----------------------------------------------------------------------------------


def logs_of(probe, slots):
    return tuple(slots[name].node.restore().log for name in probe.loggers)


def state_graph(probe, model):
    """Return the number of initial states, which come first, and each state's (event, target)s."""
    names = [slot.name for slot in model.layout.slots]
    channels = [k for k, name in enumerate(names) if "→" in name and " " not in name]
    steps = [(step, action_of(step)) for step in model.steps]
    states = [*dict.fromkeys(model.initial_states)]
    starts = len(states)
    numbers = {state: number for number, state in enumerate(states)}
    edges = []
    for state in states:  # the list grows during the loop
        assert len(states) <= MAX_STATES
        is_busy = any(state[k] for k in channels)
        edges.append(set())
        for step, action in steps:
            after = fire(model, step, state)
            if isinstance(after, Disabled) or not model.satisfies_constraints(after):
                continue
            target = numbers.setdefault(after, len(states))
            if target == len(states):
                states.append(after)
            logs = logs_of(probe, dict(zip(names, after, strict=True)))
            edges[-1].add((action and Event(action, is_busy, logs), target))
    return starts, edges


def histories_in(starts, edges, view):
    """Return the histories of all paths, by searching the product of the graph and the view."""
    stack = [(state, ()) for state in range(starts)]
    seen = {*stack}
    while stack:
        state, history = stack.pop()
        for event, target in edges[state]:
            pair = target, view(history, event) if event else history
            if pair not in seen:
                seen.add(pair)
                stack.append(pair)
    return {history for _, history in seen}


class Oracle:
    """The histories of a probe, each as (view's name, history). `possible` has the model's."""

    def __init__(self, probe, has_programs=False):
        self.probe = probe
        self.recorder = ProgramRecorder(probe) if has_programs else Recorder(probe)
        self.possible = self.recorder.system.builder().with_model(self.expand)

    def expand(self, model):
        self.recorder.learn_actions(model)
        starts, edges = state_graph(self.probe, model)
        return {
            (view.__name__, history)
            for view in self.probe.views
            for history in histories_in(starts, edges, view)
        }

    def drawing(self):
        """Return the context for `drawn`. To enter it costs as much as a run."""
        return self.recorder.system.imports()

    def drawn(self, seed):
        """Return the histories of a seed."""
        return {
            (view.__name__, history)
            for events in self.recorder.runs(seed)
            for view in self.probe.views
            for history in accumulate(events, view, initial=())
        }


# ---- the hunt: only this part uses its private names ---------------------------------------------


def action_of(step):
    """Return what a compiled step does, or None if it only keeps the time or a budget."""
    if is_tick(step) or step.action == RENEW or not (labels := compiled_labels(step)):
        return None
    label = labels[0]
    kind = label[0]
    is_disturbance = not step.kind.is_node_step or kind.startswith(CRASH_IN_HANDLER)
    if kind == "walk":
        kind = {("leaves",): "link down", ("joins",): "link up"}.get(label[4:], kind)
    elif label[-1] in ("crashes", "partitions", "volatile"):  # a move has the same name
        kind += f" ({label[-1]})"
    return Action(kind, label, is_disturbance)


class Recorder:
    """Runs a probe on the fast path, and names the steps as the compiled model does."""

    def __init__(self, probe):
        self.probe = probe
        size = len(probe.graph)
        hunt = hunt_of(probe.model, range(size, size + 1), probe.properties, "a probe")
        self.hunt = replace(hunt, strategy="swarm")  # the same plans, without Hypothesis's cost
        self.system = self.hunt.system(probe.graph)
        self.hunter = FastHunter(self.hunt, self.system)
        self.actions = {}

    def learn_actions(self, model):
        for step in model.steps:
            if action := action_of(step):
                self.actions |= dict.fromkeys(compiled_labels(step), action)

    def action(self, step):
        known = [self.actions[label] for label in labels_of(step) if label in self.actions]
        assert known, f"the model has no step for {step}"
        return known[0]

    def runs(self, seed):
        """Yield the events of a seed's runs. As in `one_run`, a long exchange gets a second."""
        rng = Random(seed)
        run, events = self.run(seed, rng, exchange=0)
        yield events
        if exchange := long_exchange(run):
            yield self.run(seed, rng, exchange)[1]

    def run(self, seed, rng, exchange):
        graph = self.probe.graph
        running = self.hunter.launcher.start(self.hunt.network(graph), graph, rng)
        enter = running.enter
        events = []

        def is_busy():
            return any(len(slot) == 2 for slot in running.state.pending())

        def record(state, changed):
            nonlocal was_busy  # a step may have changed the old state in place by now
            step = running.steps[-1]
            enter(state, changed)
            if step.action != RENEW:
                events.append(Event(self.action(step), was_busy, logs_of(self.probe, state)))
            was_busy = is_busy()

        was_busy = is_busy()
        running.enter = record
        run = self.hunter.random_run(running, seed, rng, exchange)
        assert not run.failures
        return run, events


class ProgramRecorder:
    """Runs a probe with programs. Its events have only actions, so no view may read more."""

    def __init__(self, probe):
        size = len(probe.graph)
        hunt = hunt_of(probe.model, range(size, size + 1), probe.properties, "a probe")
        self.system = hunt.system(probe.graph)

    def learn_actions(self, model):
        """Programs take the compiled steps themselves."""

    def runs(self, seed):
        runs = []

        class RecordedHunt(ProgramHunt):
            def execute(self, live, prompter):
                execution = super().execute(live, prompter)
                steps = live.executor.model.steps
                actions = [action_of(steps[index]) for index, _ in execution.run.taken]
                runs.append([Event(action, None, None) for action in actions if action])
                return execution

        assert not RecordedHunt(self.system, "swarm", None).run(seed, tries=1).failures
        return runs
