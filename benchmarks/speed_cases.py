"""The cases that speed.py measures, with their expected state counts."""

from dataclasses import dataclass


@dataclass(frozen=True)
class Twin:
    """The Promela version of a case."""

    file: str  # in benchmarks/spin/
    defines: str = ""
    gcc_flags: str = "-DSAFETY"
    pan_flags: str = ""
    states: int | None = None  # if it differs from the case's count

    @property
    def checks_liveness(self) -> bool:
        return "-a" in self.pan_flags.split()


@dataclass(frozen=True)
class Case:
    """One `roamcheck check` command, and the other tools that can do the same job."""

    model: str  # a path in the repository, or a bundled scenario
    settings: str  # NAME=VALUE ...
    states: int  # without reduction
    twin: Twin | None = None
    options: str = ""
    exit_code: int = 0
    max_reduced_states: int | None = None
    symmetric: bool = False  # adds the setting symmetric=1, except for the baseline
    empty_cache: bool = False
    naive: bool = False
    baseline: bool = True  # False if release 0.1.0 cannot load the model

    @property
    def is_scenario(self) -> bool:
        return not self.model.endswith(".py")


RAFT = "benchmarks/models/raft.py"
WINDOW = "benchmarks/models/window.py"


def raft_liveness(check: str) -> Case:
    """Return the case for one of Raft's liveness properties, which need weak fairness."""
    twin = Twin("raft.pml", f"-DTERMS=3 -DENTRIES=1 -D{check.upper()}", "-DNFAIR=3", "-a -f")
    return Case(RAFT, f"terms=3 check={check}", 628_095, twin)


CASES = {
    "first-run": Case("examples/paxos.py", "", 16_668, empty_cache=True, naive=True),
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
    "timed": Case("benchmarks/models/fischer.py", "", 1_280_646, baseline=False),
    "raft-at-last": raft_liveness("eventually_always"),
    "raft-leads-to": raft_liveness("leads_to"),
    "routing-at-last": Case(
        "benchmarks/models/routing.py",
        "far=5 check=eventually_always",
        2_325_143,
        Twin("routing.pml", "-DFAR=5 -DAT_LAST", "", "-a"),
    ),
    "raft-symmetric": Case(
        RAFT,
        "terms=3 entries=2",
        3_497_880,
        Twin("raft.pml", "-DTERMS=3 -DENTRIES=2"),
        symmetric=True,
        max_reduced_states=600_000,  # three servers leave just over a sixth
    ),
    "ring": Case(
        "benchmarks/models/ring.py",
        "check=single",
        742_900,
        Twin("ring.pml", states=238),
        max_reduced_states=238,
    ),
    "scenario-small": Case("child-above-parent", "", 167, options="--world real", exit_code=1),
    "scenario": Case("peers-e", "", 2_723_367, exit_code=1, max_reduced_states=151_353),
    "scenario-unreduced": Case(
        "peers-e",
        "",
        2_723_367,
        Twin("mft.pml", gcc_flags="-DSAFETY -DNOREDUCE"),
        options="--no-reduction",
        exit_code=1,
    ),
}
