/* selective_repeat.py, with one more state, before start.  spin -DSIZE=4 -DITEMS=10 -a; ITEMS is at most 255 */
#define CAP (2 * SIZE + 1)
byte next, delivered, data[CAP], data_count, expected[CAP], ack_count;
byte buffered[CAP];          /* bit k: item expected + k is in the receiver's buffer */
bit unacked[ITEMS], buffer[ITEMS + 1];
hidden byte i, n, bits;

inline refill() {
  n = 0; do :: n < next && !unacked[n] -> n++ :: else -> break od;
  do :: next < ITEMS && next < n + SIZE -> unacked[next] = 1; data[data_count] = next; data_count++; next++
     :: else -> break od
}
inline drop_data(k) {
  for (i : k .. data_count - 2) { data[i] = data[i + 1] }; data_count--; data[data_count] = 0
}
inline drop_ack(k) {
  for (i : k .. ack_count - 2) { expected[i] = expected[i + 1]; buffered[i] = buffered[i + 1] };
  ack_count--; expected[ack_count] = 0; buffered[ack_count] = 0
}
#define LOSE(k) :: d_step { data_count > k -> drop_data(k % CAP) } :: d_step { ack_count > k -> drop_ack(k % CAP) }

active proctype network() {
  d_step { refill(); skip };
end:
  do
  LOSE(0) LOSE(1) LOSE(2) LOSE(3) LOSE(4) LOSE(5) LOSE(6) LOSE(7) LOSE(8) LOSE(9) LOSE(10) LOSE(11)
  :: d_step { data_count > 0 ->
       n = data[0]; drop_data(0);
       if :: n >= delivered -> buffer[n] = 1 :: else fi;
       do :: buffer[delivered] -> buffer[delivered] = 0; delivered++ :: else -> break od;
       bits = 0;
       for (i : delivered .. next - 1) { bits = bits | (buffer[i] << (i - delivered)); assert(unacked[i] || buffer[i]) };
       expected[ack_count] = delivered; buffered[ack_count] = bits; ack_count++ }
  :: d_step { ack_count > 0 ->
       n = expected[0]; bits = buffered[0]; drop_ack(0);
       for (i : 0 .. next - 1) { unacked[i] = unacked[i] && i >= n && !(i - n < 8 && (bits >> (i - n)) & 1) };
       refill(); skip }
  :: d_step { data_count + ack_count == 0 ->
       for (i : 0 .. next - 1) { if :: unacked[i] -> data[data_count] = i; data_count++ :: else fi }; skip }
  od
}
