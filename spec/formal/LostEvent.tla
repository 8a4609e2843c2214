---------------------------------------- MODULE LostEvent ----------------------------------------
(* MFT-PubSub loses an event, although no moves overlap. TLC reports that Delivered is violated.

   The MIG of s1 travels only from b1 to b3, so b2 keeps an old timestamp. When b3 moves below b2,
   b2 asks it for news of s1 (Algorithm 6, line 33), and then routes s1 through b3 (Algorithm 7,
   line 52). But b3 routes s1 through b2. So b2 drops an event from b3 (Algorithm 1, line 13).  *)
EXTENDS Algorithms, Captions, Examples

Model == "client-then-broker" :> ClientThenBroker("mft-pubsub", "message")
==================================================================================================
