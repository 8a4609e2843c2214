"""The pytest plugin: the `roamcheck` fixture and marker, and scenario files as tests."""
