# Kernels for Markov decision processes. Their callers in checker/probability/ explain them.

from cpython.exc cimport PyErr_CheckSignals
from libc.math cimport INFINITY, fabs

cdef double ROUNDING = 2.0 ** -50
cdef double UNDERFLOW_ERROR = 1e-300  # some C libraries define UNDERFLOW
cdef double NEGLIGIBLE = 1e-280
cdef double WIDEST = 1e-7


def attract(
    const i64[::1] first,
    const i64[::1] entering,
    const i32[::1] source,
    i64[::1] needed,
    u8[::1] is_counted,
    i64[::1] stack,
    i64 size,
):
    """Search backwards from the `size` states on `stack`, through those whose `needed` ends."""
    cdef i64 state, choice, e
    with nogil:
        while size > 0:
            size -= 1
            state = stack[size]
            for e in range(first[state], first[state + 1]):
                choice = entering[e]
                if not is_counted[choice]:
                    is_counted[choice] = True
                    needed[source[choice]] -= 1
                    if needed[source[choice]] == 0:
                        stack[size] = source[choice]
                        size += 1


cdef inline double rounded_sum(double x, double y, double direction) noexcept nogil:
    return x + y + direction * (ROUNDING * (fabs(x) + fabs(y)) + UNDERFLOW_ERROR)


def iterate_intervals(
    const i64[::1] first,
    const i32[::1] delivered,
    const i32[::1] lost,
    const double[::1] rate,
    const i64[::1] first_state,
    const u8[::1] is_entry,
    double[::1] lower,
    double[::1] upper,
    bint maximize,
    double tolerance,
    i64 first_scc,
    i64 end_scc,
    i64 patience,
    bint is_guess,
):
    """Tighten the bounds of a range of SCCs; return the first that is too slow, or `end_scc`."""
    cdef i64 work = 0  # since Ctrl-C was last looked for
    cdef i64 scc, start, stop, state, choice, a, b, side, sweeps
    cdef double low, high, x, y, p, inherited, wanted, excess, before
    with nogil:
        for scc in range(first_scc, end_scc):
            start, stop = first_state[scc], first_state[scc + 1]
            inherited = 0
            if not is_guess:
                low = 1
                high = 0
                for choice in range(first[start], first[stop]):
                    for side in range(2):
                        a = lost[choice] if side else delivered[choice]
                        if a < start:
                            low = min(low, lower[a])
                            high = max(high, upper[a])
                            if upper[a] > NEGLIGIBLE:
                                x = (upper[a] - lower[a] - NEGLIGIBLE) / upper[a]
                                inherited = max(inherited, x)
                for state in range(start, stop):
                    lower[state] = max(lower[state], low)
                    upper[state] = min(upper[state], high)
            wanted = min(inherited, WIDEST) + tolerance * (stop - start)
            before = INFINITY
            sweeps = 0
            while True:
                excess = 0
                for state in range(start, stop):
                    low = high = -INFINITY if maximize else INFINITY
                    for choice in range(first[state], first[state + 1]):
                        p, a, b = rate[choice], delivered[choice], lost[choice]
                        x = rounded_sum((1 - p) * lower[a], p * lower[b], -1)
                        y = rounded_sum((1 - p) * upper[a], p * upper[b], 1)
                        low = max(low, x) if maximize else min(low, x)
                        high = max(high, y) if maximize else min(high, y)
                    if not is_guess:
                        low = max(low, lower[state])
                        high = min(high, upper[state])
                    lower[state] = low
                    upper[state] = high
                    if is_entry[state]:
                        excess = max(excess, high - low - wanted * high - NEGLIGIBLE)
                if excess <= 0 or patience == 0 or stop - start == 1:
                    break
                if sweeps % patience == 0:
                    if excess > before / 2:
                        with gil:
                            return scc
                    before = excess
                sweeps += 1
                work += stop - start
                if work > 1 << 20:
                    work = 0
                    with gil:
                        PyErr_CheckSignals()
    return end_scc
