"""Define and validate the settings of a hunt of a publish/subscribe protocol.

A `Hunt` holds the protocol and the bounds on each run, such as its numbers of brokers and moves.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Literal, NamedTuple

from roamcheck.checker.families import bursts, long_bursts
from roamcheck.checker.families.sizes import counted, ends, require_sizes
from roamcheck.checker.papers.config import ScenarioConfig
from roamcheck.checker.papers.enumeration.space import KINDS, protocol_move
from roamcheck.checker.papers.loading import configure_scenario
from roamcheck.checker.papers.system import ScenarioSystem
from roamcheck.checker.papers.variants.limits import limits_of_variant
from roamcheck.checker.support.facts import Coverage, coverage_line
from roamcheck.checker.support.options import STRATEGIES, require_choice, require_integer
from roamcheck.checker.support.text import plural
from roamcheck.nodes.errors import UsageError
from roamcheck.nodes.limits.reading import Limit
from roamcheck.spec.properties import is_required
from roamcheck.spec.protocols import KNOWN_PROTOCOLS, OVERLAY
from roamcheck.spec.readings import AMENDED, REPAIRED

from .universe import NARROW_NAMES, PLACEHOLDER, WIDE_NAMES

# Upper bounds on the sizes that a user may request. The state has a channel for each pair of nodes,
# so a larger network takes seconds to set up.
MAX_BROKERS = 128
MAX_SUBSCRIBERS = 256
MAX_MOVES = 1_000
DEFAULT_MOVES = range(10, 31)
LONG_MOVES = 400  # a long run's moves; enough to take a queue or a version number past 256
# One seed in LONG_PERIOD makes a long run, and one in WIDE_PERIOD a wide run. Both are primes, so
# that these runs do not always get the same swarm configuration; seeds take those in turn.
LONG_PERIOD = 83
WIDE_PERIOD = 17
SPLIT_PERIOD = 7  # likewise for split runs, if `--kinds` allows their moves
SPLIT_KINDS = frozenset({"client-move", "subscribe", "unsubscribe", "link-down", "merge"})
# A run ends with a test of delivery. To fit it into a stated `--moves`, the run saves up to one
# move in this many.
MOVES_PER_SAVED_MOVE = 5
# One seed in this many saves none, so that every execution within `--moves` stays possible.
UNSAVED_PERIOD = 19
NO_LONG_RUN = f"no run of {LONG_MOVES} moves was judged, so an overflow can hide"
DEFAULT_LOSSES = 3  # for each run, if the radio is unreliable
# The kinds of move that are left out by default. No protocol promises to survive the loss of a
# broker's state, and link-up needs heartbeats, which a hunt lacks.
UNPROMISED_KINDS = ("crash-volatile", "link-up")
NO_HEARTBEATS = "a hunt has no heartbeat overlay; search a scenario that has one"
# What makes a backlog grow during a burst: subscribers are away, a link is cut, or a busy broker or
# a slow subscriber reads no messages.
Obstacle = Literal["away", "cut", "busy", "slow"]


class LongPattern(NamedTuple):
    kind: str  # of the repeated move
    obstacle: Obstacle | None = None
    needs: tuple[str, ...] = ()  # the other kinds of move that `--kinds` must allow
    # After the burst, the absent subscriber returns at another broker, or the full link fails.
    ending: Literal["hand-over", "link-down"] | None = None


# Maps a seed, modulo `long_bursts.period`, to the pattern of its long burst. The keys are below 20,
# so even a short hunt tries every pattern. They avoid the seeds of usual bursts and wide runs. (The
# generic `long_bursts.SEEDS` has too few seeds.)
LONG_PATTERNS = {
    1: LongPattern("subscribe", "away", ("unsubscribe", "client-move")),
    3: LongPattern("publish", "away", ("client-move",)),
    4: LongPattern("publish"),
    5: LongPattern("publish", "away", ("client-move",), "hand-over"),
    6: LongPattern("subscribe", needs=("unsubscribe",)),
    8: LongPattern("client-move"),
    9: LongPattern("publish", "busy"),
    10: LongPattern("publish", "busy", ("link-down", "merge"), "link-down"),
    11: LongPattern("publish", "cut", ("link-down", "merge")),
    13: LongPattern("migrate"),
    14: LongPattern("link-down", needs=("merge",)),
    15: LongPattern("publish", "slow"),
    18: LongPattern("publisher-move"),
    19: LongPattern("crash-durable", needs=("merge",)),
}


@dataclass(frozen=True, slots=True, kw_only=True)
class Hunt:
    """Everything that a run depends on, except its seed."""

    # Each run draws its own network, so the scenario in `config` supplies only settings, such as
    # the budgets of losses and retransmissions.
    config: ScenarioConfig
    selected: tuple[str, ...]  # the properties that were requested by name
    mutant: str | None
    brokers: range
    subscribers: range | None  # None: up to as many as the run has brokers
    moves: range  # a publication counts as one, as does a client's leaving and returning
    kinds: tuple[str, ...]  # as in `--kinds`
    strategy: str
    max_steps: int | None
    # Whether the user has limited the number of moves, or of losses. The exhaustive search of small
    # networks that accompanies a hunt would ignore that limit.
    limits_moves: bool = False
    limits_losses: bool = False
    # If true, failures that the unchanged protocol also has are only counted, not reported.
    regressions: bool = False
    limits: tuple[Limit, ...] = ()  # the size limits found in the user's code
    # The size limits that bursts try to exceed; `with_same_runs` adds those of other hunts. None
    # means no bursts, since nothing in the user's code could fill up.
    burst_limits: tuple[Limit, ...] | None = None

    @property
    def has_base(self) -> bool:
        """Whether a variant or a mutant has changed the bundled protocol."""
        return self.config.variant is not None or self.mutant is not None

    def is_long(self, seed: int) -> bool:
        return not self.limits_moves and (seed + 1) % LONG_PERIOD == 0

    def is_wide(self, seed: int) -> bool:
        return not self.limits_moves and (seed + 1) % WIDE_PERIOD == 0

    def is_split(self, seed: int) -> bool:
        return (seed + 1) % SPLIT_PERIOD == 0 and SPLIT_KINDS.issubset(self.kinds)

    def most_saved_moves(self, seed: int) -> int:
        """Return how many moves of a stated `--moves` the run may save for its test of delivery."""
        return self.moves[-1] // MOVES_PER_SAVED_MOVE if (seed + 1) % UNSAVED_PERIOD else 0

    @property
    def has_bursts(self) -> bool:
        return self.burst_limits is not None and not self.limits_moves

    @property
    def burst_values(self) -> list[int]:
        return bursts.tried_values(self.burst_limits or ())

    @property
    def burst_period(self) -> int:
        return bursts.PERIOD if self.burst_values else bursts.PERIOD_WITHOUT_LIMITS

    @property
    def longest_burst(self) -> int:
        return bursts.longest_burst(bursts.largest_limit(self.burst_limits or ()))

    @property
    def burst_width(self) -> int:
        """The most filters or subscribers that a burst adds. A larger number slows every run."""
        widths = [value + 2 for value in (bursts.USUAL_LIMITS[0], *self.burst_values)]
        return max(n for n in widths if n <= len(NARROW_NAMES)) if self.has_bursts else 0

    @property
    def most_subscribers(self) -> int:
        return self.subscribers[-1] if self.subscribers else max(self.brokers[-1], self.burst_width)

    def is_bursty(self, seed: int) -> bool:
        is_taken = self.is_long(seed) or self.is_wide(seed)
        return self.has_bursts and not is_taken and bursts.is_bursty(seed, self.burst_period)

    @property
    def long_patterns(self) -> dict[int, LongPattern]:
        """The entries of LONG_PATTERNS whose moves `--kinds` allows.

        There are none unless the user's code has a large size limit, or its own class of node.
        """
        has_limit = bool(long_bursts.long_limits(self.burst_limits or ()))
        if not (self.has_bursts and (has_limit or has_own_fields(self.config))):
            return {}
        allowed = {"publish", *self.kinds}
        return {k: each for k, each in LONG_PATTERNS.items() if allowed >= {each.kind, *each.needs}}

    def long_pattern(self, seed: int) -> LongPattern | None:
        return self.long_patterns.get(seed % long_bursts.period(self.burst_limits or ()))

    def long_settings(self) -> dict[str, Any]:
        limits = self.burst_limits or ()
        return {
            "period": long_bursts.period(limits),
            "length": long_bursts.LENGTH,
            "limits": long_bursts.long_limits(limits),
        }

    def settings(self) -> dict[str, Any]:
        """Return the bounds as JSON."""
        return {
            "brokers": ends(self.brokers),
            "subscribers": None if self.subscribers is None else ends(self.subscribers),
            "moves": ends(self.moves),
            **({} if self.limits_moves else {"long_and_wide_runs": True}),
            **({"burst_limits": self.burst_values} if self.has_bursts else {}),
            **({"long_bursts": self.long_settings()} if self.long_patterns else {}),
            "kinds": list(self.kinds),
            "strategy": self.strategy,
            "max_steps": self.max_steps,
            **({"regressions": True} if self.regressions else {}),
        }

    def describe(self) -> list[str]:
        """Return the bounds as lines of text."""
        subscribers = "no more subscribers than brokers"
        if self.subscribers is not None:
            subscribers = counted(self.subscribers, "subscriber")
        sizes = [counted(self.brokers, "broker"), subscribers, counted(self.moves, "move")]
        if self.max_steps is not None:
            sizes.append(f"at most {self.max_steps:,} steps")
        lines = [Coverage("each run", ", ".join(sizes))]
        condition = "" if self.max_steps is None else ", if --steps allows"
        if not self.limits_moves:
            long = f"1 run in {LONG_PERIOD} has {LONG_MOVES} moves"
            wide = f"1 in {WIDE_PERIOD} up to {len(WIDE_NAMES)} filters"
            lines.append(coverage_line("each run", f"but {long}, and {wide}{condition}"))
            merges = "the trees merge, and " if "merge" in self.kinds else ""
            lines.append(coverage_line("each run", f"then {merges}wanted events are published"))
        if self.has_bursts:
            crowd = plural(self.most_subscribers, "subscriber")
            filters = f"{self.burst_width} more filters"
            most = f"up to {self.longest_burst} moves of a kind in a row, {filters} or {crowd}"
            if self.long_patterns:
                times = f"up to {long_bursts.LENGTH:,} times"
                most += f"; a few repeat a move or round trip {times} while a node grows"
            lines.append(bursts.burst_fact(self.burst_period, self.brokers, most + condition))
        return [*lines, Coverage("moves", ", ".join(("publish", *self.kinds)))]


def has_own_fields(config: ScenarioConfig) -> bool:
    """Return whether a variant has its own class of broker or subscriber."""
    variant = config.variant
    return variant is not None and bool(variant.extension.broker or variant.extension.subscriber)


def with_same_runs(hunts: Sequence[Hunt]) -> list[Hunt]:
    """Return the hunts with their size limits pooled, so that all make the same bursts."""
    if not any(hunt.has_bursts for hunt in hunts):
        return [*hunts]
    limits = tuple(sorted({limit for hunt in hunts for limit in hunt.limits}))
    return [replace(hunt, burst_limits=limits) for hunt in hunts]


def misses_long_runs(settings: Mapping[str, Any], most_moves: int) -> bool:
    """Return whether the hunt should have had long runs, but none reached LONG_MOVES moves.

    There may be too few seeds, or `--steps` or a failure of the unchanged protocol may have ended
    each long run. `settings` is the result of `Hunt.settings`, since a report has no `Hunt`.
    """
    return "long_and_wide_runs" in settings and most_moves < LONG_MOVES


def long_run_note(base: str, readings: Mapping[str, str], inherited_runs: int) -> str:
    """Return the note for a hunt that finished no long run.

    `readings` are the chosen interpretations of the papers' ambiguous pseudocode.
    """
    is_amended = base == REPAIRED or AMENDED.with_values(readings) == AMENDED
    if is_amended or not inherited_runs:
        return NO_LONG_RUN
    return f"{NO_LONG_RUN}; try more runs, with our fixes: --readings amended"


def make_hunt(
    *,
    brokers: range,
    subscribers: range | None = None,
    moves: range | None = None,
    kinds: Sequence[str] | None = None,
    strategy: str = STRATEGIES[0],
    max_steps: int | None = None,
    mutant: str | None = None,
    regressions: bool = False,
    properties: Sequence[str] = (),
    **options: Any,
) -> Hunt:
    """Return a valid hunt, or raise UsageError. `options` are the keywords of `make_config`."""
    limits_moves = moves is not None
    moves = DEFAULT_MOVES if moves is None else moves
    require_sizes("brokers", brokers, MAX_BROKERS)
    require_sizes("moves", moves, MAX_MOVES)
    if subscribers is not None:
        require_sizes("subscribers", subscribers, MAX_SUBSCRIBERS)
    require_choice("strategy", strategy, STRATEGIES)
    require_integer("steps", max_steps, 1)
    options = {name: value for name, value in options.items() if value is not None}
    if options.get("protocol") == OVERLAY or "periods" in options:
        raise UsageError(NO_HEARTBEATS)
    system = configure_scenario(PLACEHOLDER, None, None, options)
    assert isinstance(system, ScenarioSystem)
    config = with_losses(system.select(properties).config, options.get("losses"))
    if not properties:
        # Check only the required properties. A violation ends a run, so an optional property would
        # hide violations of required ones.
        promised = tuple(name for name in config.properties if is_required(name))
        config = replace(config, properties=promised)
    variant = config.variant
    limits = () if variant is None else limits_of_variant(variant)
    return Hunt(
        config=config,
        selected=tuple(map(system.declared_name, properties)),
        mutant=mutant,
        brokers=brokers,
        subscribers=subscribers,
        moves=moves,
        kinds=resolve_kinds(config.protocol, kinds),
        strategy=strategy,
        max_steps=max_steps,
        limits_moves=limits_moves,
        limits_losses="losses" in options,
        regressions=bool(regressions),
        limits=limits,
        burst_limits=limits if limits or has_own_fields(config) else None,
    )


def with_losses(config: ScenarioConfig, losses: int | None) -> ScenarioConfig:
    """Return `config` with DEFAULT_LOSSES if the radio is unreliable and `losses` is not given."""
    if config.assume.radio == "reliable" or losses is not None:
        return config
    free = replace(config.scenario.free, losses=DEFAULT_LOSSES)
    return replace(config, scenario=replace(config.scenario, free=free))


def resolve_kinds(protocol: str, kinds: Sequence[str] | None) -> tuple[str, ...]:
    """Return the kinds of move to use, in a fixed order. Raises UsageError for an unsupported one.

    If `kinds` is None, return all kinds that the protocol promises to survive.
    """
    supported = [kind for kind in KINDS if protocol_move(kind) in KNOWN_PROTOCOLS[protocol].moves]
    if kinds is None:
        return tuple(kind for kind in supported if kind not in UNPROMISED_KINDS)
    for kind in kinds:
        require_choice("kinds", kind, KINDS)
        if kind == "link-up":
            raise UsageError("--kinds link-up: a hunt has no heartbeat overlay; use merge")
        if kind not in supported:
            raise UsageError(f"--kinds {kind}: {protocol} does not support this move")
    return tuple(kind for kind in supported if kind in kinds)
