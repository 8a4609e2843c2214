/* Functions that can take the place of a C function of the interpreter; see interception.pxi.

A C function is not told which `PyMethodDef` it was called through, so each needs a trampoline of
its own. No calling convention has more than five parameters, and each is as wide as a pointer. A
trampoline passes on all five, and the callee ignores those that it does not have. */

#define TRAMPOLINE_COUNT 96

typedef PyObject *(*AnyMethod)(PyObject *, void *, void *, void *, void *);
static PyObject *(*on_trampoline)(int, PyObject *, void *, void *, void *, void *);

#define DEFINE(high, low) \
    static PyObject *trampoline##high##low(PyObject *self, void *a, void *b, void *c, void *d) { \
        return on_trampoline(8 * high + low, self, a, b, c, d); \
    }
#define NAME(high, low) trampoline##high##low,
#define EIGHT(X, h) X(h, 0) X(h, 1) X(h, 2) X(h, 3) X(h, 4) X(h, 5) X(h, 6) X(h, 7)
#define EACH(X) \
    EIGHT(X, 0) EIGHT(X, 1) EIGHT(X, 2) EIGHT(X, 3) EIGHT(X, 4) EIGHT(X, 5) \
    EIGHT(X, 6) EIGHT(X, 7) EIGHT(X, 8) EIGHT(X, 9) EIGHT(X, 10) EIGHT(X, 11)

EACH(DEFINE)
static AnyMethod TRAMPOLINES[TRAMPOLINE_COUNT] = {EACH(NAME)};

#undef DEFINE
#undef NAME
#undef EIGHT
#undef EACH

static PyMethodDef *method_definition(PyObject *function) {
    if (PyCFunction_Check(function)) return ((PyCFunctionObject *)function)->m_ml;
    if (Py_IS_TYPE(function, &PyMethodDescr_Type)) return ((PyMethodDescrObject *)function)->d_method;
    return NULL;
}

static objobjargproc *item_setter_slot(PyObject *kind) {
    return &((PyTypeObject *)kind)->tp_as_mapping->mp_ass_subscript;
}
