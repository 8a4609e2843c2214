"""Strongly connected components (SCCs), for the graphs that are searched in Python."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence


def cyclic_sccs(
    states: Iterable[int], successors: Callable[[int], Sequence[int]]
) -> list[frozenset[int]]:
    """Return the SCCs that contain a cycle, ordered by their least states.

    This is Tarjan's algorithm without recursion; importing networkx would take longer than most
    checks do.
    """
    sccs = []
    stack: list[int] = []  # the visited states whose SCC is not complete yet
    # By state: the lowest position in `stack` known to be reachable from that state.
    low: dict[int, int] = {}
    done = 1 << 62  # the `low` of a state whose SCC is complete; it never lowers another
    for root in states:
        if root in low:
            continue
        low[root] = 0
        stack.append(root)
        # The call stack: a state, its position in `stack`, its successors, and those not yet tried.
        calls = [(root, 0, targets := successors(root), iter(targets))]
        while calls:
            state, position, targets, remaining = calls[-1]
            for target in remaining:
                if target not in low:
                    low[target] = len(stack)
                    calls.append((target, len(stack), more := successors(target), iter(more)))
                    stack.append(target)
                    break
                if low[target] < low[state]:
                    low[state] = low[target]
            else:
                calls.pop()
                if low[state] < position:
                    parent = calls[-1][0]
                    low[parent] = min(low[parent], low[state])
                    continue
                # `state` is the root of an SCC. Alone, it is cyclic only if it has a self-loop.
                if len(stack) > position + 1 or state in targets:
                    sccs.append(frozenset(stack[position:]))
                while len(stack) > position:
                    low[stack.pop()] = done
    return sorted(sccs, key=min)
