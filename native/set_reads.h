/* Send each read of a set's order to this thread's listener; see nodes/values/set_slots.py.

A loop calls the slot `tp_iter`. The other functions here read a set's table directly, so each is
wrapped too. Most wrappers only pass on the set's iterator in place of the set. Without a listener,
every wrapper just calls the function that it replaces. */

enum { READ_LOOP, READ_POP, READ_TEXT }; /* as `Read` in nodes/analysis/usage.py */

static _Thread_local PyObject *set_listener;
/* How deeply events were suspended when the listener came. Any deeper, a trace function or the
checker is at work, and what it reads is no part of the watched call. */
static _Thread_local int listener_depth;

static getiterfunc plain_iter;
static reprfunc plain_repr;
static PyCFunction plain_pop, plain_extend;
static binaryfunc plain_concat;
static initproc plain_list_init;
static vectorcallfunc plain_list;
static PyCFunctionFast plain_fromkeys;
static PyCFunctionFastWithKeywords plain_sorted, plain_dumps;

/* Install `listener`, which may be None, and return the previous one. */
static PyObject *swap_set_listener(PyObject *listener) {
    PyObject *outer = set_listener ? set_listener : Py_NewRef(Py_None);
    set_listener = listener == Py_None ? NULL : Py_NewRef(listener);
    listener_depth = PyThreadState_Get()->tracing;
    return outer;
}

static PyObject *current_set_listener(void) {
    return Py_NewRef(set_listener ? set_listener : Py_None);
}

static int is_observed(PyObject *value) {
    return set_listener && PyAnySet_Check(value) && PySet_GET_SIZE(value) > 1
        && PyThreadState_Get()->tracing <= listener_depth;
}

/* Return an iterator in the order that the listener chooses, or None for the set's own order. */
static PyObject *chosen_order(PyObject *set, int read) {
    PyObject *frame = is_observed(set) ? (PyObject *)PyEval_GetFrame() : NULL;
    if (!frame) Py_RETURN_NONE;
    PyThreadState *thread = PyThreadState_Get();
    PyObject *listener = set_listener;
    set_listener = NULL; /* the listener may read sets itself */
    PyThreadState_EnterTracing(thread);
    PyObject *members = PyObject_CallFunction(listener, "OOi", set, frame, read);
    PyThreadState_LeaveTracing(thread);
    Py_XSETREF(set_listener, listener);
    return members;
}

static PyObject *wrapped_iter(PyObject *set) {
    PyObject *members = chosen_order(set, READ_LOOP);
    return members == Py_None ? plain_iter(set) : members;
}

static PyObject *wrapped_pop(PyObject *set, PyObject *unused) {
    PyObject *members = chosen_order(set, READ_POP);
    if (!members || members == Py_None) return members ? plain_pop(set, unused) : NULL;
    PyObject *first = PyObject_CallMethod(members, "__next__", NULL);
    Py_DECREF(members);
    if (first && PySet_Discard(set, first) < 0) Py_CLEAR(first);
    return first;
}

static PyObject *wrapped_repr(PyObject *set) {
    if (!is_observed(set)) return plain_repr(set);
    int is_nested = Py_ReprEnter(set); /* a member may show its set */
    if (is_nested) return is_nested < 0 ? NULL : plain_repr(set);
    PyObject *text = chosen_order(set, READ_TEXT);
    if (text && text != Py_None) Py_SETREF(text, PySequence_List(text));
    if (text && text != Py_None) Py_SETREF(text, PyObject_Repr(text));
    Py_ReprLeave(set);
    if (!text || text == Py_None) return text ? plain_repr(set) : NULL;
    Py_SETREF(text, PyUnicode_Substring(text, 1, PyUnicode_GET_LENGTH(text) - 1));
    if (text && PySet_CheckExact(set)) Py_SETREF(text, PyUnicode_FromFormat("{%U}", text));
    else if (text) Py_SETREF(text, PyUnicode_FromFormat("%s({%U})", Py_TYPE(set)->tp_name, text));
    return text;
}

static PyObject *with_iterator(binaryfunc function, PyObject *list, PyObject *source) {
    if (!is_observed(source)) return function(list, source);
    PyObject *members = PyObject_GetIter(source);
    if (members) Py_SETREF(members, function(list, members));
    return members;
}

