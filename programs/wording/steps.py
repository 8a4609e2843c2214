"""The wording in traces of programs: their timers, their tasks, and who waits for what."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from roamcheck.checker.core.presenter.choices import handler_calls, sent_by
from roamcheck.checker.core.presenter.presenter import EVENTS
from roamcheck.checker.core.traces.trace import Trace, TraceStep
from roamcheck.checker.core.wording.changes import OVERLAP, PAUSE, SlotChange
from roamcheck.model.classes.merging import MergedSnapshot
from roamcheck.model.compiler.layout import slot_runtime
from roamcheck.model.interface import Model, State, Value
from roamcheck.nodes.interface import NodeState
from roamcheck.nodes.outcomes import HandlerCall
from roamcheck.nodes.runtime import PLAIN_RUNTIME
from roamcheck.programs.kinds import is_program_class
from roamcheck.programs.runtime.describe import Scene, Timer, bytes_text
from roamcheck.programs.runtime.jobs import job_position
from roamcheck.programs.timing import JOB, PAUSED, RESUMING

from .reruns import Life

Lives = Mapping[str, Life]


def holds_program(value: Value) -> bool:
    """Return whether this part of a state is a program, and not a plain node or a channel."""
    return slot_runtime(value) is not PLAIN_RUNTIME


def programs_in(model: Model, state: State, only_up: bool = False) -> dict[str, MergedSnapshot]:
    return {
        spec.name: value.node
        for spec, value in zip(model.layout.slots, state, strict=True)
        if isinstance(value, NodeState) and (value.up or not only_up)
        if isinstance(value.node, MergedSnapshot) and is_program_class(value.node.kind)
    }


def paused_programs(model: Model, state: State) -> list[str]:
    """Return the programs whose loop has paused so that an input can overlap."""
    programs = programs_in(model, state, only_up=True)
    return [name for name, node in programs.items() if PAUSED in dict(node.variants[0].timers)]


def lives_around(step: TraceStep) -> tuple[Lives, Lives]:
    """Return the lives of the programs before and after a step."""
    missing = []  # a loop, since a trace may be longer than the stack is deep
    each: TraceStep | None = step
    while each is not None and not each.lives:
        missing.append(each)
        each = each.previous
    for each in reversed(missing):
        known = {} if each.previous is None else each.previous.lives[1]
        before = {
            name: known[name] if name in known and known[name].leads_to(node) else Life.of(node)
            for name, node in programs_in(each.model, each.before).items()
        }
        after = dict(before)
        for name, node in programs_in(each.model, each.after).items():
            if each.error is None and not node.has_failed and (calls := handler_calls(each, node)):
                after[name] = before[name].after(calls, node, sent_by(each, name))
        each.lives.extend((before, after))
    return step.lives[0], step.lives[1]


def scenes(lives: Lives, model: Model, state: State) -> dict[str, Scene]:
    """Return the scene of each program that is not down."""
    return {name: lives[name].scene for name in programs_in(model, state, only_up=True)}


def scenes_at(trace: Trace, position: int) -> dict[str, Scene]:
    state = trace.vectors[position]
    if position:
        lives = lives_around(trace.steps[position - 1])[1]
    else:
        lives = {name: Life.of(node) for name, node in programs_in(trace.model, state).items()}
    return scenes(lives, trace.model, state)


def firing_text(timer: Timer, early: str = "") -> str:
    place = f" from {timer.place.line}" if timer.place else ""
    wakes = f"{',' * bool(early)} and wakes {timer.wakes}" if timer.wakes else ""
    return f"the {timer.seconds:g} s timer{place} fires{early}{wakes}"


def is_loop_timeout(step: TraceStep) -> bool:
    if EVENTS.get(step.action) != "timeout" or step.step.serves is None:
        return False
    return holds_program(step.before[step.step.serves])


def timeout_scene(step: TraceStep) -> Scene | None:
    """Return the scene after a step that advances a program's clock; None for any other step."""
    name = step.arguments["node"]
    if name not in programs_in(step.model, step.before) or step.consumed in (None, *RESUMING):
        return None
    before, after = lives_around(step)
    if step.error is None:
        return after[name].scene
    return before[name].failing(HandlerCall(name, "timeout", (step.consumed,))).scene


