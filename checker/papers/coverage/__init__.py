"""Coverage of the algorithms in `spec.protocols.ALGORITHMS`.

Tags in their source map Python lines to line numbers in the papers. `instrumentation.py` compiles
modified copies of the modules, on which branch coverage (`guards.py`), line coverage and mutants
are built. `line_tags.py` traces a single step to cite the lines that it executes.
"""
