"""Unmodified asyncio programs as nodes. Imported only when `roamcheck.Program` is first used.

`runtime/` runs a program on virtual sockets and a virtual clock. `live/` runs several forward, as
the `searches/` propose. `model/`, `audit/`, `diagnosis/` and `wording/` supply what the checker's
core needs for a search of states. The core reaches them only through `plugin.py`.
"""

from roamcheck.nodes.runtime import RUNTIME_PACKAGES, STEP_MODULES

# The I/O barrier, the watchdog and the hiding of output recognize the code under test by these.
RUNTIME_PACKAGES.add(f"{__name__}.")
STEP_MODULES.add(f"{__name__}.program")
