"""Store a Markov decision process (MDP) in arrays, and run graph algorithms on it.

The successor of a choice depends on whether a message is lost. The algorithms here need only the
edges, not their probabilities. They find, for example, the end components.
"""

from __future__ import annotations

from dataclasses import dataclass
from functools import cached_property

import numpy as np

from roamcheck.checker.engines.compiled.storage.arrays import I64, Integers, Mask
from roamcheck.native.extension import attract, find_components

# `_cut_off_closed_sets` abandons a search after this many states, and retries with the next limit.
SEARCH_LIMITS = (1, 8, 64, 512, 4096)


@dataclass(frozen=True)
class Mdp:
    """An MDP in which each choice has two successors, and a loss rate decides between them."""

    first_choice: Integers  # each state's offset into the arrays below, and then their length
    delivered: Integers  # by choice: the successor with probability 1 - rate
    lost: Integers  # by choice: the successor with probability rate; `delivered` if none is lost
    rate_index: Integers  # by choice: an index into the rates

    @classmethod
    def from_choices(
        cls, states: int, source: Integers, delivered: Integers, lost: Integers, index: Integers
    ) -> Mdp:
        """Build an MDP from choices in any order. `index` has their `rate_index`."""
        order = np.argsort(source, kind="stable")
        columns = (column[order].astype(np.int32) for column in (delivered, lost, index))
        return cls(_offsets(source, states), *columns)

    @property
    def states(self) -> int:
        return len(self.first_choice) - 1

    @cached_property
    def source(self) -> Integers:
        """By choice: the state that it belongs to."""
        return np.repeat(np.arange(self.states, dtype=np.int32), self.degree)

    @property
    def degree(self) -> I64:
        """By state: the number of its choices."""
        return np.diff(self.first_choice).astype(np.int64)

    def quotient(self, block: Integers, kept: Mask | Integers) -> Mdp:
        """Return the MDP of the `kept` choices, with each state replaced by its `block`."""
        source, delivered, lost = (block[c[kept]] for c in (self.source, self.delivered, self.lost))
        states = int(block.max()) + 1
        return Mdp.from_choices(states, source, delivered, lost, self.rate_index[kept])


def sccs(mdp: Mdp) -> tuple[I64, I64]:
    """Return each state's strongly connected component (SCC), and its rank within that.

    SCCs are numbered as a depth-first search from states 0, 1, … completes them, so no choice leads
    to a higher number. Within an SCC, most choices lead to a lower rank.
    """
    offsets = 2 * mdp.first_choice.astype(np.int64)
    targets = np.column_stack([mdp.delivered, mdp.lost]).astype(np.int32).ravel()
    label = np.full(mdp.states, -1, np.int64)
    rank = offsets.copy()
    find_components(offsets, rank, targets, label, np.zeros((4, mdp.states), np.int32))
    return label, rank[:-1]


def fewest_losses(mdp: Mdp, initial: int, goal: Mask) -> int | None:
    """Return the least number of lost messages on a path to `goal`, or None if there is no path."""
    degree = mdp.degree
    is_seen = np.zeros(mdp.states, bool)
    frontier = np.array([initial])
    after_loss: list[Integers] = []  # the states that one more loss leads to
    losses = 0
    while not goal[frontier].any():
        is_seen[frontier] = True
        counts = degree[frontier]
        starts = mdp.first_choice[frontier] - (np.cumsum(counts) - counts)
        choices = np.repeat(starts, counts) + np.arange(counts.sum())
        after_loss.append(mdp.lost[choices])
        targets = mdp.delivered[choices]
        if is_seen[targets].all():
            targets = np.concatenate(after_loss)
            after_loss = []
            losses += 1
        frontier = np.unique(targets[~is_seen[targets]])
        if not len(frontier):
            return None
    return losses


def attractor(mdp: Mdp, goal: Mask, *, by_every_choice: bool) -> Mask:
    """Return the states from which some scheduler may reach `goal`.

    With `by_every_choice`, every scheduler must have a positive probability of reaching it.
    """
    # By state: how many more of its choices must be seen to lead into the attractor.
    needed = mdp.degree.clip(1) if by_every_choice else np.ones(mdp.states, np.int64)
    needed[goal] = 0
    first, entering = _entering(mdp)
    is_counted = np.zeros(len(mdp.source), bool)
    found = np.flatnonzero(goal)
    stack = np.resize(found, mdp.states)  # with room for every state
    attract(first, entering, mdp.source, needed, is_counted, stack, len(found))
    return needed <= 0


