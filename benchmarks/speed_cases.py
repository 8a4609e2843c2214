"""The cases that speed.py measures, with their expected state counts."""

from dataclasses import dataclass

# spin/mft.pml has this rule for returned events. The other scenarios are measured with it too.
BY_TABLE = "--reading return-to=table"


@dataclass(frozen=True)
class Twin:
    """The Promela version of a case."""

    file: str  # in benchmarks/spin/
    defines: str = ""
    gcc_flags: str = "-DSAFETY"
    pan_flags: str = ""
    states: int | None = None  # if it differs from the case's count
    is_slow: bool = False  # takes over ten seconds, so it runs only in the first round

    @property
    def checks_liveness(self) -> bool:
        return "-a" in self.pan_flags.split()


@dataclass(frozen=True)
class Case:
    """One `roamcheck check` command, and the other tools that can do the same job."""

    model: str  # a path in the repository, a bundled scenario, or `--protocol` for small networks
    settings: str  # NAME=VALUE ...
    states: int  # without reduction; for small networks, in normal form
    twin: Twin | None = None
    options: str = ""
    exit_code: int = 0
    max_reduced_states: int | None = None
    naive: bool = False

    @property
    def is_scenario(self) -> bool:
        return not self.model.endswith(".py")


@dataclass(frozen=True)
class Sampling:
    """One command that runs executions instead of storing states, and finds no violation."""

    model: str  # for a hunt, which has none, its `--protocol` option
    options: str
    command: str = "hunt"


RAFT = "benchmarks/models/raft.py"
CLASS_RAFT = "examples/classes/raft.py"
WINDOW = "benchmarks/models/window.py"


def class_nodes(model: str, states: int, twin: Twin | None = None) -> Case:
    """Return the case for a model with class nodes and its default parameters."""
    return Case(model, "", states, twin, naive=True)


def raft_liveness(check: str, *, is_slow: bool = False) -> Case:
    """Return the case for one of Raft's liveness properties, which need weak fairness."""
    defines = f"-DTERMS=3 -DENTRIES=1 -D{check.upper()}"
    twin = Twin("raft.pml", defines, "-DNFAIR=3", "-a -f", is_slow=is_slow)
    return Case(RAFT, f"terms=3 check={check}", 628_095, twin)


CASES: dict[str, Case | Sampling] = {
    "class-cart": class_nodes("benchmarks/models/shopping_cart.py", 68_898),
    "class-window": class_nodes(
        "benchmarks/models/selective_repeat.py",
        10_976,
        Twin("selective_repeat.pml", "-DSIZE=4 -DITEMS=10", states=10_977),  # and one before start
    ),
    "class-raft": class_nodes(CLASS_RAFT, 42_287),
    "hunt": Sampling(
        "--protocol=mft-pubsub-r", "--brokers 32 --subscribers 32 --moves 30 --seeds 300"
    ),
    "hunt-network": Sampling(
        "examples/classes/routing.py",
        "--nodes 32 --set thrifty=False --set at_most=40 --seeds 5",
    ),
    "program-locks": Case("tests/extensions/programs/models/lock_service.py", "overlaps=1", 2_467),
    "program-upload": Case("benchmarks/models/upload.py", "", 1_265),
    "program-deviations": Sampling(
        "tests/extensions/programs/models/lock_service.py",
        "--set overlaps=1 --deviations 2",
        "check",
    ),
    "paxos-small": Case("examples/paxos.py", "", 16_668, naive=True),
    "history": Case("benchmarks/models/history.py", "", 34_940, naive=True),
    "window-wide": Case(
        WINDOW, "size=5 items=16", 36_198, Twin("window.pml", "-DSIZE=5 -DITEMS=16"), naive=True
    ),
    "window-deep": Case(
        WINDOW,
        "size=1 items=10000",
        60_001,
        Twin("window.pml", "-DSIZE=1 -DITEMS=10000"),
        naive=True,
    ),
    "raft-small": Case(
        RAFT, "terms=2", 27_956, Twin("raft.pml", "-DTERMS=2 -DENTRIES=1"), naive=True
    ),
    "raft": Case(RAFT, "terms=3", 628_095, Twin("raft.pml", "-DTERMS=3 -DENTRIES=1")),
    "mutex": Case(
        "examples/lamport_mutex.py", "latest=6", 724_274, Twin("lamport_mutex.pml", "-DLATEST=6")
    ),
    "paxos": Case("benchmarks/models/paxos_clients.py", "", 1_194_428),
    "commit": Case(
        "examples/two_phase_commit.py", "workers=8", 1_745_408, Twin("two_phase_commit.pml")
    ),
    "timed": Case("benchmarks/models/fischer.py", "", 1_280_646),
    "timed-lease": Case(
        "benchmarks/models/lease.py",
        "",
        691_435,
        Twin("lease.pml", "-DSECOND=20"),
        max_reduced_states=292,
    ),
    "timed-backoff": Case("benchmarks/models/backoff.py", "", 660),  # zones; ticks do not finish
    "raft-at-last": raft_liveness("eventually_always", is_slow=True),
    "raft-leads-to": raft_liveness("leads_to"),
    "routing-at-last": Case(
        "benchmarks/models/routing.py",
        "far=5 check=eventually_always",
        2_325_143,
        Twin("routing.pml", "-DFAR=5 -DEVENTUALLY_ALWAYS", "", "-a", is_slow=True),
    ),
    "raft-symmetric": Case(
        RAFT,
        "terms=3 entries=2 symmetric=1",
        3_497_880,
        Twin("raft.pml", "-DTERMS=3 -DENTRIES=2", is_slow=True),
        max_reduced_states=600_000,  # three servers leave just over a sixth
    ),
    "ring": Case(
        "benchmarks/models/ring.py",
        "check=single",
        742_900,
        Twin("ring.pml", states=238),
        max_reduced_states=238,
    ),
    "scenario-small": Case(
        "child-above-parent", "", 167, options=f"{BY_TABLE} --world real", exit_code=1
    ),
    "scenario": Case(
        "peers-e", "", 2_723_367, options=BY_TABLE, exit_code=1, max_reduced_states=151_353
    ),
    "scenario-unreduced": Case(
        "peers-e",
        "",
        2_723_367,
        Twin("mft.pml", gcc_flags="-DSAFETY -DNOREDUCE", is_slow=True),
        options=f"{BY_TABLE} --no-reduction",
        exit_code=1,
    ),
    "drop-c": Case(  # a filter changes, so each move records whether it ends a rest
        "benchmarks/models/drop-c.toml",
        "",
        9_905_450,
        options=f"{BY_TABLE} --world ideal",
        exit_code=1,
        max_reduced_states=339_458,
    ),
    "radio-loss": Case(
        "benchmarks/models/two-moves.toml",
        "",
        489_544,
        options="--protocol mft-pubsub-r --reading acknowledged-links=on --radio silent:1",
        max_reduced_states=3_513,
    ),
    "counters": Case(
        "benchmarks/models/babel.py", "", 181_363, options="--nodes 3 --concurrent-moves 2"
    ),
    "scopes": Case(
        "--protocol=mft-pubsub-r", "", 4_435_891, options="--brokers 3 --concurrent-moves 2"
    ),
}
