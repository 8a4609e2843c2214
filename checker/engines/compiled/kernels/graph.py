"""Loops over graphs: what lies on a cycle, and which states lead to which."""

# mypy: disable-error-code="assignment,no-any-return,return-value"
# (numba compiles Python's and numpy's integers alike; mypy tells them apart)

from __future__ import annotations

from typing import Any

import numpy as np

from .jit import loop
from .visited import UNKNOWN


@loop
def list_sources(source: Any, alive: Any, place: Any, states: Any) -> int:
    """List the states that are alive and that edges lead from, which are in
    order, with their places; how many they are.
    """
    count = 0
    for e in range(source.shape[0]):
        i = source[e]
        if place[i] == 0 and alive[i]:
            states[count] = i
            count += 1
            place[i] = count
    return count


@loop
def write_inside(
    source: Any, target: Any, place: Any, source_out: Any, target_out: Any, which: Any
) -> int:
    """As `inside`, into arrays; how many they are."""
    count = 0
    for e in range(source.shape[0]):
        here, there = place[source[e]], place[target[e]]
        if here > 0 and there > 0:
            source_out[count], target_out[count], which[count] = here - 1, there - 1, e
            count += 1
    return count


@loop
def find_components(out: Any, at: Any, target: Any, label: Any, room: Any) -> None:
    """Tarjan's algorithm, without recursion: `label`, -1 everywhere, gets the numbers of the
    components.

    `at` is a copy of `out`, and `room` has four rows of zeros; both are used up.
    """
    # from the root to here; seen, and in no component yet
    seen, low, path, open_ = room[0], room[1], room[2], room[3]
    count, number, waiting = 0, 0, 0
    for root in range(label.shape[0]):
        depth = 0 if label[root] < 0 else -1
        path[0] = root
        while depth >= 0:
            v = path[depth]
            if seen[v] == 0:
                count += 1
                seen[v] = low[v] = count
                open_[waiting] = v
                waiting += 1
            if at[v] < out[v + 1]:
                w = target[at[v]]
                at[v] += 1
                if seen[w] == 0:
                    depth += 1
                    path[depth] = w
                elif label[w] < 0:
                    low[v] = min(low[v], seen[w])
                continue
            if low[v] == seen[v]:
                while label[v] < 0:
                    waiting -= 1
                    label[open_[waiting]] = number
                number += 1
            depth -= 1
            if depth >= 0:
                low[path[depth]] = min(low[path[depth]], low[v])


@loop
def strike_sinks(
    first: int, degree: Any, edges: Any, alive: Any, besides: Any, loops: Any, seen: Any
) -> None:
    """Strike off the states that lead to no other that is alive, the last found first.

    Marks those that lead to themselves, and where those that are left lead back to.
    """
    hi = np.uint64(edges.shape[0])
    for i in range(degree.shape[0] - 1, -1, -1):
        n, lo = np.uint32(first + i), hi - np.uint64(degree[i])
        if alive[n]:
            kept = besides[n] > 0
            for e in range(lo, hi):
                if edges[e] == n:
                    loops[n] = 1
                elif alive[edges[e]]:
                    kept = True
                    break
            if kept:
                for e in range(lo, hi):
                    if edges[e] < n:
                        seen[edges[e]] = 1
                    elif edges[e] == n:
                        loops[n] = 1
            else:
                alive[n] = 0
        hi = lo


@loop
def strike_sources(
    first: int, degree: Any, edges: Any, alive: Any, besides: Any, seen: Any
) -> None:
    """Strike off the states that are not marked, the first found first, and
    mark those that the others lead on to.
    """
    hi = np.uint64(0)
    for i in range(degree.shape[0]):
        n, lo, hi = np.uint32(first + i), hi, hi + np.uint64(degree[i])
        if alive[n]:
            if not seen[n] and not besides[n]:
                alive[n] = 0
            else:
                for e in range(lo, hi):
                    if edges[e] > n:
                        seen[edges[e]] = 1