static PyObject *wrapped_extend(PyObject *list, PyObject *source) {
    return with_iterator(plain_extend, list, source);
}

static PyObject *wrapped_concat(PyObject *list, PyObject *source) {
    return with_iterator(plain_concat, list, source);
}

/* A subclass of `list` is built by this, and `list` itself by `wrapped_list`. */
static int wrapped_list_init(PyObject *list, PyObject *args, PyObject *keywords) {
    if (PyTuple_GET_SIZE(args) != 1 || !is_observed(PyTuple_GET_ITEM(args, 0)))
        return plain_list_init(list, args, keywords);
    PyObject *given = Py_BuildValue("(N)", PyObject_GetIter(PyTuple_GET_ITEM(args, 0)));
    int status = given ? plain_list_init(list, given, keywords) : -1;
    Py_XDECREF(given);
    return status;
}

static PyObject *wrapped_list(PyObject *kind, PyObject *const *args, size_t flags, PyObject *names) {
    if (names || PyVectorcall_NARGS(flags) != 1 || !is_observed(args[0]))
        return plain_list(kind, args, flags, names);
    PyObject *members = PyObject_GetIter(args[0]);
    if (members) Py_SETREF(members, plain_list(kind, &members, 1, NULL));
    return members;
}

static PyObject *wrapped_fromkeys(PyObject *kind, PyObject *const *args, Py_ssize_t count) {
    if (count < 1 || count > 2 || !is_observed(args[0])) return plain_fromkeys(kind, args, count);
    PyObject *given[2] = {PyObject_GetIter(args[0]), args[count - 1]};
    if (given[0]) Py_SETREF(given[0], plain_fromkeys(kind, given, count));
    return given[0];
}

/* Return whether a built-in set has only strings or only ints, which sort without ties. */
static int has_one_sorted_order(PyObject *set) {
    PyObject *members = PyAnySet_CheckExact(set) ? plain_iter(set) : NULL, *member;
    if (!members) return PyErr_Clear(), 0;
    int are_strings = 1, are_ints = 1;
    while ((are_strings || are_ints) && (member = PyIter_Next(members))) {
        are_strings &= PyUnicode_CheckExact(member);
        are_ints &= PyLong_CheckExact(member);
        Py_DECREF(member);
    }
    Py_DECREF(members);
    return are_strings || are_ints;
}

static PyObject *wrapped_sorted(PyObject *module, PyObject *const *args, Py_ssize_t count, PyObject *names) {
    Py_ssize_t keywords = names ? PyTuple_GET_SIZE(names) : 0; /* `key` and `reverse` */
    if (count != 1 || keywords > 2 || !is_observed(args[0]) || (!keywords && has_one_sorted_order(args[0])))
        return plain_sorted(module, args, count, names);
    PyObject *given[3] = {PyObject_GetIter(args[0])};
    memcpy(given + 1, args + 1, keywords * sizeof(PyObject *));
    if (given[0]) Py_SETREF(given[0], plain_sorted(module, given, 1, names));
    return given[0];
}

/* The pickler in C reads the tables of the sets inside a value. The one in Python iterates. */
static PyObject *wrapped_dumps(PyObject *module, PyObject *const *args, Py_ssize_t count, PyObject *names) {
    PyObject *data = plain_dumps(module, args, count, names);
    if (!data || !set_listener || PyThreadState_Get()->tracing > listener_depth) return data;
    const char *bytes = PyBytes_AS_STRING(data);
    size_t size = PyBytes_GET_SIZE(data);
    /* Protocol 4 has the opcodes EMPTY_SET and FROZENSET, and earlier ones name the class. */
    int is_recent = size > 1 && bytes[0] == '\x80' && bytes[1] >= 4;
    if (is_recent && !memchr(bytes, 0x8f, size) && !memchr(bytes, 0x91, size)) return data;
    Py_SETREF(data, PyImport_ImportModuleAttrString("pickle", "_dumps"));
    if (data) Py_SETREF(data, PyObject_Vectorcall(data, args, count, names));
    return data;
}

