/* examples/two_phase_commit.py with eight workers: the same states and transitions. */
#define ALL 255

byte worker[8]; /* 0 works, 1 is prepared, 2 has committed, 3 has aborted */
byte decided, prepared, said; /* the coordinator's decision; votes received; votes sent */
bool commit, abort; /* the decision has been broadcast */

#define WORKER(r) \
 :: d_step { worker[r] == 0 -> worker[r] = 1; said = said | (1 << r) } \
 :: d_step { worker[r] == 0 -> worker[r] = 3 } \
 :: d_step { commit -> worker[r] = 2 } \
 :: d_step { abort -> worker[r] = 3 } \
 :: d_step { decided == 0 && (said & (1 << r)) -> prepared = prepared | (1 << r) }

active proctype everybody() {
 do
 WORKER(0) WORKER(1) WORKER(2) WORKER(3) WORKER(4) WORKER(5) WORKER(6) WORKER(7)
 :: d_step { decided == 0 && prepared == ALL -> decided = 1; commit = 1 }
 :: d_step { decided == 0 -> decided = 2; abort = 1 }
 od
}
