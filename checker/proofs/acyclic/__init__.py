"""Prove from a routing protocol's code that next hops form no cycle, in a network of any size.

This is the usual proof of loop freedom for AODV or Babel: a ranking function falls along every
route. Ours guesses the ranking function from random runs, infers the supporting invariants by
weakening refuted candidates (compare Houdini), and reads the handlers by concolic execution.

A search covers only a few nodes, but a 6-bit hop count may overflow only with 65 nodes. So this
package looks at one node at a time, for all values of its numbers. Begin at `proving.prove_model`.

The argument
------------
Each node has a *rank*, a tuple that is computed from its own state, such as (-seqno, metric). No
node starts with a next hop. Z3 shows of every step (`induction.py`):

1. The node's rank does not rise.
2. Each next hop is another node, and has a lower rank. An equal rank will do if the node's rank has
   just fallen, or if it had that hop before.
3. The guessed invariants hold of the new state and of each message that was sent.

Order the nodes by their rank, and then by the time at which they reached it. By 2, a node is above
each next hop after its own step. By 1, a step of that hop can only move it further down. So the
order falls along every next hop, and there is no cycle.

How can one node know another's rank? An invariant bounds it only from above, as in "the sender's
rank is at most what this message says" (`invariants.py`). By 1, no later step can make that false.
All other invariants speak of the state or the message itself, or of the fixed order of names. So
the invariants hold of every state, and of every message ever sent. The rank (`ranks.py`) is a guess
too. A bad guess can make the proof fail, but never false.

What about infinity?
--------------------
A loop forms after finitely many steps, so some integer exceeds all the numbers of that run. It
stands for `math.inf` in every rank. Z3 knows only that it exceeds the numbers of the step at hand.

Which steps?
------------
Once a node has run `start`, any message that another node has ever sent may reach it, any number of
times. So may its messages to itself, and its injected inputs. Any message may return undelivered.
Any link may come or go, any running timer may fire, and any listed action may happen. Nodes restart
if the model has crashes. That covers all topologies, moves, loss, duplicates, order and delay. A
handler that raises or defers changes nothing, as in a check, and one that raises is reported. An
exception counts only if it arises on plain values too, and outside the prover's own code.

`premises.py` lists the keywords, hooks and moves that this covers. Any other prevents a proof.

A *shape* is a state or message without its integers and node names (`shapes.py`). Each event runs
on each shape, for each way in which their names can coincide. A table of neighbours has unboundedly
many shapes, so a step is left out if it names more than `peers` other nodes. Names that all nodes
know do not count, but those that an injected message or a restart may bring always do. If no step
was left out, the property is proved. Otherwise it holds until an omitted step occurs.

Why are all paths of a handler covered?
---------------------------------------
A handler runs on symbols, which stand for any integer or node name, and record each comparison
(`symbols.py`). Z3 supplies inputs until the recorded paths cover all inputs. That is sound if the
handler learns nothing unrecorded:

* An operation with no Z3 term restricts the path to the number's present value.
* Node names can only be compared. A literal name in the code becomes a constant.
* What bypasses a symbol, such as `type`, `is` and C code, is emulated or refused (`watching.py`).
* `choose`, alternatives and the order of each set are further inputs.
* Clocks, randomness and shared state are refused, even if only suspected (`steps.py`).
* A refusal is stored as well as raised, so a handler cannot suppress it.

Besides, each path runs again on plain values. It must run the same instructions of the model, and
give the same state, messages and next hops. The rank needs no such test: any function would do.

What is assumed?
----------------
The model's function and the constructors are tested, on graphs of up to 1,000 nodes, and not
proved. The theorem is about all networks whose nodes start as those did, and get the same inputs.
A node's name has no separator that the code joins to a name or looks for: "mote-1" will do beside
f"stale:{name}", but not beside f"stale-{name}". A name also differs from all strings in the code,
unless it looks like "n07" or is in the default graph or the user's graph. Log records are
formatted, which must change nothing, and then dropped. So logging levels, filters and handlers must
not affect a node. The verdict prints these premises.
"""
