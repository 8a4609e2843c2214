# The inner loop of the memoized search (checker/engines/memoized/), on that search's own data.
#
# Rows stay tuples and tables stay dicts, so nothing is converted or kept in step, and any callback
# finds the search exactly as the Python loop would have left it. Only table hits are handled here.
# Each miss, and everything rare, calls the method that the Python loop calls.

from cpython.dict cimport PyDict_GetItemWithError
from cpython.mem cimport PyMem_Free, PyMem_Realloc
from cpython.object cimport PyObject
from cpython.ref cimport Py_INCREF
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_New, PyTuple_SET_ITEM
from libc.string cimport memcmp, memset


cdef inline object memo_lookup(cache, key):
    """Return `cache[key]` for a subclass of dict, whose `__missing__` is called only on a miss."""
    cdef PyObject* found = PyDict_GetItemWithError(cache, key)
    return <object>found if found != NULL else cache[key]


cdef inline tuple memo_copy_row(tuple row):
    """Return a copy that `memo_set_slot` may change until it is hashed or handed out."""
    cdef Py_ssize_t slot
    cdef tuple copy = PyTuple_New(len(row))
    for slot in range(len(row)):
        value = row[slot]
        Py_INCREF(value)
        PyTuple_SET_ITEM(copy, slot, value)
    return copy


cdef extern from "Python.h":
    void memo_release "Py_DECREF"(PyObject*)
    PyObject** memo_items "PySequence_Fast_ITEMS"(object)


cdef inline int memo_set_slot(tuple row, Py_ssize_t slot, value) except -1:
    if not 0 <= slot < len(row):
        raise IndexError(slot)
    cdef PyObject* old = PyTuple_GET_ITEM(row, slot)
    Py_INCREF(value)
    PyTuple_SET_ITEM(row, slot, value)
    memo_release(old)
    return 0


@cython.final
cdef class KeyFunction:
    """The twin of the function that `MemoTables.key_function` defines."""

    cdef object project
    cdef tuple channels
    cdef list values

    def __init__(self, project, channels, values):
        self.project = project
        self.channels = tuple(channels)
        self.values = values

    def __call__(self, row):
        return self.key(tuple(row))

    @cython.boundscheck(True)
    cdef tuple key(self, tuple row):
        cdef Py_ssize_t slot
        parts = [self.project(row)]
        for slot in self.channels:
            parts.append(not self.values[<Py_ssize_t>row[slot]])
        return tuple(parts)


@cython.final
cdef class ClassColumn:
    """A slot's `ValueClasses`, with the numbers seen so far in an array by value id."""

    cdef Py_ssize_t slot, size
    cdef object classes
    cdef u32* numbers  # each plus 1, so that 0 means unknown

    def __init__(self, slot, classes):
        self.slot = slot
        self.classes = classes

    def __dealloc__(self):
        PyMem_Free(self.numbers)

    @cython.boundscheck(True)
    cdef u64 number(self, tuple row) except 0:
        """Return the number of the class of the row's value, plus 1."""
        cdef size_t value_id = row[self.slot]
        cdef size_t size = 2 * value_id + 64
        cdef u32 number
        if value_id < <size_t>self.size and self.numbers[value_id]:
            return self.numbers[value_id]
        number = self.classes[value_id] + 1
        if value_id >= <size_t>self.size:
            grown = <u32*>PyMem_Realloc(self.numbers, size * sizeof(u32))
            if grown == NULL:
                raise MemoryError
            memset(grown + self.size, 0, (size - self.size) * sizeof(u32))
            self.numbers = grown
            self.size = size
        self.numbers[value_id] = number
        return number


cdef enum:
    MEMO_PASSED_BITS = 10
    MEMO_PASSED_SIZE = 1024
    MEMO_STATES_AT_ONCE = 32  # few, since a property or a monitor may be slow, and progress is due


@cython.final
cdef class PassedCache:
    """Remembers combinations of value classes that have passed one `PredicateMemo`.

    A combination is packed into one word, exactly. It has one place in `passed`, and evicts
    whichever was there. The memo answers for all others.
    """

    cdef object memo
    cdef list memo_columns, columns
    cdef dict shared_columns  # by the address of their `ValueClasses`
    cdef u64 passed[MEMO_PASSED_SIZE]  # 0 is no combination

    def __init__(self, memo, shared_columns):
        self.memo = memo
        self.memo_columns = memo.columns
        self.columns = []
        self.shared_columns = shared_columns

    cdef int add_columns(self) except -1:
        """Catch up with a lazy predicate that has read further slots."""
        for slot, classes in self.memo_columns[len(self.columns):]:
            column = self.shared_columns.setdefault(id(classes), ClassColumn(slot, classes))
            self.columns.append(column)
        memset(self.passed, 0, sizeof(self.passed))
        return 0

    cdef bint fails(self, tuple row) except -1:
        if len(self.columns) != len(self.memo_columns):
            self.add_columns()
        cdef Py_ssize_t count = len(self.columns)
        cdef int bits = 63 // count if count else 0
        cdef u64 key = 1
        cdef u64 number
        cdef Py_ssize_t k
        for k in range(count):
            number = (<ClassColumn>self.columns[k]).number(row)
            if number >> bits:
                return self.look_up(row)
            key = key << bits | number
        # Fibonacci hashing: the multiplier is 2**64 divided by the golden ratio.
        cdef u64 place = (key * 0x9E3779B97F4A7C15ULL) >> (64 - MEMO_PASSED_BITS)
        if self.passed[place] == key:
            return False
        if self.look_up(row):
            return True
        # If that has added columns, the next call forgets this key.
        self.passed[place] = key
        return False

    cdef bint look_up(self, tuple row) except -1:
        """Return `memo.fails(row)`."""
        key = tuple([(<ClassColumn>column).number(row) - 1 for column in self.columns])
        result = (<dict?>self.memo.results).get(key)
        return self.memo.compute(row, key) if result is None else result


