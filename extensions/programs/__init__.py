"""Run unmodified asyncio programs as the nodes of a checked network.

This is model checking of the implementation itself, as in VeriSoft and MoDist: a state is reached
again by replaying its inputs. Unlike those stateless checkers, ours also reads the programs'
objects, so that it can recognize a state that it has seen.

`runtime/` runs one program on virtual sockets and a virtual clock. `live/` executes one run of
several programs, and `searches/` chooses the runs. `model/`, `audit/`, `diagnosis/` and `wording/`
support the checker's search of all states, which reaches them only through `plugin.py`. The package
is imported when `roamcheck.Program` is first used.

These terms are used throughout:

* A *step* gives a program one input, and runs its event loop until the loop is idle.
* `effects` is the record of the running step. `CURRENT.value` and `RUNNING.effects` hold it, or
  None between steps. `effects.pick` makes the search try each option, `effects.refuse` ends the
  check with an error, and `effects.unguarded` calls the checker's own code.
* The *kernel* holds a program's sockets, and exchanges *segments* with other nodes' kernels. A
  *dial* is an attempt to connect.
* A *request* is a `Close`, or a `Post` of a connectionless segment, such as a dial or a datagram.
  It waits in the slot "links of NODE" until a "relink" step serves it.
* A *job* is a call that went to an executor. It gets no thread, but runs as a step of its own.
* A program's *history* is its inputs so far. Coroutines cannot be copied, so a *copy* of a program
  is made by replaying its history. `COPIES` keeps each copy alive until freeing it can affect no
  step.
* A *local state* is one exact state of a program. Its *derivation* is the previous state, the call
  made there, and that call's *script*: the options that the call chose.
* A *build* is one compilation of the model. In a shared `precision` object, its steps record what
  the next build must add, and which assumptions the verdict must list.
* A *durable* attribute survives a crash.
* An *overlap* is an input that arrives while a program is still busy with another.
* A *reading* is a result of `time.time()` or the like. It is usually a *stand-in*: an object that
  poses as a number, and reports how it is used.
* *Live* objects are real programs that get each input once, with no checks of determinism. The
  *guarded model*, which `check` searches, has those checks.
* In the *natural* run, nothing is late or broken. A *deviation* is one departure from it, such as a
  late message or a crash. A *plan* lists the deviations of one run. Its *level* is their number,
  where an unlikely deviation counts as several.
* A run ends with a phase without faults or delays, so that liveness can be judged.
"""

from roamcheck.nodes.runtime import RUNTIME_PACKAGES, STEP_MODULES

# The I/O barrier, the watchdog and the hiding of output use these module names to recognize the
# code under test.
RUNTIME_PACKAGES.add(f"{__name__}.")
STEP_MODULES.add(f"{__name__}.program")
