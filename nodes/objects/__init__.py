"""Convert mutable Python objects to immutable values and back, so that states can be compared.

*Freezing* an object gives its *form*, a nested tuple without memory addresses. The form describes
the object and all that it refers to: their classes, attributes and contents, such as a list's
items. *Thawing* rebuilds the objects. `forms.py` defines the format.

A form is `(root, record 0, record 1, ...)`. A *record* describes one object. A *term* is any value
in a form, and a *link* is a term that refers to a record by number.
"""
