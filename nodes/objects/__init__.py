"""Convert mutable Python objects to immutable values and back, so that states can be compared.

*Freezing* an object gives its *form*, a nested tuple without addresses. It has one *record* for the
object and for each object that it refers to, with the class, the attributes and any built-in
content, such as a list's items. Records point to each other by number, and to code and constants by
name. *Thawing* rebuilds the objects. `forms.py` defines the format.
"""
