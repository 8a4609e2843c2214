---------------------------------------- MODULE EndlessRun ----------------------------------------
(* Under MFT-PubSub, an event circulates forever in a fair run. TLC reports that the temporal
   property EventualQuiescence is violated.

   When b3 moves back, b1 asks it for news of s1 (Algorithm 6, line 33), and then routes s1 through
   b3 (Algorithm 7, line 52). But b3 routes s1 through b1. A replayed event may go back to its
   sender (Algorithm 2, line 44), so the two pass it to and fro. The last of these steps is TLC's
   "Back to state", which shows no caption.

   This model has the hop test of the report's prose. With "message", that of the pseudocode, the
   event circulates too.                                                                        *)
EXTENDS Algorithms, Captions, Examples

Model == "racing-moves" :> RacingMoves("mft-pubsub", "listed")
===================================================================================================
