----------------------------------------- MODULE Captions -----------------------------------------
(* Shows what happens in each step of TLC's counterexample, in a variable of its own:
     step = <<"b3", "migrates to", "b2">>
   A model's .cfg needs "Caption <- Show", "SPECIFICATION CaptionedSpec" and "VIEW vars". The view
   hides the variable from the search, so the numbers of states and transitions stay the same.  *)
EXTENDS Network

VARIABLE step

Show(words)   == step' = words
CaptionedSpec == Init /\ step = <<"start">> /\ [][Next \/ Finished]_<<vars, step>> /\ Fairness
===================================================================================================