@loop
def edges_inside(
    here: Any, lo: int, out: Any, edges: Any, place: Any, source: Any, target: Any
) -> int:
    """Write the edges from some states of a block to those that have a place; `lo` is
    that of the first of them.  Answers how many there are.
    """
    found = 0
    for i in range(here.shape[0]):
        for e in range(out[here[i]], out[here[i] + 1]):
            if place[edges[e]] >= 0:
                source[found], target[found] = lo + i, place[edges[e]]
                found += 1
    return found


@loop
def edges_of(here: Any, out: Any, edges: Any, found: Any) -> None:
    """Write where some states of a block lead to, one state after the other."""
    at = 0
    for i in range(here.shape[0]):
        for e in range(out[here[i]], out[here[i] + 1]):
            found[at] = edges[e]
            at += 1


@loop
def write_picked(
    first: int,
    degree: Any,
    edges: Any,
    reaction: Any,
    wanted: Any,
    source: Any,
    target: Any,
    by: Any,
) -> int:
    """As `pick`, into arrays; how many edges there are."""
    found = np.uint64(0)
    for e in range(edges.shape[0]):
        source[found] = e  # is written over if it is not wanted
        found += np.uint64(wanted[reaction[e]])
    i, end = np.uint64(0), np.uint64(0)
    for k in range(found):
        e = source[k]
        while end <= e:
            end += np.uint64(degree[i])
            i += np.uint64(1)
        source[k], target[k], by[k] = first + i - 1, edges[e], reaction[e]
    return found


@loop
def debts(
    label: Any,
    source: Any,
    target: Any,
    step: Any,
    serves: Any,
    rows: Any,
    busy: Any,
    owed: Any,
    served: Any,
    first: Any,
    fair: Any,
) -> None:
    """Of each component: the slots that are busy in all of its states, those that its steps serve,
    the first of its states, and whether all slots of the first kind are of the second.
    """
    for e in range(source.shape[0]):
        of = label[source[e]]
        if of >= 0 and of == label[target[e]] and serves[step[e]] >= 0:
            served[of, serves[step[e]]] = 1
    for i in range(label.shape[0] - 1, -1, -1):
        of = label[i]
        if of >= 0:
            first[of] = i
            for slot in range(rows.shape[1]):
                owed[of, slot] &= busy[rows[i, slot]] != 0
    for of in range(fair.shape[0]):
        for slot in range(rows.shape[1]):
            fair[of] &= owed[of, slot] <= served[of, slot]


@loop
def among_these(
    row: Any, step: Any, target: Any, owed: Any, place: Any, source: Any, to: Any, by: Any
) -> int:
    """Write the protocol steps that lead to a state that has a place; how many they are."""
    n = 0
    for i in range(row.shape[0]):
        s = step[i]
        if owed[s] and target[i] != UNKNOWN and place[target[i]] >= 0:
            source[n], to[n], by[n] = row[i], place[target[i]], s
            n += 1
    return n


@loop
def number_anew(label: Any, kept: Any, rank: Any) -> int:
    """Number the components of the states that are kept in the order of their first states, and the
    others -1; how many there are.

    `rank`, -1 everywhere, is used up.
    """
    count = 0
    for i in range(label.shape[0]):
        of = label[i]
        if not kept[i]:
            label[i] = -1
            continue
        if rank[of] < 0:
            rank[of] = count
            count += 1
        label[i] = rank[of]
    return count


@loop
def mark_parents(first: int, parents: Any, wanted: Any) -> None:
    """Of the states from `first` on, the parents of those that are wanted are wanted too."""
    for i in range(parents.shape[0] - 1, -1, -1):
        if wanted[first + i]:
            wanted[parents[i]] = True


@loop
def move(places: Any, rows: Any, prints: Any, busy: Any) -> None:
    """Move the states at these places, which are in order, to the beginning."""
    for i in range(places.shape[0]):
        at = places[i]
        if at > i:
            for slot in range(rows.shape[1]):
                rows[i, slot] = rows[at, slot]
            for c in range(prints.shape[1]):
                prints[i, c] = prints[at, c]
            busy[i] = busy[at]
