"""Measure which lines and branches of the papers' pseudocode a check executes.

This is code coverage by source instrumentation, but of a search instead of a test suite.

The modules in `spec.protocols.ALGORITHMS` implement that pseudocode, and comments such as `# l.16`
(*tags*) give its line numbers. `instrumentation.py` compiles modified copies of the modules.
These serve to measure branch coverage (`conditions.py`) and line coverage, and to plant deliberate
bugs. `line_tags.py` traces a single step to cite the lines that it executes.
"""
