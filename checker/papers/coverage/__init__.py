"""Measure which lines and branches of the papers' pseudocode a check executes.

The modules in `spec.protocols.ALGORITHMS` implement that pseudocode, and their comments (tags) give
the papers' line numbers. `instrumentation.py` compiles modified copies of the modules. Branch
coverage (`guards.py`), line coverage and deliberate bugs (mutants) all use such copies.
`line_tags.py` traces a single step to cite the lines that it executes.
"""
