# The zones of a timed search. `checker/core/zones/` defines the terms, and supplies the arcs.
#
# A zone is a difference bound matrix in canonical form: z[i * n + j] is the greatest value of
# variable i minus variable j. Variable 0 is always 0, and each other is the microseconds that
# remain for an item. All bounds are finite and inclusive. A matrix is stored as bytes.
#
# An arc is a tuple (target, shape, guard, step). Its *shape* has an `Origin` for each variable of
# the target, and `guard` is an index into the guards of the place that it leaves.

from heapq import heappop, heappush

cdef struct Origin:  # the variable becomes the source's variable `old`, plus `low` to `high`
    i64 old
    i64 low
    i64 high

cdef struct Guard:  # the variable is at most `bound`
    i64 variable
    i64 bound

cdef i64 SUCCESSOR_WORK = 20  # computing a successor costs about as much as this many comparisons


cdef inline i64 *entries(bytearray matrix):
    return <i64 *> <char *> matrix


cdef bint is_within(const i64 *inner, const i64 *outer, i64 n) noexcept:
    cdef i64 k
    for k in range(n * n):
        if inner[k] > outer[k]:
            return False
    return True


cdef void enclose(i64 *z, const i64 *other, i64 n) noexcept:
    """Grow `z` to the least zone that also contains `other`."""
    cdef i64 k
    for k in range(n * n):
        z[k] = max(z[k], other[k])


cdef bint constrain(i64 *z, i64 n, i64 i, i64 j, i64 bound) noexcept:
    """Require that variable i minus variable j is at most `bound`. False if nothing is left."""
    cdef i64 a, b, to_j
    if z[j * n + i] + bound < 0:
        return False
    for a in range(n):
        to_j = z[a * n + i] + bound
        if to_j < z[a * n + j]:
            for b in range(n):
                z[a * n + b] = min(z[a * n + b], to_j + z[j * n + b])
    return True


cdef bint has_convex_union(const i64 *a, const i64 *b, i64 n) noexcept:
    """Return whether each whole point of the least zone around `a` and `b` lies in one of them."""
    cdef i64 i, j, p, q, beyond
    for i in range(n):
        for j in range(n):
            if a[i * n + j] + b[j * n + i] < -1:  # there is a gap between the two
                return False
    for i in range(n):
        for j in range(n):
            if a[i * n + j] >= b[i * n + j]:
                continue
            # What lies beyond this face of `a` must not lie beyond a face of `b`.
            for p in range(n):
                for q in range(n):
                    if b[p * n + q] < a[p * n + q]:
                        beyond = max(a[p * n + j], b[p * n + j]) + max(a[i * n + q], b[i * n + q])
                        if beyond - a[i * n + j] - 1 > b[p * n + q]:
                            return False
    return True


cdef bytearray as_point(bytearray matrix, i64 n):
    """Shrink a zone to one of its points, and return it. Variable i then has the value z[i * n]."""
    cdef i64 i
    cdef i64 *z = entries(matrix)
    for i in range(1, n):
        constrain(z, n, 0, i, -z[i * n])
    return matrix


