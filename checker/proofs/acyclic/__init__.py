"""Prove from real handlers that next hops form no cycle, in a network of any size.

A search covers a few nodes, and a field of six bits overflows only with 65. So this package looks
at one node at a time, for all values of its numbers. The entry point is `proving.prove_model`.

The argument
------------
Each node has a *rank*, a tuple that is computed from its own state, such as (-seqno, metric). No
node starts with a next hop. Z3 shows of every step (`induction.py`):

1. The node's rank does not rise.
2. Each next hop is another node, and has a lower rank. An equal one will do if the node's rank has
   just fallen, or if it had that hop before.
3. The *facts* hold again, of the new state and of each message that was sent.

Order the nodes by their rank, and then by the time at which they reached it. By 2, a node is above
each next hop after its own step. By 1, a step of that hop can only move it further down. So the
order falls along every next hop, and there is no cycle.

How can one node know another's rank? A fact bounds it only from above, as in "the sender's rank is
at most what this message says" (`facts.py`). By 1, no later step can make that false. All other
facts speak of the state or the message itself, or of the fixed order of names. So the facts hold of
every state, and of every message ever sent. The rank (`ranks.py`) and the templates of the facts
are guesses, and a bad guess only loses the proof.

What about infinity?
--------------------
A loop forms after finitely many steps, so some integer exceeds all the numbers of that run. It
stands for `math.inf` in every rank. Z3 knows only that it exceeds the numbers of the step at hand.

Which steps?
------------
Once a node has run `start`, any message that another has ever sent may reach it, any number of
times. So may those that it has sent to itself, and its injected ones. Any of its own may return.
Any link may come or go, any running timer may fire, and any listed action may happen. It restarts
if the model has crashes. That covers all topologies, moves, loss, duplicates, order and delay. A
handler that raises or defers changes nothing, as in a check, and one that raises is reported. An
exception counts only if it arises on plain values too, and outside the prover's own code.

`premises.py` lists the keywords, hooks and moves that this covers. Any other prevents a proof.

A state is a form, with integers and names in it (`forms.py`). Each form of a node meets each event,
for each way in which their names can coincide. A table of neighbours has ever more forms, so steps
whose state and input name more than K other nodes are left out. Names that all nodes know do not
count, but those that an injected message or a restart may bring always do. If no step was left out,
the property is proved. Otherwise it holds until such a step.

Why are all paths of a handler covered?
---------------------------------------
It runs on symbols, which record each comparison (`symbols.py`), and Z3 supplies inputs until none
is left outside the recorded conditions. That is right if the handler learns nothing unrecorded:

* An operation without a term records that the number has its present value.
* A name shows only its equality and order. One that the code spells becomes a constant.
* What bypasses a symbol, such as `type`, `is` and C code, is answered or refused (`watching.py`).
* `choose`, alternatives and the order of each set are further inputs.
* The guards refuse clocks, chance and shared state, and here their warnings do too (`steps.py`).
* A refusal is stored as well as raised, so a handler cannot catch it.

Besides, each path runs again on plain values. It must run the same instructions of the model, and
give the same state, messages and next hops. The rank needs no such test: any function would do.

What is assumed?
----------------
The model's function and the constructors are tested, on graphs of up to 1,000 nodes, and not
proved. The theorem is about all networks whose nodes start as those did, and get the same inputs.
A node's name has no separator that the code joins to a name or looks for: "mote-1" will do beside
f"stale:{name}", but not beside f"stale-{name}". It differs from the other texts in the code, unless
it is one that hunts draw or that the default graph or the user's map has. What a node logs is
formatted, which must change nothing, and then dropped. So other levels, filters and handlers must
not affect a node. The verdict prints these premises.
"""
