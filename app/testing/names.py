"""Define the keys under which a test passes results to the summary at the end of a pytest run.

They are keys of pytest's `user_properties`. They have their own module to avoid an import cycle:
the plugin imports the modules that use them.
"""

TRACE = "roamcheck-trace"  # the path of a saved trace
BY_DEVIATIONS = "roamcheck-deviations"  # a property that held in a limited search, and that limit
SAMPLED = "roamcheck-sampled"  # a property that sampling neither refuted nor proved
OMITTED = "roamcheck-omitted"  # what a passing check left untested, or which sizes it ran
ACCEPTED = "roamcheck-accepted"  # the label of a warning that was accepted
ACCEPT_ENTRY = "roamcheck-accept"  # a warning listed in `accept`, whether or not it occurred


def suite_flag(option: str) -> str:
    return f"--roamcheck-{option.replace('_', '-')}"
