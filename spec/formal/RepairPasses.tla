--------------------------------------- MODULE RepairPasses ---------------------------------------
(* The repair on the scenarios of LostEvent and EndlessRun. TLC finds no error: the invariants
   hold, and each fair run ends with the event delivered. The repair has no hop test.           *)
EXTENDS Repair, Examples

Model == "client-then-broker" :> ClientThenBroker("mft-pubsub-r", "message")
      @@ "racing-moves"       :> RacingMoves("mft-pubsub-r", "message")
===================================================================================================
