/* The twin of benchmarks/models/routing.py with four routers, one chord and one failure: the same
   states, plus one before init runs. Needs -DFAR=N; -DEVENTUALLY_ALWAYS adds the liveness property. */
#define NONE 255
#define PAIR(u, v) (4 * (u) + v)
#define LINK(u, v) link[PAIR(u, v)]

chan link[16] = [3 * FAR] of { byte };
byte advertised[16] = FAR, distance[4] = FAR, next_hop[4] = NONE;
byte failed = NONE;    /* the end of the failed link that noticed first */
byte unnoticed = NONE; /* its other end, until that notices too */
hidden byte message, i, best, best_hop;

#define ARE_NEIGHBOURS(u, v) (u != v && u + v != 2)
#define SEEMS_UP(u, v) \
  (ARE_NEIGHBOURS(u, v) && failed != PAIR(u, v) && (failed != PAIR(v, u) || unnoticed != NONE))

inline select_route() {
  best = FAR;
  best_hop = NONE;
  for (i : 0 .. 3) {
    if
    :: advertised[PAIR(me, i)] + 1 < best -> best = advertised[PAIR(me, i)] + 1; best_hop = i
    :: else
    fi
  };
  if
  :: me && (best != distance[me] || best_hop != next_hop[me]) ->
     distance[me] = best;
     next_hop[me] = best_hop;
     assert((best_hop == NONE) == (best == FAR));
     for (i : 0 .. 3) {
       if
       :: SEEMS_UP(me, i) -> LINK(me, i)!(i == best_hop -> FAR : best)
       :: else
       fi
     }
  :: else
  fi;
  skip
}

inline link_down(peer) {
  do
  :: LINK(me, peer)?message
  :: empty(LINK(me, peer)) -> break
  od;
  advertised[PAIR(me, peer)] = FAR;
  select_route()
}

/* Receive from the peer; lose the link to it; notice that it has lost the link. */
#define STEPS(peer) \
  :: d_step { len(LINK(peer, me)) && unnoticed != PAIR(peer, me) -> \
       LINK(peer, me)?message; advertised[PAIR(me, peer)] = (me -> message : FAR); select_route() } \
  :: d_step { failed == NONE && (peer == (me + 1) % 4 || me == 1 && peer == 3) -> \
       failed = PAIR(me, peer); unnoticed = PAIR(peer, me); link_down(peer) } \
  :: d_step { unnoticed == PAIR(me, peer) -> unnoticed = NONE; link_down(peer) }

proctype router(byte me) {
end:
  do
  STEPS(0) STEPS(1) STEPS(2) STEPS(3)
  od
}

init {
  atomic {
    LINK(0, 1)!0; LINK(0, 3)!0;
    run router(0); run router(1); run router(2); run router(3)
  }
}

#ifdef EVENTUALLY_ALWAYS
#define LOOP2(a, b) (next_hop[a] == b && next_hop[b] == a)
#define LOOP3(a, b, c) (next_hop[a] == b && next_hop[b] == c && next_hop[c] == a)
ltl no_loop { <>[] !(LOOP2(1, 2) || LOOP2(1, 3) || LOOP2(2, 3) || LOOP3(1, 2, 3) || LOOP3(1, 3, 2)) }
#endif
