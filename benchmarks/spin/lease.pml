/* benchmarks/models/lease.py in discrete time. A tick is the greatest latency, and a second has
   SECOND ticks. A timer is -1 while it is off.

   All messages on a channel are equal, so a channel is two counts: the messages sent in this tick,
   and those that are due. Channels 0 and 1 lead to the server, and 2 and 3 to the clients. */

#define LEASE (15 * SECOND)
#define NOBODY 2

byte holder = NOBODY;
short expiry = -1;
bit holds[2];
short ask[2] = 2 * SECOND;
short give_up[2] = -1;
byte fresh[4] = {1, 1, 0, 0};
byte due[4];
byte blocked; /* a bit for each channel */
bit is_split, was_split;

#define HAS(c) (fresh[c] + due[c] > 0)
#define IS_OPEN(c) (!(blocked >> (c) & 1))
#define AGE(timer) timer = timer - (timer > 0)

inline take(c) {
    if
    :: due[c] > 0 -> due[c]--
    :: else -> fresh[c]--
    fi
}

inline request(c) {
    take(c);
    if
    :: IS_OPEN(c) && (holder == NOBODY || holder == c) -> holder = c; expiry = LEASE; fresh[2 + c]++
    :: else
    fi
}

inline grant(c) {
    take(2 + c);
    if
    :: IS_OPEN(2 + c) -> holds[c] = 1; ask[c] = 5 * SECOND; give_up[c] = LEASE - 2
    :: else
    fi;
    assert(!(holds[0] && holds[1]))
}

inline split(channels) {
    d_step { !was_split -> was_split = 1; is_split = 1; blocked = channels }
}

active proctype network() {
    byte c;
    do
    :: d_step { HAS(0) -> request(0) }
    :: d_step { HAS(1) -> request(1) }
    :: d_step { HAS(2) -> grant(0) }
    :: d_step { HAS(3) -> grant(1) }
    :: d_step { expiry == 0 -> holder = NOBODY; expiry = -1 }
    :: d_step { ask[0] == 0 -> fresh[0]++; ask[0] = 2 * SECOND }
    :: d_step { ask[1] == 0 -> fresh[1]++; ask[1] = 2 * SECOND }
    :: d_step { give_up[0] == 0 -> holds[0] = 0; give_up[0] = -1 }
    :: d_step { give_up[1] == 0 -> holds[1] = 0; give_up[1] = -1 }
    /* One node is cut off from the other two: both ways, or one way. */
    :: split(15) :: split(3) :: split(12)
    :: split(5) :: split(1) :: split(4)
    :: split(10) :: split(2) :: split(8)
    :: d_step { is_split -> is_split = 0; blocked = 0 }
    :: d_step {
        expiry && ask[0] && ask[1] && give_up[0] && give_up[1] &&
        due[0] + due[1] + due[2] + due[3] == 0 ->
        AGE(expiry); AGE(ask[0]); AGE(ask[1]); AGE(give_up[0]); AGE(give_up[1]);
        for (c : 0 .. 3) { due[c] = fresh[c]; fresh[c] = 0 }
        c = 0
    }
    od
}
