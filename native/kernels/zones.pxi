# The zones of a timed search. `checker/core/zones/` defines the terms, and supplies the edges.
#
# A zone is a difference bound matrix in canonical form: z[i * n + j] is the greatest value of
# variable i minus variable j. Variable 0 is always 0, and each other is a clock: the microseconds
# that remain for a timer or message. All bounds are finite and inclusive. A matrix is stored as
# bytes.
#
# An edge is a tuple (target, shape, guard, step). Its *shape* has an `Origin` for each variable of
# the target, and `guard` is an index into the guards of the location that it leaves.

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
cdef class Location:
    """A discrete state. `edges` has a list for each guard, or None until a zone meets it."""

    cdef readonly tuple row, tags
    cdef readonly bint is_urgent  # whether time cannot pass
    cdef readonly list edges, zones
    cdef bytes guards
    cdef i64 n, arrivals

    def __init__(self, tuple row, tuple tags, bytes guards, bint is_urgent):
        self.row, self.tags, self.guards, self.is_urgent = row, tags, guards, is_urgent
        self.n = len(tags) + 1
        self.edges = [None] * (len(guards) // sizeof(Guard))
        self.zones = []


@cython.final
@cython.trashcan(True)
cdef class Zone:
    """The successor of `parent` by `edge`, together with the zones in `parts`."""

    cdef readonly Location location
    cdef readonly i64 depth
    cdef bytearray matrix
    cdef Zone parent
    cdef tuple edge
    cdef list parts
    cdef bint is_queued

    cdef bytearray guarded(self, i64 index):
        """Return a copy of the part of the zone that meets a guard of its location, or None."""
        cdef Guard guard = (<const Guard *> <const char *> self.location.guards)[index]
        if entries(self.matrix)[guard.variable] + guard.bound < 0:
            return None
        matrix = bytearray(self.matrix)
        constrain(entries(matrix), self.location.n, guard.variable, 0, guard.bound)
        return matrix

    cdef bytearray predecessors(self, bytearray point):
        """Return the part of `parent` from which `edge` and a wait lead to the point, or None."""
        cdef const Origin *origin = <const Origin *> <const char *> <bytes> self.edge[1]
        cdef i64 i, j, bound, n = self.location.n
        matrix = self.parent.guarded(self.edge[2])
        for i in range(n):
            for j in range(not self.location.is_urgent, n):  # waiting lowers every variable but 0
                bound = entries(point)[i * n + j] + origin[j].high - origin[i].low
                if not constrain(
                    entries(matrix), self.parent.location.n, origin[i].old, origin[j].old, bound
                ):
                    return None
        return matrix


cdef bytearray successor(bytearray matrix, i64 size, tuple edge):
    """Return the zone after an edge and any wait. `matrix` has `size` variables, and is guarded."""
    cdef Location target = edge[0]
    cdef const Origin *origin = <const Origin *> <const char *> <bytes> edge[1]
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
    """Finds the zones of all locations. With `uses_hulls`, a location has one zone, which grows.

    `find_edges(zone, guard)` returns the edges under a guard of the zone's location.
    """

    cdef object find_edges
    cdef bint uses_hulls
    cdef readonly list waiting  # a heap
    cdef readonly i64 stored, covered, work, depth
    cdef i64 serial

    def __init__(self, Location start, find_edges, bint uses_hulls):
        """Begin at `start`, which is not counted. Its edges lead to the initial states."""
        cdef Zone root = Zone()
        root.location, root.matrix, root.depth = start, bytearray(sizeof(i64)), -1
        self.find_edges, self.uses_hulls, self.waiting = find_edges, uses_hulls, []
        self.enqueue(root)

    def next_depth(self):
        return (<Zone> self.waiting[0][2]).depth

    def expand_next(self):
        """Add the successors of the next zone. The queue must not be empty."""
        cdef Zone zone = heappop(self.waiting)[2]
        cdef Location location = zone.location
        cdef i64 guard
        if not zone.is_queued:  # a larger zone has replaced it
            return
        zone.is_queued = False
        for guard in range(len(location.edges)):
            if (matrix := zone.guarded(guard)) is not None:
                if location.edges[guard] is None:
                    location.edges[guard] = self.find_edges(zone, guard)
                for edge in <list> location.edges[guard]:
                    self.add(successor(matrix, location.n, edge), zone, edge)

    cdef void enqueue(self, Zone zone) except *:
        # Breadth first, but a location with many zones waits, so that new ones are found early.
        self.serial += 1
        zone.is_queued = True
        heappush(self.waiting, (zone.depth + zone.location.arrivals, self.serial, zone))
        zone.location.arrivals += 1

    cdef void add(self, bytearray matrix, Zone parent, tuple edge) except *:
        cdef Location location = edge[0]
        cdef Zone zone = self.cover(location, matrix)
        self.work += SUCCESSOR_WORK + len(location.zones)
        if zone is not None:
            return
        if self.uses_hulls and location.zones:
            zone = location.zones[0]
            enclose(entries(zone.matrix), entries(matrix), location.n)
            if not zone.is_queued:
                self.enqueue(zone)
            return
        zone = Zone()
        zone.location, zone.matrix, zone.parent, zone.edge = location, matrix, parent, edge
        zone.depth = parent.depth + 1
        while self.absorb(zone):
            pass
        location.zones.append(zone)
        self.stored += 1
        self.depth = max(self.depth, zone.depth)
        self.enqueue(zone)

    cdef Zone cover(self, Location location, bytearray matrix):
        """Return a zone of the location that contains the matrix, or None."""
        cdef Zone zone
        for zone in reversed(location.zones):
            if is_within(entries(matrix), entries(zone.matrix), location.n):
                return zone
        return None

    cdef bint absorb(self, Zone zone) except -1:
        """Remove the location's zones that `zone` can take in exactly. True if it has grown."""
        cdef list zones = zone.location.zones
        cdef i64 k, n = zone.location.n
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

    def successors(self, Zone zone):
        """Return each edge that a zone can take, with the zone it leads to. [] if it is queued."""
        cdef Location location = zone.location
        cdef i64 guard
        if zone.is_queued:
            return []
        return [
            (edge, self.cover(edge[0], successor(matrix, location.n, edge)))
            for guard in range(len(location.edges))
            if (matrix := zone.guarded(guard)) is not None
            for edge in location.edges[guard]
        ]

    def path(self, Zone zone, i64 guard=0):
        """Return the locations and edges from the start to where a zone meets a guard.

        Only a part of a united zone may come from its parent, so one point is traced back. In a
        hull, no path need lead to that point, so the edges that first reached each location are
        taken.
        """
        cdef Zone part
        steps = []
        point = as_point(zone.guarded(guard), zone.location.n)
        while zone.parent is not None:
            if not self.uses_hulls:
                if (earlier := zone.predecessors(point)) is None:
                    for part in zone.parts:
                        if is_within(entries(point), entries(part.matrix), part.location.n):
                            zone = part
                            break
                    else:
                        raise AssertionError("a zone has a point that none of its parts has")
                    continue
                point = as_point(earlier, zone.parent.location.n)
            steps.append((zone.parent.location, zone.edge))
            zone = zone.parent
        return steps[::-1]