cdef bint memo_any_fails(list checks, tuple row) except -1:
    for check in checks:
        if (<PassedCache?>check).fails(row):
            return True
    return False


cdef class TransitionLoop:
    """`MemoTables.transitions`, with a call of `visit` in place of each `yield`."""

    cdef object tables, never_enabled, by_channel
    # The step that is being evaluated. It is -1 during `visit`, whose exceptions are no step's.
    cdef Py_ssize_t evaluating
    cdef bint has_evaluated  # an action, which may take long or add to `admissions.watched`

    cdef int visit(self, Py_ssize_t step, tuple after) except -1:
        raise NotImplementedError

    cdef int fire_all(self, tuple row, bint quiescent) except -1:
        """Visit each enabled step. If one raises, its index is left in `tables.current_step`."""
        cdef list tables = self.tables.cases
        cdef tuple triggers = self.tables.trigger_values(row)
        cdef tuple case
        cdef Py_ssize_t k
        self.evaluating = -1
        try:
            for k in range(len(tables)):
                for case in <tuple?>memo_lookup(tables[k], triggers[k]):
                    self.fire_case(case, row, quiescent)
                    self.evaluating = -1
        except Exception:
            if self.evaluating >= 0:
                self.tables.current_step = self.evaluating
            raise
        return 0

    @cython.boundscheck(True)
    cdef int fire_case(self, tuple case, tuple row, bint quiescent) except -1:
        cdef tuple source = row  # with the step's cost deducted
        cdef tuple patch, after
        cdef Py_ssize_t slot, k, first
        action, is_conditional, footprint, project, table, takes, tail = case
        if is_conditional:
            self.evaluating = first = action.first
            precondition = action.precondition
            if precondition is not None:
                # Some steps wait until all slots but the `allowed` ones are idle.
                allowed = precondition.may_be_busy
                if not (allowed is None or quiescent or self.tables.busy_slots(row) <= allowed):
                    return 0
                # A violated guard cuts off every outcome of the action.
                if precondition.guards and self.tables.is_pruned(precondition, row):
                    self.evaluating = -1
                    for k in range(action.group.size):
                        self.visit(first + k, None)
                    return 0
            budget = action.budget
            if budget is not None:
                slot, remaining = budget
                value = memo_lookup(remaining, row[slot])
                if value is None:
                    return 0
                source = memo_copy_row(row)
                memo_set_slot(source, slot, value)
            if table is self.never_enabled:
                return 0
            if table is self.by_channel:
                case = self.tables.make_case(action, footprint, row[takes or 0])
                if case is None:
                    return 0
                table, takes, tail = case[4:]
        key = (<KeyFunction>project).key(row) if type(project) is KeyFunction else project(row)
        patches = (<dict?>table).get(key)
        if patches is not None and not <tuple?>patches:
            return 0
        self.evaluating = first = action.first
        if patches is None:
            self.has_evaluated = True
            patches = self.tables.evaluate_action(action, footprint, row, table, key)
        for patch in <tuple?>patches:
            k = patch[0]
            self.evaluating = first + k
            after = memo_copy_row(source)
            if takes is not None:
                memo_set_slot(after, takes, tail)
            for slot, value in <tuple?>patch[1]:
                memo_set_slot(after, slot, value)
            for slot, appended in <tuple?>patch[2]:
                memo_set_slot(after, slot, memo_lookup(appended, after[slot]))
            self.evaluating = -1
            self.visit(first + k, after)
        return 0


@cython.final
cdef class SuccessorLoop(TransitionLoop):
    """Collects the successors of rows. The last two arguments are the placeholder tables."""

    cdef dict found

    def __init__(self, tables, never_enabled, by_channel):
        self.tables = tables
        self.never_enabled = never_enabled
        self.by_channel = by_channel

    def successors(self, tuple row not None):
        """Return the successor under each enabled step, like `enabled_steps`."""
        self.found = {}
        self.fire_all(row, False)
        return self.found

    cdef int visit(self, Py_ssize_t step, tuple after) except -1:
        if after is not None:
            self.found[step] = after
        return 0