def job_run_by(step: TraceStep) -> str | None:
    """Return the function of the executor's job that a timeout runs, if it runs one."""
    if not str(step.consumed).startswith(JOB):
        return None
    scene = lives_around(step)[0][step.arguments["node"]].scene
    return scene.jobs[job_position(str(step.consumed))]


def timeout_headline(step: TraceStep) -> str:
    name = step.arguments["node"]
    if job := job_run_by(step):
        return f"{name}: the job {job} runs"
    if (scene := timeout_scene(step)) is None:
        return f"{name} resumes"
    early = " early, while a message is in flight" * (step.action == "timeout too early")
    if not scene.fired:
        return f"{name}: its clock advances by {scene.seconds:g} s{early}"
    first, *others = scene.fired
    if others:
        return f"{name}: {len(scene.fired)} timers fire{early}"
    if step.error is not None:  # the headline goes on with "and raises"
        first = first._replace(wakes=None)
    return f"{name}: {firing_text(first, early)}"


def timeout_badge(step: TraceStep) -> str:
    if job := job_run_by(step):
        return f"job {job}"
    if (scene := timeout_scene(step)) is None:
        return "resumes"
    if not scene.fired:
        return f"+{scene.seconds:g} s"
    return f"timer {scene.fired[0].seconds:g} s"


def task_moves(before: Scene, after: Scene) -> Iterator[str]:
    """Yield the tasks that have ended, and those that wait for something else."""
    old, new = ({wait.task: str(wait) for wait in scene.waits} for scene in (before, after))
    yield from (f"{task} ends" for task in old if task not in new)
    yield from (f"{task} {text}" for task, text in new.items() if old.get(task) != text)


def file_changes(before: Scene, after: Scene) -> Iterator[str]:
    old, new = dict(before.files), dict(after.files)
    changed = {path: new.get(path) for path in old | new if old.get(path, ...) != new.get(path)}
    deleted = [path for path, data in changed.items() if data is None]
    for path, data in changed.items():
        if data is None:
            continue
        if source := next((each for each in deleted if old.get(each) == data), None):
            deleted.remove(source)
            yield f"renames {source} to {path}"
        elif data.startswith(b"SQLite format 3\0"):
            yield f"commits to {path}"
        else:
            yield f"file {path} now holds {bytes_text(data)}" if data else f"file {path} is empty"
    yield from (f"deletes {path}" for path in deleted)


def task_changes(step: TraceStep) -> Iterator[SlotChange]:
    """Yield the tasks that a step begins, moves on or ends, its files, and whether it pauses."""
    before, after = lives_around(step)
    were_up = programs_in(step.model, step.before, only_up=True)
    are_up = programs_in(step.model, step.after, only_up=True)
    for name in programs_in(step.model, step.after):
        if after[name] is before[name]:
            continue
        scene = after[name].scene
        if name not in are_up:  # it has crashed within the step
            yield from (SlotChange(name, text) for text in file_changes(before[name].scene, scene))
            continue
        is_in_headline = step.action.startswith("timeout") and len(scene.fired) == 1
        texts = [] if is_in_headline else [*map(firing_text, scene.fired)]
        texts += file_changes(before[name].scene, scene)
        texts += task_moves(before[name].scene if name in were_up else Scene(), scene)
        if scene.has_exited and not (name in were_up and before[name].scene.has_exited):
            texts.append("exits")
        if scene.is_paused:
            texts.append(OVERLAP if PAUSED in dict(after[name].state.timers) else PAUSE)
        yield from (SlotChange(name, text) for text in texts)


def cut_starts(trace: Trace) -> Iterator[str]:
    """Yield where each program has crashed within its first step, and the files that it left."""
    for name, node in programs_in(trace.model, trace.vectors[0]).items():
        life = Life.of(node)
        way = life.history[-1]
        if way.call.cut is not None:
            effects, _ = node.merger.table.run(life.state.definition, way, is_guarded=False)
            yield from (f"{name}: {text}" for text in file_changes(Scene(), life.scene))
            yield f"{name}: crashes {effects.sends[-1].moment}"


def wait_records(trace: Trace, position: int) -> Iterator[dict[str, Any]]:
    """Yield each task's entry for JSON, after `position` steps."""
    for name, scene in scenes_at(trace, position).items():
        for wait in scene.waits:
            inside = wait.place.inside
            yield {
                "node": name,
                "task": wait.task,
                "at": str(wait.place.line),
                "inside": inside and f"{inside.function} at {inside}",
                "waits_for": wait.target,
                "text": str(wait),
            }