def end_components(mdp: Mdp, allowed: Mask) -> tuple[I64, Mask]:
    """Find the maximal sets of states that a scheduler can tour forever with `allowed` choices.

    Return two arrays. The first has each state's component (0, 1, …, or -1 for none). The second
    says for each choice whether it is allowed and certainly stays in its component.
    """
    label = np.full(mdp.states, -1, np.int64)
    stays = np.zeros(len(mdp.source), bool)
    # The part of the MDP that is still undecided, and what its states and choices were in `mdp`.
    states = np.arange(mdp.states)
    choices = np.flatnonzero(allowed)
    part = mdp.quotient(states, choices) if len(choices) else mdp
    rounds = 0
    while len(choices):
        scc, _ = sccs(part)
        own = scc[part.source]
        kept = (scc[part.delivered] == own) & (scc[part.lost] == own)
        # An SCC may fall apart if it loses a choice that could also have stayed inside.
        is_cut = ~kept & ((scc[part.delivered] == own) | (scc[part.lost] == own))
        is_undecided = np.zeros(part.states, bool)
        is_undecided[own[is_cut]] = True
        is_final = kept & ~is_undecided[own]
        stays[choices[is_final]] = True
        label[states[part.source[is_final]]] = label.max() + 1 + own[is_final]
        kept &= ~is_final
        rounds += 1
        if rounds > 3 and kept.any():  # most models need at most three rounds
            _cut_off_closed_sets(part, kept, np.unique(part.source[is_cut]).tolist())
        remains = is_undecided[scc]
        states = states[remains]
        choices = choices[kept]
        if len(choices):
            part = part.quotient(np.cumsum(remains) - 1, kept)
    is_member = label >= 0
    label[is_member] = np.unique(label[is_member], return_inverse=True)[1]
    return label, stays


def _cut_off_closed_sets(mdp: Mdp, kept: Mask, changed: list[int]) -> None:
    """Remove from `kept` the choices that enter a small set of states which no kept choice leaves.

    Such a choice is in no end component. Without this shortcut, a chain like a random walk would
    need one SCC computation per state. Any new such set contains a state that has lost a choice, so
    the searches start from those (`changed`). They stop once their failures have cost about one SCC
    computation.
    """
    first_entering, entering = (array.data for array in _entering(mdp))
    first, source, is_kept = mdp.first_choice.data, mdp.source.data, kept.data
    delivered, lost = mdp.delivered.data, mdp.lost.data

    def explore(start: int, limit: int) -> set[int]:
        """Return the states that `start` reaches, or more than `limit` of them."""
        found = {start}
        queue = [start]
        for state in queue:
            for choice in range(first[state], first[state + 1]):
                if is_kept[choice]:
                    for target in (delivered[choice], lost[choice]):
                        if target not in found:
                            found.add(target)
                            queue.append(target)
            if len(queue) > limit:
                break
        return found

    waiting: list[list[int]] = [changed, *([] for _ in SEARCH_LIMITS)]  # by limit
    is_closed = bytearray(mdp.states)
    allowance = mdp.states
    stage = 0
    too_large: set[int] = set()  # states seen by a failed search at this stage; skip them
    while stage < len(SEARCH_LIMITS) and allowance > 0:
        if not waiting[stage]:
            stage += 1
            too_large = set()
        elif is_closed[start := waiting[stage].pop()]:
            continue
        elif start in too_large:
            waiting[stage + 1].append(start)
        elif len(found := explore(start, SEARCH_LIMITS[stage])) > SEARCH_LIMITS[stage]:
            waiting[stage + 1].append(start)
            too_large |= found
            allowance -= len(found)
        else:
            allowance += 16 * len(found)
            stage = 0
            too_large = set()
            for state in found:
                is_closed[state] = True
                for choice in entering[first_entering[state] : first_entering[state + 1]]:
                    if is_kept[choice] and source[choice] not in found:
                        is_kept[choice] = False
                        waiting[0].append(source[choice])


def _entering(mdp: Mdp) -> tuple[I64, I64]:
    """Return the choices that may lead to each state: offsets by state, and the choices."""
    lossy = np.flatnonzero(mdp.lost != mdp.delivered)
    choices = np.concatenate([np.arange(len(mdp.delivered)), lossy])
    targets = np.concatenate([mdp.delivered, mdp.lost[lossy]]).astype(np.int64)
    # Sorting the pairs as single numbers is several times faster than `argsort`.
    return _offsets(targets, mdp.states), np.sort(targets << 32 | choices) & 0xFFFFFFFF


def _offsets(states: Integers, count: int) -> I64:
    """Return the offset of each state number in `sorted(states)`, and then the total length."""
    return np.concatenate([[0], np.cumsum(np.bincount(states, minlength=count))])
