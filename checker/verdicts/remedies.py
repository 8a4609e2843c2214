"""Say what to do about each kind of warning.

The closing block prints a doubt's remedy as `advice`, and docs/warnings.md lists every remedy. So a
remedy must suit all warnings with its code; a warning's own text may add advice for its case.
"""

from roamcheck.nodes.warning_codes import Code

REMEDIES = {
    Code.UNUSED_HANDLER: "correct the method's name, or add what calls it",
    Code.RESERVED_NAME: "rename the attribute or method",
    Code.DISCARDED_RESULT: "return, iterate or await the result of the call",
    Code.MISPLACED_SETTING: "move or remove the setting",
    Code.HIDDEN_PARAMETER: "give the wrapper that parameter, and pass it on",
    Code.MISTYPED_PARAMETER: "pass a value of the parameter's type, or correct its annotation",
    Code.COPIED_VALUE: "copy the value yourself, or leave it unchanged",
    Code.DICT_ORDER: "use a set, or create the keys in `__init__`",
    Code.REAL_TIME: "take the stamp in a node's own code",
    Code.UNTRIED_TIMES: "let random runs get far enough to judge the property",
    Code.SHARED_STATE: (
        "keep that state in a node, or list it in `harmless` if no result depends on it"
    ),
    Code.IMPORT_TIME_VALUE: "pass each node its own value, or sort the set from which it was made",
    Code.UNEXPLORED_RANDOM: (
        "draw from a small range, in a node's own code, with the module `random`"
    ),
    Code.PARTLY_TRIED: "hunt as well, to sample more of them",
    Code.UNSTABLE_HASH: "use `zlib.crc32` or `hashlib` instead of `hash()`",
    Code.OBJECT_ADDRESS: "use a name or a counter instead of an address",
    Code.PROCESS_STATE: "pass the value to the node, and keep it there",
    Code.NATIVE_CALL: "make that call from Python, or stub it",
    Code.NATIVE_SOCKET: "stub the call that connects",
    Code.MISSING_SOURCE: "put the model into a file",
    Code.FINALIZER: "call the finalizer's callback yourself",
    Code.UNUSED_STUB: "name the function as its caller finds it, or remove the stub",
    Code.SET_ORDER: "iterate over `sorted(...)` or a list",
    Code.LIBRARY_SET_ORDER: "check a model in which the set is smaller",
    Code.SET_TYPE: "test for a set with `isinstance`",
    Code.VACUOUS: "add the move, fault or node that puts the property to the test",
    Code.UNMATCHED_PROPERTY: "correct the annotation, or add such a node",
    Code.BLIND_PROPERTY: "let the property take a node or `net` as a parameter, and read that",
    Code.PROPERTY_STATE: "record that data in a node or a monitor",
    Code.PROPERTY_RESULT: "return True or False on every path",
    Code.PROPERTY_PARAMETER: "correct the property's parameters",
    Code.NO_HOP: "see that routes form, and that the function finds them by a node's name",
    Code.EMPTY_HISTORY: "let the nodes tell the monitor, with `self.note`",
    Code.UNREQUESTED_PROPERTY: "name that property with --property, to get its trace",
    Code.UNSUPPORTED_PROPERTY: "check that property where it applies, or leave it out",
    Code.FALSE_IN_CYCLE: "list the property in eventually_always",
    Code.EXCLUDED_RUN: "fix the exception, or widen the bounds",
    Code.UNUSED_MOVE: "correct the links or the earlier moves, or remove the move",
    Code.UNREACHED_MOVE: "raise `at_most`",
    Code.UNUSED_SETTING: "add what the setting needs, or remove it",
    Code.UNDRAWN_FAULT: "use `check`, which tries every fault",
    Code.TIGHT_BOUND: "raise the capacity, or loosen the constraint",
    Code.UNTRIED_TIMEOUT: (
        "let the protocol survive an early timeout, or rule that out with early_timeouts=0"
    ),
    Code.TRANSPORT: "let the protocol handle that case, or state what you assume of the transport",
    Code.DROPPED_DIAL: (
        "let the protocol handle a second connection, or rule that out with connections=1"
    ),
    Code.START_ORDER: "let fewer nodes send in start()",
    Code.NEVER_RESTS: "stop any endless timer or exchange of messages",
    Code.NO_SYMMETRY: "remove the obstacle that is named, if the check is too slow",
    Code.LOGGED_EXCEPTION: (
        "fix the exception, or list its class in the program's `expected_exceptions`"
    ),
    Code.EARLY_EXIT: "await the work in `main`, or write exits_with_main = False",
    Code.SEND_BEFORE_SAVE: (
        "save before you send, or rule out such a crash with atomic_handlers=True"
    ),
    Code.COARSE_CLOCK: "set the program's `tick` to the coarsest number of seconds that matters",
    Code.CLOCK_HORIZON: "set `clock_limit` instead of `horizon`",
    Code.DISTANT_TIMER: "shorten that timer, or slow down the faster loops",
    Code.SHARED_LISTENER: "add that listener in `main`",
    Code.THREAD_RACE: "hold one lock or transaction from the read to the write, or await the job",
    Code.TLS_UNWRAP: "close the connection instead of calling unwrap()",
    Code.UNUSED_ENTRY: "correct or remove the entry",
    Code.UNMATCHED_EVENT: "correct the event or the filter",
    Code.LARGE_MODEL: "make the model smaller, or hunt instead",
    Code.PATCHED_MODULE: "make that change with `roamcheck.variant`",
    Code.DROPPED_ROUTE: "keep the route, and mark it as stale",
    Code.UNDELIVERABLE_MESSAGE: "send only over a link that is up",
    Code.OTHER_PROTOCOL: "name the scenario's protocol or mutant, or delete its `source`",
    Code.FIXED_GRAPH: "build the network from the parameter `graph`",
    Code.PARTIAL_GRAPH: "build all nodes and links from `graph`",
    Code.FEWER_NODES: "build a node for each node of `graph`",
    Code.SKIPPED_GRAPH: (
        "fix the model's function, or refuse such graphs with your own `raise ValueError`"
    ),
    Code.DIRECTED_GRAPH: "pass an undirected graph",
    Code.AMBIGUOUS_GRAPH: "keep only links that are up together, and remove the times",
    Code.SPANNING_TREE: "pass a tree, or write plain nodes to test cycles",
    Code.UNFINISHED_RUN: "make the protocol stop, or raise the limit that is named",
    Code.NEVER_JUDGED: "let some run do what the property needs",
    Code.ONLY_EXPIRES: "send a queue once its route is back",
    Code.GIVEN_UP: "keep events for longer, if that is too many",
    Code.UNUSED_FUNCTION: "let some run call it, or remove it",
    Code.IDLE_NETWORK: "see that some node sends a message or sets a timer",
    Code.TOO_FEW_STEPS: "shorten the expiry, or give a hunt more --steps or fewer nodes",
    Code.UNSTABLE_PROPERTY: "set a latency, or keep the property true after a timeout",
    Code.BEYOND_BOUND: "fix that failure",
    Code.UNSAFE_REDUCTION: "change that code, or hunt instead",
    Code.RETAINED_EVENT: "release or forget the event, or hunt instead",
    Code.MAY_RAISE: "test for that case in the handler, and return",
    Code.REPEATED_OPTION: "repeat the sweep",
    Code.UNFINISHED_SEARCH: "raise the limit that is named, or make the model smaller",
    Code.FAILED_AUDIT: "look for a wrong entry in `ignore` or `harmless`, or state in a C library",
    Code.OLD_RESULT: "repeat the work with this release",
}
