# The parts of nodes/guards/ and nodes/recording.py that run on every call of a handler. They decide
# nothing: they pass over what is certainly of no interest, and leave the rest to the Python code.

from cpython.dict cimport PyDict_GetItemWithError, PyDict_Next
from cpython.object cimport PyObject, Py_TYPE
from cpython.type cimport PyType_Check

cdef extern from *:
    """
    #define GUARDS_CLASS_DICT(kind) (((PyTypeObject *)(kind))->tp_dict)
    """
    PyObject* class_dict "GUARDS_CLASS_DICT"(object)
    bint is_plain_module "PyModule_CheckExact"(object)
    PyObject* module_dict "PyModule_GetDict"(object)


# The values of `Shape` in watches.py.
cdef enum:
    SHAPE_MEMBERS = 1
    SHAPE_ITEMS = 2
    SHAPE_ATTRIBUTES = 3
    SHAPE_GLOBALS = 4


def touched_watches(watches, unset):
    """Return the watches for which `is_untouched()` is false. `unset` marks a missing global."""
    return [
        watch
        for watch in watches
        if not is_certainly_untouched(watch, unset) and not watch.is_untouched()
    ]


cdef bint is_certainly_untouched(watch, unset) except -1:
    cdef int shape = watch.shape
    cdef tuple recorded = watch.recorded
    target = watch.target
    if shape == SHAPE_MEMBERS:
        return has_recorded_members(target, recorded)
    if shape == SHAPE_ITEMS:
        return has_recorded_items(target, recorded)
    if shape == SHAPE_GLOBALS:
        return has_recorded_globals(target, recorded, unset)
    if shape != SHAPE_ATTRIBUTES:
        return False
    if PyType_Check(target):  # `vars` would wrap this dict in a proxy
        return class_dict(target) != NULL and has_recorded_items(
            <object>class_dict(target), recorded
        )
    return has_recorded_items(target.__dict__, recorded)


cdef bint has_recorded_members(collection, tuple recorded) except -1:
    cdef Py_ssize_t index = 0
    for member in collection:
        if index == len(recorded) or member is not recorded[index]:
            return False
        index += 1
    return index == len(recorded)


cdef bint has_recorded_items(mapping, tuple recorded) except -1:
    """`recorded` has all the keys, followed by all the values."""
    if type(mapping) is not dict or 2 * len(<dict>mapping) != len(recorded):
        return False
    cdef Py_ssize_t half = len(recorded) // 2
    cdef Py_ssize_t position = 0
    cdef Py_ssize_t index = 0
    cdef PyObject* key
    cdef PyObject* value
    while PyDict_Next(mapping, &position, &key, &value):
        if key != <PyObject*>recorded[index] or value != <PyObject*>recorded[half + index]:
            return False
        index += 1
    return True


cdef bint has_recorded_globals(namespace, tuple recorded, unset) except -1:
    """`recorded` has the watched names, followed by their values."""
    if type(namespace) is not dict:
        return False
    cdef Py_ssize_t half = len(recorded) // 2
    cdef Py_ssize_t index
    cdef PyObject* value
    for index in range(half):
        value = PyDict_GetItemWithError(namespace, recorded[index])
        if (<PyObject*>unset if value == NULL else value) != <PyObject*>recorded[half + index]:
            return False
    return True


cdef extern from "Python.h":
    ctypedef struct TracedThread "PyThreadState"
    TracedThread* traced_thread "PyThreadState_Get"()
    void suspend_tracing "PyThreadState_EnterTracing"(TracedThread*)
    void resume_tracing "PyThreadState_LeaveTracing"(TracedThread*)


def untraced(function, *arguments):
    """Do as `observer.unobserved` does, by suspending the events of every tool in this thread."""
    suspend_tracing(traced_thread())
    try:
        return function(*arguments)
    finally:
        resume_tracing(traced_thread())


def may_hold(modules, addresses, placeholder_type):
    """As in nodes/guards/loaded_modules.py. The answer is True for all but plain modules."""
    cdef u8[4096] may_be_listed  # by the low bits of an address; a lookup would create an int
    cdef Py_ssize_t position
    cdef PyObject* value
    cdef size_t address
    cdef bint is_found
    for position in range(4096):
        may_be_listed[position] = False
    for address in addresses:
        may_be_listed[address // 16 % 4096] = True
    answers = []
    for module in modules:
        is_found = not is_plain_module(module)
        position = 0
        while not is_found and PyDict_Next(<object>module_dict(module), &position, NULL, &value):
            address = <size_t>value
            is_found = <PyObject*>Py_TYPE(<object>value) == <PyObject*>placeholder_type or (
                may_be_listed[address // 16 % 4096] and address in addresses
            )
        answers.append(is_found)
    return answers


def has_only_serials(str encoding not None, set serials not None):
    """Return `serials.issuperset(SERIAL.findall(encoding))`; see nodes/values/identity.py."""
    cdef Py_ssize_t start = encoding.find("\0")
    cdef Py_ssize_t end
    while start >= 0:
        end = encoding.find("\1", start) + 1
        if end == 0:
            break
        if encoding[start:end] not in serials:
            return False
        start = encoding.find("\0", end)
    return True


def stack_values(frame, Py_ssize_t height, Py_ssize_t count):
    """Do as `Operands.read` in nodes/analysis/operands.py does, which explains the layout."""
    cdef size_t* words = (<size_t**>(<char*><PyObject*>frame + sizeof(PyObject)))[1]
    cdef size_t word
    values = []
    for word in words[height - count : height]:
        if word & 3 != 3 and word & ~<size_t>3:
            values.append(<object><PyObject*>(word & ~<size_t>3))
    return values