@cython.final
@cython.trashcan(True)
cdef class Place:
    """A discrete state. `arcs` has a list for each guard, or None until a zone meets that guard."""

    cdef readonly tuple row, tags
    cdef readonly bint is_urgent  # whether time cannot pass
    cdef readonly list arcs, zones
    cdef bytes guards
    cdef i64 n, arrivals

    def __init__(self, tuple row, tuple tags, bytes guards, bint is_urgent):
        self.row, self.tags, self.guards, self.is_urgent = row, tags, guards, is_urgent
        self.n = len(tags) + 1
        self.arcs = [None] * (len(guards) // sizeof(Guard))
        self.zones = []


@cython.final
@cython.trashcan(True)
cdef class Zone:
    """The successor of `parent` by `arc`, together with the zones in `parts`."""

    cdef readonly Place place
    cdef readonly i64 depth
    cdef bytearray matrix
    cdef Zone parent
    cdef tuple arc
    cdef list parts
    cdef bint is_queued

    cdef bytearray guarded(self, i64 index):
        """Return a copy of the part of the zone that meets a guard of its place, or None."""
        cdef Guard guard = (<const Guard *> <const char *> self.place.guards)[index]
        if entries(self.matrix)[guard.variable] + guard.bound < 0:
            return None
        matrix = bytearray(self.matrix)
        constrain(entries(matrix), self.place.n, guard.variable, 0, guard.bound)
        return matrix

    cdef bytearray predecessors(self, bytearray point):
        """Return the part of `parent` from which `arc` and a wait lead to the point, or None."""
        cdef const Origin *origin = <const Origin *> <const char *> <bytes> self.arc[1]
        cdef i64 i, j, bound, n = self.place.n
        matrix = self.parent.guarded(self.arc[2])
        for i in range(n):
            for j in range(not self.place.is_urgent, n):  # waiting lowers every variable but 0
                bound = entries(point)[i * n + j] + origin[j].high - origin[i].low
                if not constrain(
                    entries(matrix), self.parent.place.n, origin[i].old, origin[j].old, bound
                ):
                    return None
        return matrix


cdef bytearray successor(bytearray matrix, i64 size, tuple arc):
    """Return the zone after an arc and any wait. `matrix` has `size` variables, and is guarded."""
    cdef Place target = arc[0]
    cdef const Origin *origin = <const Origin *> <const char *> <bytes> arc[1]
    cdef i64 i, j, n = target.n
    after = bytearray(n * n * sizeof(i64))
    cdef i64 *z = entries(after)
    cdef const i64 *old = entries(matrix)
    for i in range(n):
        for j in range(n):
            if i != j:
                z[i * n + j] = old[origin[i].old * size + origin[j].old]
                z[i * n + j] += origin[i].high - origin[j].low
    if not target.is_urgent:  # all variables may fall together, until the first reaches 0
        for i in range(1, n):
            z[i] = 0
            for j in range(1, n):
                z[i] = min(z[i], z[j * n + i])
    return after


@cython.final
cdef class ZoneQueue:
    """Finds the zones of all places. With `uses_hulls`, a place has one zone, which grows.

    `find_arcs(zone, guard)` returns the arcs under a guard of the zone's place.
    """

    cdef object find_arcs
    cdef bint uses_hulls
    cdef readonly list waiting  # a heap
    cdef readonly i64 stored, covered, work, depth
    cdef i64 serial

    def __init__(self, Place start, find_arcs, bint uses_hulls):
        """Begin at `start`, which is not counted. Its arcs lead to the initial states."""
        cdef Zone root = Zone()
        root.place, root.matrix, root.depth = start, bytearray(sizeof(i64)), -1
        self.find_arcs, self.uses_hulls, self.waiting = find_arcs, uses_hulls, []
        self.enqueue(root)

    def next_depth(self):
        return (<Zone> self.waiting[0][2]).depth

    def expand_next(self):
        """Add the successors of the next zone. The queue must not be empty."""
        cdef Zone zone = heappop(self.waiting)[2]
        cdef Place place = zone.place
        cdef i64 guard
        if not zone.is_queued:  # a larger zone has replaced it
            return
        zone.is_queued = False
        for guard in range(len(place.arcs)):
            if (matrix := zone.guarded(guard)) is not None:
                if place.arcs[guard] is None:
                    place.arcs[guard] = self.find_arcs(zone, guard)
                for arc in <list> place.arcs[guard]:
                    self.add(successor(matrix, place.n, arc), zone, arc)

    cdef void enqueue(self, Zone zone) except *:
        # Breadth first, but a place with many zones waits, so that new places are found early.
        self.serial += 1
        zone.is_queued = True
        heappush(self.waiting, (zone.depth + zone.place.arrivals, self.serial, zone))
        zone.place.arrivals += 1

    cdef void add(self, bytearray matrix, Zone parent, tuple arc) except *:
        cdef Place place = arc[0]
        cdef Zone zone = self.cover(place, matrix)
        self.work += SUCCESSOR_WORK + len(place.zones)
        if zone is not None:
            return
        if self.uses_hulls and place.zones:
            zone = place.zones[0]
            enclose(entries(zone.matrix), entries(matrix), place.n)
            if not zone.is_queued:
                self.enqueue(zone)
            return
        zone = Zone()
        zone.place, zone.matrix, zone.parent, zone.arc = place, matrix, parent, arc
        zone.depth = parent.depth + 1
        while self.absorb(zone):
            pass
        place.zones.append(zone)
        self.stored += 1
        self.depth = max(self.depth, zone.depth)
        self.enqueue(zone)

    cdef Zone cover(self, Place place, bytearray matrix):
        """Return a zone of the place that contains the matrix, or None."""
        cdef Zone zone
        for zone in reversed(place.zones):
            if is_within(entries(matrix), entries(zone.matrix), place.n):
                return zone
        return None

    cdef bint absorb(self, Zone zone) except -1:
        """Remove each zone of the place that `zone` can take in exactly. True if it has grown."""
        cdef list zones = zone.place.zones
        cdef i64 k, n = zone.place.n
        cdef i64 *z = entries(zone.matrix)
        cdef Zone other
        self.work += 4 * len(zones)
        for k in reversed(range(len(zones))):
            other = zones[k]
            if has_convex_union(z, entries(other.matrix), n):
                del zones[k]
                other.is_queued = False
                self.covered += 1
                if not is_within(entries(other.matrix), z, n):
                    enclose(z, entries(other.matrix), n)
                    zone.parts = [other, *(zone.parts or ())]
                    return True
        return False

    def edges(self, Zone zone):
        """Return each arc that a zone can take, with the zone it leads to. [] if it is queued."""
        cdef Place place = zone.place
        cdef i64 guard
        if zone.is_queued:
            return []
        return [
            (arc, self.cover(arc[0], successor(matrix, place.n, arc)))
            for guard in range(len(place.arcs))
            if (matrix := zone.guarded(guard)) is not None
            for arc in place.arcs[guard]
        ]

    def path(self, Zone zone, i64 guard=0):
        """Return the places and arcs that lead to where a zone meets a guard, from the start on.

        Only a part of a united zone may come from its parent, so one point is traced back. In a
        hull, no path need lead to that point, and the arcs that first reached each place are taken.
        """
        cdef Zone part
        steps = []
        point = as_point(zone.guarded(guard), zone.place.n)
        while zone.parent is not None:
            if not self.uses_hulls:
                if (earlier := zone.predecessors(point)) is None:
                    for part in zone.parts:
                        if is_within(entries(point), entries(part.matrix), part.place.n):
                            zone = part
                            break
                    else:
                        raise AssertionError("a zone has a point that none of its parts has")
                    continue
                point = as_point(earlier, zone.parent.place.n)
            steps.append((zone.parent.place, zone.arc))
            zone = zone.parent
        return steps[::-1]