/* Replace the C function of a method, if it has this calling convention. Return the old one. */
static void *wrap_method(PyMethodDef *each, const char *name, int flags, void *wrapper) {
    while (each->ml_name && strcmp(each->ml_name, name)) each++;
    if (!each->ml_name || (each->ml_flags & ~METH_CLASS) != flags) return NULL;
    void *plain = (void *)each->ml_meth;
    each->ml_meth = (PyCFunction)wrapper;
    return plain;
}

/* `s.__iter__()` calls the function in this descriptor, and a new subclass copies it from there. */
static int wrap_descriptor(PyTypeObject *kind, const char *name, void *wrapper) {
    PyObject *descriptor = PyObject_GetAttrString((PyObject *)kind, name);
    int is_slot = descriptor && Py_IS_TYPE(descriptor, &PyWrapperDescr_Type);
    if (is_slot) ((PyWrapperDescrObject *)descriptor)->d_wrapped = wrapper;
    Py_XDECREF(descriptor);
    PyErr_Clear();
    return is_slot;
}

/* Wrap the slots of an existing class of sets or lists, which has its own copies of them. */
static void wrap_slots(PyObject *class) {
    PyTypeObject *kind = (PyTypeObject *)class;
    if (kind->tp_iter == plain_iter) kind->tp_iter = wrapped_iter;
    if (kind->tp_repr == plain_repr) kind->tp_repr = wrapped_repr;
    if (kind->tp_init == plain_list_init) kind->tp_init = wrapped_list_init;
    if (kind->tp_as_sequence && kind->tp_as_sequence->sq_inplace_concat == plain_concat)
        kind->tp_as_sequence->sq_inplace_concat = wrapped_concat;
    if (kind->tp_as_number && kind->tp_as_number->nb_inplace_add == plain_concat)
        kind->tp_as_number->nb_inplace_add = wrapped_concat;
}

static PyObject *plain_set_iterator(PyObject *set) {
    if (!PyAnySet_Check(set)) return PyErr_Format(PyExc_TypeError, "expected a set, got %T", set);
    return (plain_iter ? plain_iter : PySet_Type.tp_iter)(set);
}

/* Wrap all but the slots, for good. Return whether this Python has every expected function. */
static int wrap_set_reads(PyMethodDef *sorted, PyMethodDef *dumps) {
    static int is_wrapped;
    if (plain_iter || !sorted || !dumps || !PyList_Type.tp_vectorcall) return is_wrapped;
    plain_iter = PySet_Type.tp_iter;
    plain_repr = PySet_Type.tp_repr;
    plain_concat = PyList_Type.tp_as_sequence->sq_inplace_concat;
    plain_list_init = PyList_Type.tp_init;
    plain_list = PyList_Type.tp_vectorcall;
    PyList_Type.tp_vectorcall = wrapped_list;
    return is_wrapped =
        (plain_sorted = wrap_method(sorted, "sorted", METH_FASTCALL | METH_KEYWORDS, wrapped_sorted))
        && (plain_dumps = wrap_method(dumps, "dumps", METH_FASTCALL | METH_KEYWORDS, wrapped_dumps))
        && (plain_pop = wrap_method(PySet_Type.tp_methods, "pop", METH_NOARGS, wrapped_pop))
        && (plain_extend = wrap_method(PyList_Type.tp_methods, "extend", METH_O, wrapped_extend))
        && (plain_fromkeys = wrap_method(PyDict_Type.tp_methods, "fromkeys", METH_FASTCALL, wrapped_fromkeys))
        && plain_fromkeys == wrap_method(PyFrozenDict_Type.tp_methods, "fromkeys", METH_FASTCALL, wrapped_fromkeys)
        && wrap_descriptor(&PySet_Type, "__iter__", wrapped_iter)
        && wrap_descriptor(&PySet_Type, "__repr__", wrapped_repr)
        && wrap_descriptor(&PyFrozenSet_Type, "__iter__", wrapped_iter)
        && wrap_descriptor(&PyFrozenSet_Type, "__repr__", wrapped_repr)
        && wrap_descriptor(&PyList_Type, "__iadd__", wrapped_concat)
        && wrap_descriptor(&PyList_Type, "__init__", wrapped_list_init);
}
