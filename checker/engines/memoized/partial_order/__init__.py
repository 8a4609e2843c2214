"""Partial-order reduction by Valmari's stubborn sets, with conflicts that are observed at run time.

In each state, the reduced search explores only a *stubborn set* of steps and postpones the others.
That requires knowing which steps conflict, which is usually read from the model's text. But a
user's network declares that every node may send on every link, so nearly all steps seem to
conflict. This package instead records which slots each step has been seen to access, and in which
mode, such as READ or APPEND (`accesses.py`). It builds stubborn sets from that record
(`stubborn.py`). Unlike dynamic partial-order reduction (DPOR), it does not backtrack: if the record
grows, the search is repeated.

**Soundness.** The record could be self-fulfilling: the search might skip the only order in which a
channel is used, because it assumes that the channel is unused. Four rules prevent that.

1. Every step is evaluated and recorded in every visited state, whether it is then explored,
   postponed or disabled. A search counts only if it finishes without adding to the record.
2. Which access a step makes next depends only on what its earlier accesses have returned. So an
   append that may have no effect, such as one to a monitor (history variable), counts as a read.
3. With each member, the stubborn set T of a state contains every step whose record conflicts with
   the member's accesses in that state. T also contains a node step that changes the state.
4. From each visited state, explored steps lead to a fully expanded state (the cycle proviso).

Call a state a *target* if it violates an invariant, satisfies a goal, or makes a step or predicate
raise or perform an unrecorded access. Take a shortest path w from a visited state s to a target.
Its steps obey the record, since w would otherwise pass an earlier target.

* If w contains a member of T, the first such step can be moved to the front, by rule 3. It is
  explored, and leads to a visited state that is closer to the target.
* Otherwise every explored step t commutes with all of w. Suppose that t conflicts with a recorded
  access by which the target is recognized. Then T contains every step that could change the result,
  so s is a target itself. If there is no such conflict, w also leads to a target after t, by rule
  2. By rule 4 this case cannot repeat forever.

So if any target is reachable, a target is visited. By rule 1 no visited state has an unrecorded
access. Hence the record holds in the whole state space, and the argument applies to each property
in turn.

For a path to a quiescent state the second case is impossible, since T's node step would still
change that state. All quiescent states are therefore found, at their true depth.

All this holds only for a search that finishes. One that is stopped may have postponed any step from
the start, so it covers no depth. `attempt.py` then leaves the verdict to the unreduced search.

The argument does not cover liveness, state constraints or step constraints; see `is_reducible` in
`checker/engines/__init__.py`.
"""