@cython.final
cdef class SearchLoop(TransitionLoop):
    """`MemoizedSearch.fire_steps` and `discover`. It is valid until the search's steps change."""

    cdef dict ids
    cdef list states, needs_effect, is_node_step
    cdef i64[::1] fired
    cdef list constraint_checks, invariant_checks  # by step: a `PassedCache` for each `Check`
    cdef object watched  # the search's `invariant_checks` from which ours were made
    cdef dict caches, columns
    cdef object canonical, pruned, max_states, add_origin, add_arrival
    cdef bytearray quiescent
    cdef bint declares_quiescence
    # The state that is being expanded, and its edges so far.
    cdef object source
    cdef tuple row
    cdef i64[::1] steps, targets
    cdef Py_ssize_t edges
    cdef bint is_active

    def __init__(self, search, never_enabled, by_channel, pruned):
        """`pruned` is the target of an edge that a guard or the state constraint cuts off."""
        self.tables = search
        self.never_enabled = never_enabled
        self.by_channel = by_channel
        self.pruned = pruned
        self.ids = search.ids
        self.states = search.states
        self.fired = search.fired
        self.steps = search.fired[:]  # any array with room for each step
        self.targets = search.fired[:]
        self.needs_effect = search.needs_effect
        self.is_node_step = search.is_node_step
        self.caches = {}
        self.columns = {}
        self.constraint_checks = self.cached(search.constraint_checks)
        self.canonical = search.canonical
        self.max_states = search.max_states
        self.add_origin = search.origin.append
        self.add_arrival = search.arrival.append
        self.quiescent = search.quiescent
        self.declares_quiescence = search.declares_quiescence

    cdef list cached(self, list checks_by_step):
        """Return the same lists with a `PassedCache` in place of each `Check`."""
        translated = {}  # by address, since many steps share a list
        for checks in checks_by_step:
            if id(checks) not in translated:
                translated[id(checks)] = [self.cache_of(check[3]) for check in checks]
        return [translated[id(checks)] for checks in checks_by_step]

    cdef PassedCache cache_of(self, memo):
        if memo not in self.caches:
            self.caches[memo] = PassedCache(memo, self.columns)
        return self.caches[memo]

    @cython.boundscheck(True)
    def fire_steps(self, Py_ssize_t i, Py_ssize_t end=0):
        self.has_evaluated = False
        try:
            for i in range(i, max(i + 1, min(end, i + MEMO_STATES_AT_ONCE))):
                self.source = i
                self.row = self.states[i]
                self.edges = 0
                self.is_active = False
                self.fire_all(self.row, self.quiescent[i] > 0)
                if self.has_evaluated or not self.is_active:
                    break
        finally:
            self.tables.current_state = self.source
        steps = [self.steps[k] for k in range(self.edges)]
        return steps, [self.targets[k] for k in range(self.edges)], self.is_active

    @cython.boundscheck(True)
    cdef int add_edge(self, Py_ssize_t step, i64 target) except -1:
        self.steps[self.edges] = step
        self.targets[self.edges] = target
        self.edges += 1
        return 0

    @cython.boundscheck(True)
    cdef int visit(self, Py_ssize_t step, tuple after) except -1:
        if after is None:
            target = self.pruned
        else:
            self.fired[step] += 1
            # Equal ids are nearly always one object, so most self-loops need no lookup.
            differs = memcmp(memo_items(after), memo_items(self.row), len(after) * sizeof(void*))
            target = self.ids.get(after) if differs else self.source
            if target is not None and <Py_ssize_t>target == <Py_ssize_t>self.source:
                # A self-loop. A step that needs an effect does not count as enabled here.
                return 0 if self.needs_effect[step] else self.add_edge(step, target)
            # Under symmetry, a renaming of the successor may be known.
            if target is None and self.canonical is not None:
                after = self.canonical(after)
                target = self.ids.get(after)
            if target is None:
                target = self.discover(after, step)
        self.is_active = self.is_active or self.is_node_step[step]
        return self.add_edge(step, target)

    @cython.boundscheck(True)
    cdef object discover(self, tuple row, Py_ssize_t step):
        search = self.tables
        i = len(self.states)
        threshold = search.threshold
        is_at_limit = i == self.max_states or (threshold is not None and i >= threshold)
        if is_at_limit:
            return search.discover(row, self.source, step)
        if memo_any_fails(self.constraint_checks[step], row):
            if not search.pruned:  # one suffices to mark the search as bounded
                search.pruned.add(row)
            return self.pruned
        number = <object>i
        self.ids[row] = number
        self.states.append(row)
        self.add_origin(self.source)
        self.add_arrival(step)
        cdef bint is_quiescent = self.declares_quiescence and search.is_quiescent(row)
        self.quiescent.append(is_quiescent)
        if search.invariant_checks is not self.watched:  # a property has been decided
            self.watched = search.invariant_checks
            self.invariant_checks = self.cached(self.watched)
        # Further properties apply to a quiescent state, so it gets the full check.
        if is_quiescent or memo_any_fails(self.invariant_checks[step], row):
            search.check_state(number)
        return number
