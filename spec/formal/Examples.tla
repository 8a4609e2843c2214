----------------------------------------- MODULE Examples -----------------------------------------
(* The two scenarios of LostEvent, EndlessRun and RepairPasses. Nodes.tla explains the fields.
   Both have three brokers, with b1 as the parent of b2 and b3. The subscriber s1 starts at b3, and
   wants the one event, e1. The network is the most favourable one: both ends detect a link failure
   at once, and a link that is up loses nothing. A model of your own can use Move and
   ThreeBrokers too.                                                                            *)

Move(id, do, x, y, after, quiescent) ==
  [id |-> id, do |-> do, x |-> x, y |-> y, after |-> after, quiescent |-> quiescent]

ThreeBrokers(protocol, hopTest, publisherAt, moves) ==
  [protocol    |-> protocol,
   readings    |-> [queue |-> "per-entry", hop_test |-> hopTest, children |-> "all-but-old",
                    return_to |-> "original", reroot |-> "every-changed-hop"],
   names       |-> <<"b1", "b2", "b3", "f1", "p1", "s1">>,
   brokers     |-> {"b1", "b2", "b3"},
   parent      |-> [b1 |-> "none", b2 |-> "b1", b3 |-> "b1"],
   clients     |-> [s1 |-> [at |-> "b3", filters |-> {"f1"}],
                    p1 |-> [at |-> publisherAt, filters |-> {}]],
   subscribers |-> {"s1"},
   events      |-> [e1 |-> [from |-> "p1", matches |-> {"f1"}]],
   settled     |-> TRUE,
   moves       |-> moves,
   free        |-> [losses |-> 0],
   unlisted    |-> {},
   assume      |-> [notice |-> "together", bounce |-> "atomic", clients |-> "queued",
                    radio |-> "reliable", lossy |-> {}]]

(* s1 moves to b1. When all is quiet, b3 moves below b2. When all is quiet, p1 publishes at b3. *)
ClientThenBroker(protocol, hopTest) ==
  ThreeBrokers(protocol, hopTest, "b3",
    {Move("leave",   "detach",  "s1", "none", {},          FALSE),
     Move("arrive",  "attach",  "s1", "b1",   {"leave"},   FALSE),
     Move("migrate", "migrate", "b3", "b2",   {"arrive"},  TRUE),
     Move("publish", "publish", "p1", "e1",   {"migrate"}, TRUE)})

(* p1 publishes at b2. Then b3 moves below b2, s1 moves to b2, and b3 moves back. No move waits
   until all is quiet.                                                                          *)
RacingMoves(protocol, hopTest) ==
  ThreeBrokers(protocol, hopTest, "b2",
    {Move("publish", "publish", "p1", "e1",   {},          FALSE),
     Move("there",   "migrate", "b3", "b2",   {"publish"}, FALSE),
     Move("leave",   "detach",  "s1", "none", {"there"},   FALSE),
     Move("arrive",  "attach",  "s1", "b2",   {"leave"},   FALSE),
     Move("back",    "migrate", "b3", "b1",   {"arrive"},  FALSE)})
===================================================================================================
