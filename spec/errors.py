"""Re-exports `roamcheck.nodes.errors`, so that imports written for older releases still work."""

from roamcheck.nodes.errors import *  # noqa: F403
