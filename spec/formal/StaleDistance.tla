-------------------------------------- MODULE StaleDistance --------------------------------------
(* Under the hop test of the report's prose, an event stays stored, although no moves overlap. TLC
   reports that Delivered is violated.

   b1 to b5 form a chain. b6 moves with s1 from b2 to b5. Nobody tells b1, which still counts three
   hops to s1. Then b3 moves from b2 to b1, and offers four hops. So b1 keeps its outdated route
   (Algorithm 6, line 28), and b2 stores the event at its broken link (Algorithm 1, line 19).   *)
EXTENDS Algorithms, Captions, Examples

Moves == {Move("first",  "migrate", "b6", "b5", {},         FALSE),
          Move("second", "migrate", "b3", "b1", {"first"},  TRUE),
          Move("event",  "publish", "p1", "e1", {"second"}, TRUE)}

Model == "stale-distance" :>
  [ThreeBrokers("mft-pubsub", "listed", "b1", Moves) EXCEPT
     !.names   = <<"b1", "b2", "b3", "b4", "b5", "b6", "f1", "p1", "s1">>,
     !.brokers = {"b1", "b2", "b3", "b4", "b5", "b6"},
     !.parent  = [b1 |-> "none", b2 |-> "b1", b3 |-> "b2", b4 |-> "b3", b5 |-> "b4", b6 |-> "b2"],
     !.clients.s1.at = "b6"]
==================================================================================================
