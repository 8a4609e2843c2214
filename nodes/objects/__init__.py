"""Convert mutable Python objects to immutable values and back, so that states can be compared.

This is heap canonicalization, as in model checkers of programs such as Java PathFinder: objects are
numbered in the order of a traversal, so their addresses do not matter. Here it is applied to one
node or message at a time, and not to the whole heap.

*Freezing* an object gives its *form*, a nested tuple without memory addresses. The form describes
the object and all that it refers to: their classes, attributes and contents, such as a list's
items. *Thawing* rebuilds the objects. `forms.py` defines the format.

A form is `(root, record 0, record 1, ...)`. A *record* describes one object. A *term* is any value
in a form, and a *link* is a term that refers to a record by number.
"""
