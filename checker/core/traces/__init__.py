"""Holds an old import path. The traces are in `roamcheck.checker.counterexamples`."""
