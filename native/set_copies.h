/* Make `list(s)`, `sorted(s)` and `extend(s)` iterate over a set; see nodes/guards/set_slots.py.

CPython copies a set's table into a list directly. Given the set's iterator instead, it takes the
same members in the same order, unless that iterator is being intercepted. */

static vectorcallfunc plain_list;
static PyCFunctionFastWithKeywords plain_sorted;
static PyCFunction plain_extend;

static PyObject *iterating_list(PyObject *kind, PyObject *const *args, size_t flags, PyObject *names) {
    if (names || PyVectorcall_NARGS(flags) != 1 || !PyAnySet_CheckExact(args[0]))
        return plain_list(kind, args, flags, names);
    PyObject *members = PyObject_GetIter(args[0]);
    PyObject *result = members ? plain_list(kind, &members, 1, NULL) : NULL;
    Py_XDECREF(members);
    return result;
}

static PyObject *iterating_sorted(PyObject *module, PyObject *const *args, Py_ssize_t count, PyObject *names) {
    Py_ssize_t keywords = names ? PyTuple_GET_SIZE(names) : 0; /* `key` and `reverse` */
    if (count != 1 || keywords > 2 || !PyAnySet_CheckExact(args[0]))
        return plain_sorted(module, args, count, names);
    PyObject *given[3] = {PyObject_GetIter(args[0])};
    memcpy(given + 1, args + 1, keywords * sizeof(PyObject *));
    PyObject *result = given[0] ? plain_sorted(module, given, 1, names) : NULL;
    Py_XDECREF(given[0]);
    return result;
}

static PyObject *iterating_extend(PyObject *list, PyObject *source) {
    if (!PyAnySet_CheckExact(source)) return plain_extend(list, source);
    PyObject *members = PyObject_GetIter(source);
    PyObject *result = members ? plain_extend(list, members) : NULL;
    Py_XDECREF(members);
    return result;
}

static void install_iterating_copies(PyMethodDef *sorted, PyMethodDef *extend) {
    if (plain_list || !PyList_Type.tp_vectorcall || !sorted || !extend) return;
    if (sorted->ml_flags != (METH_FASTCALL | METH_KEYWORDS) || extend->ml_flags != METH_O) return;
    plain_list = PyList_Type.tp_vectorcall;
    plain_sorted = (PyCFunctionFastWithKeywords)(void (*)(void))sorted->ml_meth;
    plain_extend = extend->ml_meth;
    PyList_Type.tp_vectorcall = iterating_list;
    sorted->ml_meth = (PyCFunction)(void (*)(void))iterating_sorted;
    extend->ml_meth = iterating_extend;
}
