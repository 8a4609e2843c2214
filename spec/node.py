"""Re-exports `roamcheck.nodes.interface`, so that imports for older releases still work."""

from roamcheck.nodes.interface import *  # noqa: F403
