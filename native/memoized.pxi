# The inner loop of the memoized search (checker/engines/memoized/), on that search's own data.
#
# Rows stay tuples and tables stay dicts, so nothing is converted or kept in step, and any callback
# finds the search exactly as the Python loop would have left it. Only table hits are handled here.
# Each miss, and everything rare, calls the method that the Python loop calls.

from cpython.dict cimport PyDict_GetItemWithError
from cpython.object cimport PyObject
from cpython.ref cimport Py_INCREF
from cpython.tuple cimport PyTuple_GET_ITEM, PyTuple_New, PyTuple_SET_ITEM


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


cdef inline int memo_set_slot(tuple row, Py_ssize_t slot, value) except -1:
    if not 0 <= slot < len(row):
        raise IndexError(slot)
    cdef PyObject* old = PyTuple_GET_ITEM(row, slot)
    Py_INCREF(value)
    PyTuple_SET_ITEM(row, slot, value)
    memo_release(old)
    return 0


@cython.boundscheck(True)
cdef bint memo_any_fails(list checks, tuple row) except -1:
    """Return whether a row fails one of these `Check`s.

    Building a key of value classes is cheap here, so the Python loop's sets of ids are not used.
    """
    cdef tuple check, column, key
    cdef list columns
    cdef Py_ssize_t k
    for check in checks:
        memo = check[3]
        columns = memo.columns
        key = PyTuple_New(len(columns))
        for k in range(len(key)):
            column = columns[k]
            number = memo_lookup(column[1], row[<Py_ssize_t>column[0]])
            Py_INCREF(number)
            PyTuple_SET_ITEM(key, k, number)
        fails = (<dict?>memo.results).get(key)
        if fails is None:
            fails = memo.fails(row)
        if fails:
            return True
    return False


cdef class TransitionLoop:
    """`MemoTables.transitions`, with a call of `visit` in place of each `yield`."""

    cdef object tables, never_enabled, by_channel
    # The step that is being evaluated. It is -1 during `visit`, whose exceptions are no step's.
    cdef Py_ssize_t evaluating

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
        cdef tuple reaction, after
        cdef Py_ssize_t slot, k
        action, is_conditional, footprint, project, table, takes, tail = case
        cdef Py_ssize_t first = action.first
        self.evaluating = first
        if is_conditional:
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
        key = project(row)
        reactions = (<dict?>table).get(key)
        if reactions is None:
            reactions = self.tables.evaluate_action(action, footprint, row, table, key)
        for reaction in <tuple?>reactions:
            k = reaction[0]
            self.evaluating = first + k
            after = memo_copy_row(source)
            if takes is not None:
                memo_set_slot(after, takes, tail)
            for slot, value in <tuple?>reaction[1]:
                memo_set_slot(after, slot, value)
            for slot, appended in <tuple?>reaction[2]:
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
    cdef list states, fired, needs_effect, is_node_step, constraint_checks
    cdef object canonical, pruned, max_states, add_origin, add_arrival
    cdef bytearray quiescent
    cdef bint declares_quiescence
    # The state that is being expanded, and its edges so far.
    cdef object source
    cdef list steps, targets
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
        self.needs_effect = search.needs_effect
        self.is_node_step = search.is_node_step
        self.constraint_checks = search.constraint_checks
        self.canonical = search.canonical
        self.max_states = search.max_states
        self.add_origin = search.origin.append
        self.add_arrival = search.arrival.append
        self.quiescent = search.quiescent
        self.declares_quiescence = search.declares_quiescence

    @cython.boundscheck(True)
    def fire_steps(self, i):
        self.source = i
        self.steps = []
        self.targets = []
        self.is_active = False
        self.fire_all(self.states[i], self.quiescent[i] > 0)
        return self.steps, self.targets, self.is_active

    @cython.boundscheck(True)
    cdef int visit(self, Py_ssize_t step, tuple after) except -1:
        if after is None:
            target = self.pruned
        else:
            self.fired[step] += 1
            target = self.ids.get(after)
            if target is not None and <Py_ssize_t>target == <Py_ssize_t>self.source:
                # A self-loop. A step that needs an effect does not count as enabled here.
                if not self.needs_effect[step]:
                    self.steps.append(step)
                    self.targets.append(target)
                return 0
            # Under symmetry, a renaming of the successor may be known.
            if target is None and self.canonical is not None:
                after = self.canonical(after)
                target = self.ids.get(after)
            if target is None:
                target = self.discover(after, step)
        self.is_active = self.is_active or self.is_node_step[step]
        self.steps.append(step)
        self.targets.append(target)
        return 0

    @cython.boundscheck(True)
    cdef object discover(self, tuple row, Py_ssize_t step):
        search = self.tables
        i = len(self.states)
        milestone = search.milestone
        is_at_limit = i == self.max_states or (milestone is not None and i >= milestone)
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
        # Further properties apply to a quiescent state, so it gets the full check.
        if is_quiescent or memo_any_fails(search.invariant_checks[step], row):
            search.check_state(number)
        return number
