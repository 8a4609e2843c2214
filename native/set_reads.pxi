# The Python side of set_reads.h, for nodes/values/set_slots.py.

cdef extern from "set_reads.h":
    object swap_set_listener(object)
    object current_set_listener()
    object plain_set_iterator(object)
    bint wrap_set_reads(MethodDefinition*, MethodDefinition*)
    void wrap_slots(object)


def listen(listener):
    """Report this thread's reads of sets to `listener`. Return the previous listener."""
    return swap_set_listener(listener)


def listener():
    return current_set_listener()


def plain_iterator(members):
    """Iterate over a set in the interpreter's order, bypassing the listener."""
    return plain_set_iterator(members)


def intercept_set_reads(sort, dumps, list kinds not None):
    """Wrap the functions that read a set's order, for good. Return whether all were found.

    `sort` is `sorted`, and `dumps` is pickle's. `kinds` has every existing class of sets or lists.
    """
    if not wrap_set_reads(method_definition(sort), method_definition(dumps)):
        return False
    for kind in kinds:
        wrap_slots(<type?>kind)
    return True
