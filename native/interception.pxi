# The mechanisms of nodes/guards/interception.py, which explains them. They decide nothing.

from cpython.object cimport PyObject
from libc.string cimport strncmp

cdef extern from "Python.h":
    ctypedef struct MethodDefinition "PyMethodDef":
        void* ml_meth
        int ml_flags
    enum:
        METH_VARARGS
        METH_O
        METH_FASTCALL
        METH_METHOD
    PyObject* item_by_text "PyDict_GetItemString"(object, const char*)
    int add_c_audit_hook "PySys_AddAuditHook"(
        int (*)(const char*, PyObject*, void*) except -1, void*
    ) except -1

cdef extern from "interception.h":
    enum:
        TRAMPOLINE_COUNT
    ctypedef object (*AnyMethod)(PyObject*, void*, void*, void*, void*)
    AnyMethod TRAMPOLINES[TRAMPOLINE_COUNT]
    object (*on_trampoline)(int, PyObject*, void*, void*, void*, void*)
    MethodDefinition* method_definition(object)
    ctypedef int (*ItemSetter "objobjargproc")(PyObject*, PyObject*, PyObject*) except -1
    ItemSetter* item_setter_slot(object)

# By trampoline. An entry outlives `restore_functions`, since another thread may be in the call.
cdef MethodDefinition* hooked_definitions[TRAMPOLINE_COUNT]
cdef AnyMethod hooked_originals[TRAMPOLINE_COUNT]
cdef list hooked_listeners = []
cdef dict hooked_setters = {}  # by class: the address of the original, and the listener
cdef dict audit_listeners = None


def intercept_function(function, listener):
    """Call `listener(self, *arguments)` before each call of a C function or method.

    The call goes ahead if that returns None. Otherwise the listener's result is its result.
    """
    cdef MethodDefinition* definition = method_definition(function)
    cdef Py_ssize_t index = 0
    if definition == NULL:
        is_setter = function.__name__ == "__setitem__"
        return is_setter and intercept_setter(function.__objclass__, listener)
    while index < len(hooked_listeners) and hooked_definitions[index] != definition:
        index += 1
    if index == TRAMPOLINE_COUNT:
        raise OverflowError("there is no trampoline left")
    if index == len(hooked_listeners):
        hooked_definitions[index] = definition
        hooked_originals[index] = <AnyMethod>definition.ml_meth
        hooked_listeners.append(listener)
    definition.ml_meth = <void*>TRAMPOLINES[index]
    return True


cdef bint intercept_setter(kind, listener) except -1:
    """`x[key] = value` and `del x[key]` call a slot of the class, and no method."""
    cdef ItemSetter* slot = item_setter_slot(kind)
    hooked_setters.setdefault(kind, (<size_t>slot[0], listener))
    slot[0] = set_hooked
    return True


cdef int set_hooked(PyObject* owner, PyObject* key, PyObject* value) except -1:
    for kind in type(<object>owner).__mro__:
        if kind in hooked_setters:
            break
    original, listener = hooked_setters[kind]
    listener(<object>owner)
    return (<ItemSetter><size_t>original)(owner, key, value)


def restore_functions():
    cdef Py_ssize_t index
    for kind, (original, _) in hooked_setters.items():
        item_setter_slot(kind)[0] = <ItemSetter><size_t>original
    for index in range(len(hooked_listeners)):
        hooked_definitions[index].ml_meth = <void*>hooked_originals[index]


cdef object call_hooked(int index, PyObject* owner, void* a, void* b, void* c, void* d):
    cdef int flags = hooked_definitions[index].ml_flags
    cdef PyObject** vector = <PyObject**>(b if flags & METH_METHOD else a)
    cdef Py_ssize_t count = <Py_ssize_t>(c if flags & METH_METHOD else b)
    cdef Py_ssize_t position
    arguments = [None if owner == NULL else <object>owner]
    if flags & METH_FASTCALL:
        for position in range(count):
            arguments.append(<object>vector[position])
    elif flags & METH_VARARGS:
        arguments.extend(<object>a)
    elif flags & METH_O:
        arguments.append(<object>a)
    result = hooked_listeners[index](*arguments)
    return hooked_originals[index](owner, a, b, c, d) if result is None else result


on_trampoline = call_hooked


def add_audit_listeners(dict listeners not None):
    """Call `listeners[event](*arguments)` for the audit events that are keys, from now on."""
    global audit_listeners
    audit_listeners = listeners
    add_c_audit_hook(filter_audit_event, NULL)


cdef int filter_audit_event(const char* event, PyObject* arguments, void* data) except -1:
    # `id`, `sys._getframe` and reading `f_code` are events too, and far more frequent.
    if strncmp(event, "builtins.id", 11) == 0 or strncmp(event, "sys.", 4) == 0:
        return 0
    if strncmp(event, "object.", 7) == 0 or strncmp(event, "cpython.", 8) == 0:
        return 0
    cdef PyObject* listener = item_by_text(audit_listeners, event)
    if listener != NULL:
        (<object>listener)(*<tuple>arguments)
    return 0
