/* The twin of benchmarks/models/raft.py with three servers: the same states and invariants.
   Needs -DTERMS=N and -DENTRIES=N (at most 3). -DEVENTUALLY_ALWAYS or -DLEADS_TO adds a liveness property.
   A server calls its two peers side 0 and side 1. In a d_step, the first enabled option is taken. */
#define FOLLOWER 0
#define CANDIDATE 1
#define LEADER 2
#define SELF 3 /* in voted_for; 0 is nobody, and 1 + side is a peer */

mtype = { request_vote, vote, append, ok, no };
chan link[6] = [TERMS + 2] of { mtype, byte, byte, byte, byte, byte };
byte term[3], role[3], length[3], commit[3], entries[9], voted_for[3], next_index[6], match_index[6];
hidden byte kind, m_term, m_index, m_log_term, m_entry, m_commit; /* the current message */
hidden byte i;

#define PEER(side) ((me + 1 + side) % 3)
#define TO(side) link[2 * me + side]
#define FROM(side) link[2 * PEER(side) + 1 - side]
#define NEXT(side) next_index[2 * me + side]
#define MATCH(side) match_index[2 * me + side]
#define LOG(n) entries[3 * me + n]
#define TERM_BEFORE(n) (n -> LOG(n - 1) : 0)
#define LAST_TERM TERM_BEFORE(length[me])
#define IS_UP_TO_DATE (m_log_term > LAST_TERM || m_log_term == LAST_TERM && m_index >= length[me])

#define ONE_LEADER(a, b) !(role[a] == LEADER && role[b] == LEADER && term[a] == term[b])
#define AGREE(a, b, n) (commit[a] <= n || commit[b] <= n || entries[3 * a + n] == entries[3 * b + n])
#define INVARIANTS(a, b) (ONE_LEADER(a, b) && AGREE(a, b, 0) && AGREE(a, b, 1) && AGREE(a, b, 2))

inline append_entry(side) {
  role[me] = FOLLOWER;
  if
  :: m_index > length[me] || m_index && LOG(m_index - 1) != m_log_term ->
     TO(side)!no, m_term, m_index - 1, 0, 0, 0
  :: else ->
     if
     :: LOG(m_index) != m_entry ->
        LOG(m_index) = m_entry;
        length[me] = m_index + 1;
        for (i : m_index + 1 .. 2) { LOG(i) = 0 }
     :: else
     fi;
     m_commit = (m_commit < m_index + 1 -> m_commit : m_index + 1);
     commit[me] = (m_commit > commit[me] -> m_commit : commit[me]);
     TO(side)!ok, m_term, m_index + 1, 0, 0, 0
  fi
}

inline receive(side) {
  FROM(side)?kind, m_term, m_index, m_log_term, m_entry, m_commit;
  if
  :: m_term > term[me] ->
     term[me] = m_term; role[me] = FOLLOWER; voted_for[me] = 0;
     NEXT(0) = 0; NEXT(1) = 0; MATCH(0) = 0; MATCH(1) = 0
  :: else
  fi;
  if
  :: m_term < term[me]
  :: kind == request_vote && !voted_for[me] && IS_UP_TO_DATE ->
     voted_for[me] = 1 + side;
     TO(side)!vote, m_term, 0, 0, 0, 0
  :: kind == vote && role[me] == CANDIDATE ->
     role[me] = LEADER; NEXT(0) = length[me]; NEXT(1) = length[me]
  :: kind == append -> append_entry(side)
  :: kind == no && role[me] == LEADER -> NEXT(side) = m_index
  :: kind == ok && role[me] == LEADER ->
     NEXT(side) = m_index; MATCH(side) = m_index;
     commit[me] = (LOG(m_index - 1) == m_term && m_index > commit[me] -> m_index : commit[me])
  :: else
  fi;
  assert(INVARIANTS(me, PEER(0)) && INVARIANTS(me, PEER(1)))
}

inline replicate(side) {
  role[me] == LEADER && MATCH(side) < length[me] && len(TO(side)) + len(FROM(side)) == 0 ->
  i = (NEXT(side) < length[me] -> NEXT(side) : length[me] - 1);
  TO(side)!append, term[me], i, TERM_BEFORE(i), LOG(i), commit[me]
}

inline start_election() {
  role[me] != LEADER && term[me] < TERMS ->
  term[me]++; role[me] = CANDIDATE; voted_for[me] = SELF;
  TO(0)!request_vote, term[me], length[me], LAST_TERM, 0, 0;
  TO(1)!request_vote, term[me], length[me], LAST_TERM, 0, 0
}

/* Weak fairness (pan -f) is per process, so for liveness each channel gets its own. */
#if defined(EVENTUALLY_ALWAYS) || defined(LEADS_TO)
#define FAIR_CHANNELS
#endif

active [3] proctype server() {
  byte me = _pid;
end:
  do
#ifndef FAIR_CHANNELS
  :: d_step { receive(0) }
  :: d_step { receive(1) }
#endif
  :: d_step { replicate(0) }
  :: d_step { replicate(1) }
  :: d_step { start_election() }
  :: d_step { role[me] == LEADER && length[me] < ENTRIES -> LOG(length[me]) = term[me]; length[me]++ }
  od
}

#ifdef FAIR_CHANNELS
active [6] proctype delivery() {
  byte me = _pid % 3, source = _pid / 6;
end:
  do
  :: d_step { receive(source) }
  od
}
#endif

#ifdef EVENTUALLY_ALWAYS
ltl same_term { <>[] (term[0] == term[1] && term[1] == term[2]) }
#endif
#ifdef LEADS_TO /* one of the six ordered pairs that roamcheck checks */
ltl catches_up { [] (term[0] > term[1] -> <> (term[0] == term[1])) }
#endif
