"""Convert mutable Python objects to immutable values and back, so that states can be compared.

*Freezing* an object gives its *form*, a nested tuple without addresses: (root, record 0, record 1,
...). A *record* describes one object: (style, class name, content, attribute names, attribute
values). The content is the state of the built-in base class, such as a list's items.

Each part of a record is a *term*: a plain value, an inline record, or a tagged tuple. The term
(LINK, record number) points to another object, and (REFERENCE, name) to code or a constant.
"""
