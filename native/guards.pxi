# The parts of nodes/guards/ and nodes/recording.py that run on every call of a handler. They decide
# nothing: they pass over what is certainly of no interest, and leave the rest to the Python code.

from cpython.dict cimport PyDict_GetItemWithError, PyDict_Next
from cpython.object cimport PyObject
from cpython.type cimport PyType_Check

cdef extern from "Python.h":
    ctypedef struct ProfiledFrame "PyFrameObject"
    ctypedef int (*ProfileFunction "Py_tracefunc")(PyObject*, ProfiledFrame*, int, PyObject*)
    void set_c_profiler "PyEval_SetProfile"(ProfileFunction, PyObject*)
    object code_of_frame "(PyObject *)PyFrame_GetCode"(ProfiledFrame*)
    enum:
        EVENT_CALL "PyTrace_CALL"
        EVENT_RETURN "PyTrace_RETURN"
        EVENT_C_CALL "PyTrace_C_CALL"

cdef extern from *:
    """
    #define GUARDS_CLASS_DICT(kind) (((PyTypeObject *)(kind))->tp_dict)
    #define GUARDS_C_NAME(f) (PyCFunction_Check(f) ? ((PyCFunctionObject *)f)->m_ml->ml_name : 0)
    """
    PyObject* class_dict "GUARDS_CLASS_DICT"(object)
    const char* c_function_name "GUARDS_C_NAME"(object)

from sys import setprofile as set_python_profiler


@cython.final
cdef class HookFilter:
    """Passes to `hook` only the events on which `Guards.hook` may act.

    These are calls of code that is not in `executed`, returns from code that is in `cached`, and
    calls of the C functions that have one of the `names`. Both dicts are by the code's address.
    """

    cdef object hook
    cdef dict executed
    cdef dict cached
    cdef frozenset names
    cdef u8[4096] may_be_named  # by `name_hash`; reading `__name__` would create a string

    def __init__(
        self, hook, dict executed not None, dict cached not None, frozenset names not None
    ):
        self.hook = hook
        self.executed = executed
        self.cached = cached
        self.names = names
        for name in names:
            self.may_be_named[name_hash(name.encode())] = True

    def __call__(self, frame, event, argument):
        """Filter nothing, if other code has saved the hook and put it back with `setprofile`."""
        self.hook(frame, event, argument)

    cdef int on_event(self, ProfiledFrame* frame, int event, object argument) except -1:
        cdef const char* name
        if event == EVENT_CALL:
            if address_of_code(frame) not in self.executed:
                self.hook(<object><PyObject*>frame, "call", argument)
        elif event == EVENT_C_CALL:
            name = c_function_name(argument)
            if (not name or self.may_be_named[name_hash(name)]) and argument.__name__ in self.names:
                self.hook(<object><PyObject*>frame, "c_call", argument)
        elif event == EVENT_RETURN:
            if self.cached and address_of_code(frame) in self.cached:
                self.hook(<object><PyObject*>frame, "return", argument)
        return 0


cdef inline u32 name_hash(const char* name) noexcept:
    cdef u32 total = 0
    while name[0]:
        total = 31 * total + <u8>name[0]
        name += 1
    return total % 4096


cdef inline object address_of_code(ProfiledFrame* frame):
    code = code_of_frame(frame)
    return <size_t><PyObject*>code


cdef int filter_event(
    PyObject* installed, ProfiledFrame* frame, int event, PyObject* argument
) except -1:
    # The hook may replace itself, which drops the interpreter's reference to the filter.
    cdef HookFilter hook = <HookFilter>installed
    try:
        hook.on_event(frame, event, None if argument == NULL else <object>argument)
    except BaseException:
        set_c_profiler(NULL, NULL)  # as the interpreter does when a Python hook raises
        raise
    return 0  # outside the `try`; see extension.pyx


def install_hook(hook):
    """Do what `sys.setprofile` does, but let a `HookFilter` run without a Python call."""
    if type(hook) is HookFilter:
        set_c_profiler(<ProfileFunction>filter_event, <PyObject*>hook)
    else:
        set_python_profiler(hook)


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
    """As in nodes/recording.py. This also suspends any tracer, and replaces neither hook."""
    suspend_tracing(traced_thread())
    try:
        return function(*arguments)
    finally:
        resume_tracing(traced_thread())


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
