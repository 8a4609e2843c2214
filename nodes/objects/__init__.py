"""How a mutable object is frozen into a value, its *form*, and restored from it.

The *freezer* makes a form: (root, record 0, record 1, ...), free of addresses. A *record* is one
object: (style, class name, content, attribute names, attribute values), where the content is that
of its built-in base, such as a list's items. Its parts are *terms*: plain values, inline records,
or tagged tuples such as (LINK, record number) and, for code and constants, (REFERENCE, name).
"""
