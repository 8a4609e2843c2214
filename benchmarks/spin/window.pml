/* The twin of benchmarks/models/window.py: the same states and invariant.
   Needs -DSIZE=N (at most 6) and -DITEMS=N. */
chan data = [2 * SIZE] of { short };
chan acks = [2 * SIZE] of { short };
short base, unsent, expected;
hidden short item, i, length;

active proctype sender() {
end:
  do
  :: d_step { unsent < base + SIZE && unsent < ITEMS -> data!unsent; unsent++ }
  :: d_step { /* retransmit */
       base < unsent && len(data) + len(acks) == 0 ->
       for (i : base .. unsent - 1) { data!i };
       skip
     }
  :: d_step { acks?item; base = (item > base -> item : base); assert(base <= expected) }
  od
}

active proctype receiver() {
end:
  do
  :: d_step {
       data?item;
       expected = expected + (item == expected);
       acks!expected;
       assert(expected <= unsent)
     }
  od
}

/* Rotate the channel once, omitting the message at this position. */
inline drop(channel, position) {
  length = len(channel);
  for (i : 1 .. length) {
    channel?item;
    if
    :: i != position -> channel!item
    :: else
    fi
  };
  skip
}

#define LOSE(position) \
  :: d_step { len(data) >= position -> drop(data, position) } \
  :: d_step { len(acks) >= position -> drop(acks, position) }

active proctype losses() {
end:
  do
  LOSE(1) LOSE(2) LOSE(3) LOSE(4) LOSE(5) LOSE(6)
  LOSE(7) LOSE(8) LOSE(9) LOSE(10) LOSE(11) LOSE(12)
  od
}
