"""Partial-order reduction for networks, in pure Python, with dependencies learned while searching.

A network's declared footprints let every node send on every link, so nearly all steps seem to
conflict. This package instead records the accesses that each step has been seen to make
(`accesses.py`), and builds stubborn sets from that record (`stubborn.py`).

Soundness
---------
Such a record could be self-fulfilling: the search might skip the only order in which a channel is
used, because it assumes that the channel is unused. Four rules prevent that.

1. Every step is evaluated and recorded in every visited state, whether it is then explored,
   postponed or disabled. A search counts only if it finishes without adding to the record.
2. Which access a step makes next depends only on what its earlier accesses have returned. So an
   append that may have no effect, as to a monitor, counts as a read.
3. The stubborn set T of a state contains, with each member, every step whose record conflicts with
   the member's accesses in that state. It contains a node step that changes the state.
4. From each visited state, explored steps lead to a fully expanded state (the cycle proviso).

Call a state a *target* if it violates an invariant, satisfies a goal, makes a step or predicate
raise, or makes one perform an unrecorded access. Take a shortest path w from a visited state s to a
target. Its steps obey the record, since it would otherwise pass an earlier target.

* If w contains a member of T, the first one commutes to the front by rule 3. It is explored, and
  leads to a visited state that is closer to the target.
* Otherwise every explored step t commutes with all of w. If t conflicts with a recorded access by
  which the target is recognized, T contains every step that could change the result, so s is a
  target itself. If not, w also leads to a target after t, by rule 2. By rule 4 this case cannot
  repeat forever.

So a target is visited if one is reachable. By rule 1 no visited state has an unrecorded access;
hence the record holds in the whole state space, and the argument applies to each property in turn.
For a path to a quiescent state the second case is impossible, since T's node step would still
change that state. All quiescent states are therefore found, at their true depth.

The argument does not cover liveness, state constraints or step constraints; see
`engines.is_reducible`.
"""
