"""Keys of the `user_properties` that carry results from a test to pytest's summary.

They are apart from the plugin, which imports the modules that use them.
"""

TRACE = "roamcheck-trace"  # the path of a saved trace
DOUBTFUL = "roamcheck-doubtful"  # a property that holds, but not in strict mode
BY_DEVIATIONS = "roamcheck-deviations"  # a property, and the executions in which it holds
SAMPLED = "roamcheck-sampled"  # a property that sampling neither refuted nor proved
OMITTED = "roamcheck-omitted"  # a line on what a pass left untested, or the sizes that ran
ACCEPTED = "roamcheck-accepted"  # the label of a warning that was accepted
ACCEPT_ENTRY = "roamcheck-accept"  # an entry of `accept`, whether or not it has matched


def suite_flag(option: str) -> str:
    return f"--roamcheck-{option.replace('_', '-')}"
