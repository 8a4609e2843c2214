/* benchmarks/models/ring.py in idiomatic Promela, where xr and xs enable partial-order reduction.
   Receiving and forwarding are separate steps, so the states differ from roamcheck's. */
#define SIZE 12

chan link[SIZE] = [SIZE] of { byte };
byte leaders;

proctype process(chan inbox, outbox; byte identifier) {
  byte candidate;
  xr inbox;
  xs outbox;
  outbox!identifier;
end:
  do
  :: inbox?candidate ->
     if
     :: candidate < identifier -> outbox!candidate
     :: candidate == identifier -> leaders++; assert(leaders == 1)
     :: else
     fi
  od
}

init {
  byte i;
  atomic {
    for (i : 0 .. SIZE - 1) { run process(link[i], link[(i + 1) % SIZE], i) }
  }
}
