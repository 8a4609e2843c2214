"""Unmodified asyncio programs as nodes. Imported only when `roamcheck.Program` is first used.

`runtime/` runs a program on virtual sockets and a virtual clock. `live/` runs several forward, as
the `searches/` propose. `model/`, `audit/`, `diagnosis/` and `wording/` supply what the checker's
core needs for a search of states. The core reaches them only through `plugin.py`.

These terms are used throughout. The glossary, `nodes/` and each folder here define the others.

* A *step* gives a program one input, and iterates its loop until that is idle. `effects` is the
  record of the running step, also found as `CURRENT.value` or `RUNNING.effects`; those are None
  between steps. Its `pick` has the search try each answer, its `refuse` ends the check with an
  error, and its `unguarded` calls the checker's own code.
* The *kernel* holds a program's sockets, and exchanges *segments* with those of other nodes. A
  *dial* is an attempt to connect.
* A *request* is a `Close`, or a `Post` of a segment without a connection, such as a dial or a
  datagram. It waits in the slot "links of NODE" until a "relink" step *serves* it.
* A *job* is a call that went to an executor. It gets no thread, but runs as a step of its own.
* A coroutine cannot be copied, so a *copy* of a program is made by repeating its inputs, its
  *history*. `COPIES` keeps each alive until it can be freed unnoticed.
* A *local state* is one exact state of a program. Its *derivation* is the state before it, the call
  that led on from there, and that call's *script*: the options that it chose.
* A *build* is one compilation of the model. Its steps share a `precision`, in which they note what
  they need of the next build, and what the verdict must say that they `assume`.
* A *durable* attribute survives a crash.
"""

from roamcheck.nodes.runtime import RUNTIME_PACKAGES, STEP_MODULES

# The I/O barrier, the watchdog and the hiding of output recognize the code under test by these.
RUNTIME_PACKAGES.add(f"{__name__}.")
STEP_MODULES.add(f"{__name__}.program")
