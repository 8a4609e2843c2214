"""Say which of roamcheck's own modules has which role.

The guards, the observer and the wording tell what a frame or a class is by its module's name. Those
names stand here, where a test can see that each exists. A name that ends in a dot is a prefix for
`str.startswith`, and covers a package or, if the caller appends a dot, a module.
"""

APP = "roamcheck.app."
CHECKER = "roamcheck.checker."
MODEL = "roamcheck.model."
NATIVE = "roamcheck.native."
NODES = "roamcheck.nodes."
PROGRAMS = "roamcheck.programs."
PUBSUB = "roamcheck.pubsub."
SERVER = "roamcheck.server."
SIMULATOR = "roamcheck.simulator."
SPEC = "roamcheck.spec."


def below(package: str, *names: str) -> tuple[str, ...]:
    return tuple(package + name for name in names)


# ---- whose code a package is ---------------------------------------------------------------------

# These never run as a part of the user's code, so no watcher sees them.
MACHINERY = (APP, CHECKER, MODEL, NATIVE, NODES, PROGRAMS)
# The analyses do not read these. They read `pubsub`, whose base classes call the user's hooks.
OWN_PACKAGES = (*MACHINERY, SERVER, SIMULATOR, SPEC)
OWN_PROGRAMS = SERVER  # when run as a `Program`, our broker counts as checked code
# A change to one of these can change a stored result.
VERDICT_PACKAGES = tuple(name[:-1] for name in (*OWN_PACKAGES, PUBSUB) if name not in (APP, SERVER))

# ---- what the barrier allows ---------------------------------------------------------------------

# Code that the checker calls counts as under test, unless these lists say that it works for the
# checker. So an omission from the lists can cause a needless refusal, but never harm.
#
# These are the only parts of the checker that use files, threads or processes themselves.
IO_MODULES = (
    APP[:-1],
    *below(CHECKER, "loader", "recordings", "shipping", "targets", "cluster", "logs", "sweeps"),
    *below(CHECKER, "executions", "hunts.sampling", "distributed_search", "support"),
    *below(CHECKER, "papers.enumeration", "papers.reach"),
    *below(CHECKER, "counterexamples.traces", "stored.old_examples"),
    *below(f"{CHECKER}core.", "check", "dispatch", "loading"),
    *below(f"{CHECKER}engines.", "auto", "handover", "symmetry", "compiled", "memoized"),
)
# These start the checker's threads and processes. A library that they call has wrapped the start,
# as Sentry and debuggers do.
STARTING_MODULES = (
    *below(CHECKER, "support.forks", "cluster.actions", "cluster.gateway", "sweeps.stores.parquet"),
    *below(CHECKER, "engines.compiled.workers", "hunts.sampling.hypothesis_calls"),
    *below(f"{APP}cli.", "terminal.report", "commands.explore"),
)
# These call only the model's code, so whatever they call is under test.
MODEL_PACKAGES = (
    *(NATIVE, NODES, SPEC, MODEL),
    *below(CHECKER, "core.live.", "core.networks.idle_properties", "hunts.networks.sparse."),
    *below(f"{CHECKER}papers.variants.", "linking", "set_orders", "supervision"),
)
INTERCEPTOR = f"{NODES}guards.interception"  # on the stack only if the C extension is not in use
# These modules, and the runtimes, wrap functions that the host's threads call too.
WRAPPING_MODULES = (
    *below(NODES, "clock", "guards.stubs", "support.redirection"),
    INTERCEPTOR,
    f"{CHECKER}support.output",
)

# ---- frames that a walk up the stack skips or stops at -------------------------------------------

DRAW_RELAYS = below(NODES, "entropy.", "support.redirection.", "guards.stubs.")
PROGRAM_TIME = f"{PROGRAMS}runtime.time."
CLOCK_RELAYS = (PROGRAM_TIME, f"{PROGRAMS}entropy.serving.", f"{NODES}guards.stubs.")
HANDLER_CALLER = f"{NODES}class_node"
PROGRAM_STEP = f"{PROGRAMS}program"
PROGRAM_FILES = f"{PROGRAMS}disk.files"
JOB_RUNNERS = below(PROGRAMS, "runtime.jobs", "runtime.loop")
HOST_ALARM = f"{CHECKER}support.host_alarm"  # it calls the host's signal handler
SET_VIEWS = f"{NODES}values.sets"

# ---- modules that are recognized without loading them --------------------------------------------

ACYCLIC = f"{MODEL}acyclic"
HISTORY = f"{MODEL}history"
PAPER_MESSAGES = f"{SPEC}messages"
PAPER_STATE = f"{SPEC}state"
VARIANT_MESSAGES = f"{SPEC}own"

# ---- processes -----------------------------------------------------------------------------------

SPARK_DAEMON = f"{CHECKER}cluster.daemon"
PRELOADED_ON_SPARK = below(
    CHECKER,
    *("shipping", "sweeps.plans.networks", "sweeps.runners.pipeline", "distributed_search.tasks"),
)
