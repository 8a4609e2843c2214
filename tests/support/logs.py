"""Logs of random executions of a model."""

import json
from random import Random

from roamcheck.checker.logs.best_first import LogMatch
from roamcheck.checker.logs.validation import check_properties
from roamcheck.model.compiler.channels import Removal
from roamcheck.model.interface import Disabled, fire, step_input
from roamcheck.model.runtime.log import log_codec, log_line


def save_logs(folder, logs, has_end=True):
    for node, lines in logs.items():
        events = [*lines, *[{"do": "end"}] * has_end]
        (folder / f"{node}.ndjson").write_text("".join(json.dumps(e) + "\n" for e in events))
    return folder


def random_logs(system, seed, length):
    """Return the logs of a random execution, whether it ended, and the properties it violates."""

    def walk(model, layout):
        rng, state, path, has_ended = Random(seed), model.initial_states[0], [], False
        logs = {node: [] for node in layout.nodes if node not in layout.monitors}
        fault_weight = rng.choice([0.01, 0.1, 1])
        for _ in range(length):
            fired = {n: fire(model, step, state) for n, step in enumerate(model.steps)}
            enabled = [n for n, s in fired.items() if not isinstance(s, Disabled) and s != state]
            is_fair = [model.steps[n].kind.is_fair for n in enabled]
            if not any(is_fair) and (not enabled or rng.random() < 0.3):
                has_ended = True
                break
            path += rng.choices(enabled, [1 if fair else fault_weight for fair in is_fair])
            for node, line in step_lines(layout, model.steps[path[-1]], state):
                logs[node].append(line)
            state = fired[path[-1]]
        execution = LogMatch(0, tuple(path), 0, True, False, state)
        return logs, has_ended, set(check_properties(model, layout, execution))

    return system.builder().with_layout(walk)


def step_lines(layout, step, state):
    context, codec = step_input(step, state), log_codec(layout)
    step.act(context)
    for node in layout.nodes:
        is_actor = step.action in ("walk", "relink") and step.arguments[0][1] == node
        line = log_line(node, context.events, None, step.action * is_actor, codec.encode)
        if line is None:
            continue
        sends = {
            peer: [codec.encode(message) for message in sent if not isinstance(message, Removal)]
            for peer in layout.nodes
            if (sent := context.sent.get(layout.slot.get((node, peer))))
        }
        for sender, event, arguments in context.events:
            if (sender, event) == (node, "discarded"):
                sends.setdefault(arguments[0], []).append(codec.encode(arguments[1]))
        slot = layout.slot[node]
        yield node, line | {"sends": sends, "changes": codec.changes(state[slot], context[slot])}
