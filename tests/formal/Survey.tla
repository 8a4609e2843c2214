------------------------------- MODULE Survey -------------------------------
(* TLC stops at the first violated invariant. With Survey as its next-state *)
(* relation, it instead prints each state with the given facts about it,    *)
(* and then each successor of that state. tlc.py reads those lines.         *)
EXTENDS Network

Survey(facts) == /\ PrintT(ToString(<<"state", name, w, facts>>))
                 /\ Next
                 /\ PrintT(ToString(<<"successor", w'>>))
=============================================================================
