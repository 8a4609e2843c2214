"""Keys of the `user_properties` that carry results from a test to pytest's summary."""

TRACE = "roamcheck-trace"  # the path of a saved trace
SAMPLED = "roamcheck-sampled"  # a property that sampling neither refuted nor proved
