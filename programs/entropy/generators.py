"""The generators of the module `random`, as a program sees them.

A generator that was given a seed is deterministic, and is left alone. Any other stands for all
sequences: its results are the program's draws, and its own state never changes. The module's global
generator is of the second kind until the program seeds it, and then is one of the program's own.

Most methods are built on `random`, `getrandbits` and `_randbelow`. The others here would loop for
ever on extremes, miss values, or show indices in a trace.

`below(n)`, `fraction()` and `extreme(a, b)` are choices. `fresh_number(n)` serves for identifiers,
and where `reason_not_to_choose` objects, as when there are too many combinations. The verdict
states the reason.

Invariant: where `current_draws` returns None, the caller is no program, and gets the real method.
"""

from __future__ import annotations

import _random
import math
from collections.abc import Callable, Iterator, Sequence
from functools import lru_cache, partial
from hashlib import shake_128
from itertools import pairwise
from random import Random, SystemRandom
from typing import Any
from weakref import WeakValueDictionary

from roamcheck.nodes.guards.reachability import GLOBAL_RANDOM
from roamcheck.nodes.guards.seeds import WORDS, has_short_seed
from roamcheck.nodes.support.redirection import Change, class_change, code_change
from roamcheck.programs.runtime.time.readings import ABSOLUTE

from .draws import IDENTIFIERS, MAX_OPTIONS, Draws, current_draws

NATIVE: dict[str, Any] = dict(vars(_random.Random))
# As long as the seed that Python takes from the system.
SYSTEM_SEED = int.from_bytes(shake_128().digest(4 * WORDS))
MIN_ALPHABET = 10  # characters, from which tokens are made
SAMPLES = 1_000  # of a distribution, whose least and greatest stand for its extremes
DISTRIBUTIONS = (
    *("gauss", "normalvariate", "lognormvariate", "expovariate", "vonmisesvariate"),
    *("gammavariate", "betavariate", "paretovariate", "weibullvariate"),
)
# With `latency`, a tick must divide each delay. The other distributions have bounds to keep to.
ROUNDED = ("gauss", "normalvariate", "expovariate")
ONE_SEED = "only one seed of the random numbers {place} is tried in {{}}"
SEEDED: WeakValueDictionary[int, Any] = WeakValueDictionary()  # the generators, by address
UNSEEDED_STATES: set[int] = set()  # as hashes


# ---- Which generators have a seed ----------------------------------------------------------------


def is_seeded(generator: Any) -> bool:
    """Return whether code has given a generator its seed, as in `Random(42)`, and remember that.

    It may date from an import. While it is unused, its state shows whether the seed was shorter
    than the system's. One that was used before any step had seen it counts as unseeded, which
    covers its values.
    """
    state = NATIVE["getstate"](generator)
    is_unused = state[0] == 2**31 and state[-1] == WORDS
    # A global generator has each program's state in turn, so its address alone cannot decide.
    if not (has_short_seed(state) if is_unused else id(generator) in SEEDED):
        UNSEEDED_STATES.add(hash(state))
    if hash(state) in UNSEEDED_STATES:
        return False
    SEEDED[id(generator)] = generator
    return True


def source_of(generator: Any, method: str) -> Any:
    """Return the `Draws` that answer a call of a generator's method, or else a real generator.

    The real one is `generator` itself, or the program's own after `random.seed(1)`. A
    `SystemRandom` is left alone if the user has stubbed its source of bytes.
    """
    name = "random.Random"  # as `harmless` has it
    if generator is GLOBAL_RANDOM:
        name = f"random.{method}"
    elif isinstance(generator, SystemRandom):
        name = "os.urandom"
    if (draws := current_draws(name)) is None:
        return generator
    if generator is GLOBAL_RANDOM:
        return draws.loop.generator or draws
    if isinstance(generator, SystemRandom):
        return generator if "random._urandom" in type(draws.effects.node).stubs else draws
    return generator if is_seeded(generator) else draws


def seeded(seed: object) -> Random:
    """Return a real, deterministic generator. `Random(seed)` would call the replaced methods."""
    generator = Random.__new__(Random)
    generator.gauss_next = None  # type: ignore[attr-defined]
    NATIVE["seed"](generator, seed)
    SEEDED[id(generator)] = generator
    return generator


# ---- The methods that are written in C -----------------------------------------------------------


def seed(generator: Any, value: object = None) -> None:
    """Make a generator deterministic or, with None, let the program's draws answer for it again.

    All programs share the global generator, so seeding it puts a private one on the program's loop.
    Any other gets `SYSTEM_SEED` for None: it counts as no seed, yet is the same in each run.
    """
    is_global = generator is GLOBAL_RANDOM
    draws = current_draws("random.seed" if is_global else "random.Random")
    if draws is not None and value is not None:
        clock = draws.loop.clock
        # The seed may come from the clock, as in `seed(time.time())`, and so vary in real runs.
        if clock.readings.level >= ABSOLUTE and clock.readings.may_be_read():
            draws.assume(ONE_SEED)
    if draws is None:
        NATIVE["seed"](generator, value)
    elif is_global and value is None:
        draws.loop.__dict__.pop("generator", None)
    elif is_global:
        draws.loop.generator = seeded(value)
    elif value is None:
        NATIVE["seed"](generator, SYSTEM_SEED)
    else:
        is_seeded(generator)  # notes the state that other programs still have
        NATIVE["seed"](generator, value)
        SEEDED[id(generator)] = generator


def getstate(generator: Any) -> Any:
    """Give all unseeded generators one fixed state, by which `setstate` recognizes them."""
    source = source_of(generator, "getstate")
    return NATIVE["getstate"](seeded(SYSTEM_SEED) if isinstance(source, Draws) else source)


def setstate(generator: Any, state: Any) -> None:
    """Restore a result of `getstate`, including whether the generator had a seed."""
    if current_draws("random.setstate") is None:
        NATIVE["setstate"](generator, state)
    elif state == NATIVE["getstate"](seeded(SYSTEM_SEED)):
        seed(generator)
    else:
        seed(generator, 0)
        NATIVE["setstate"](source_of(generator, "setstate"), state)


def fraction(generator: Any) -> Any:
    """Answer `Random.random`: with the extremes if unseeded, and else with its real next number."""
    source = source_of(generator, "random")
    return source.fraction() if isinstance(source, Draws) else NATIVE["random"](source)


def getrandbits(generator: Any, count: int) -> Any:
    """Answer with a draw if the generator is unseeded, and else with its real next bits."""
    source = source_of(generator, "getrandbits")
    if isinstance(source, Draws):
        return bits(source, None, None, count)
    return NATIVE["getrandbits"](source, count)


NATIVE_METHODS: dict[str, Callable[..., Any]] = {
    "seed": seed,
    "getstate": getstate,
    "setstate": setstate,
    "random": fraction,
    "getrandbits": getrandbits,
}


# ---- The methods that are written in Python ------------------------------------------------------
# Each gets the draws, the original function, and its arguments.


def bits(draws: Draws, _original: Any, _generator: Any, k: int) -> Any:
    """Draw `k` bits: `getrandbits(2)` tries all four values, and `getrandbits(8)` one fresh one."""
    NATIVE["getrandbits"](seeded(0), k)  # raises for a wrong argument
    # Whole bytes are a part of an identifier, however few they are.
    return draws.below(2**k) if k % 8 or not k else draws.fresh_number(2**k)


def is_alphabet(population: Sequence[Any]) -> bool:
    """Guess whether draws from this spell a token, as with `string.ascii_letters`.

    Tokens must be distinct. The extremes would give "aaaa" again and again.
    """
    if len(population) < MIN_ALPHABET or not isinstance(population, Sequence):
        return False
    first = (population[index] for index in range(MIN_ALPHABET))
    return isinstance(population, bytes) or all(type(c) is str and len(c) == 1 for c in first)


def fresh_generator(draws: Draws, assumption: str) -> Random:
    """Return a generator with a fresh seed, to try one outcome. The verdict states `assumption`."""
    return seeded(draws.fresh_number(2**64, assumption))


def choice(draws: Draws, original: Any, generator: Any, seq: Any) -> Any:
    """Choose among the items, so that a trace shows them. A token's character is fresh instead."""
    if not len(seq):
        return original(generator, seq)  # raises
    if is_alphabet(seq):
        return seq[draws.fresh_number(len(seq))]
    return draws.below(len(seq), lambda index: seq[index])


def randrange(
    draws: Draws, original: Any, _generator: Any, start: Any, stop: Any = None, step: Any = 1
) -> Any:
    """Draw from the range itself, so that a trace of `randrange(5, 8)` shows 5, 6 or 7."""
    original(seeded(0), start, stop, step)  # raises for wrong arguments
    numbers = range(int(start)) if stop is None else range(int(start), int(stop), int(step))
    return draws.below(numbers.index(numbers[-1]) + 1, numbers.__getitem__)  # `len` may overflow


def shuffle(draws: Draws, original: Any, generator: Any, x: Any) -> None:
    """Try every order if there are few, through the original's draws. Otherwise try one."""
    reason = draws.reason_not_to_choose(math.factorial(min(len(x), MAX_OPTIONS)))
    original(fresh_generator(draws, reason) if reason else generator, x)


def sample(
    draws: Draws, original: Any, generator: Any, population: Any, k: int, *, counts: Any = None
) -> Any:
    """Let the original choose each item. For a token, or with too many outcomes, try just one."""
    original(seeded(0), population, k, counts=counts)  # raises for wrong arguments
    if counts is None:  # otherwise the original calls this again, without them
        count = math.perm(len(population), k)
        if reason := IDENTIFIERS if is_alphabet(population) else draws.reason_not_to_choose(count):
            generator = fresh_generator(draws, reason)
    return original(generator, population, k, counts=counts)


def choices(
    draws: Draws,
    original: Any,
    _generator: Any,
    population: Any,
    weights: Any = None,
    *,
    cum_weights: Any = None,
    k: int = 1,
) -> Any:
    """Choose `k` times among the items with a positive weight, however unlikely they are.

    The original scales `random()`, whose extremes would miss the items in the middle. For a token,
    or with too many combinations, one outcome is tried.
    """
    weights = [*weights] if isinstance(weights, Iterator) else weights
    draw = partial(original, population=population, weights=weights, cum_weights=cum_weights, k=k)
    if not draw(seeded(0)):  # raises for wrong arguments
        return []
    if cum_weights is not None:
        weights = [high - low for low, high in pairwise([0, *cum_weights])]
    possible = population
    if weights is not None:
        possible = [population[index] for index, weight in enumerate(weights) if weight > 0]
    count = (len(possible) if len(possible) <= MAX_OPTIONS else 2) ** k
    if reason := IDENTIFIERS if is_alphabet(possible) else draws.reason_not_to_choose(count):
        return draw(fresh_generator(draws, reason))
    return [draws.below(len(possible), possible.__getitem__) for _ in range(k)]


def binomial(draws: Draws, original: Any, _generator: Any, n: int = 1, p: float = 0.5) -> Any:
    """Draw a count from 0 to `n`, unless `p` leaves only one. The original checks the arguments."""
    certain = original(seeded(0), n, p)
    return certain if p in (0, 1) else draws.below(n + 1)


@lru_cache(64)
def extremes_of(distribution: Any, /, *arguments: Any, **options: Any) -> tuple[float, float]:
    """Return the least and greatest of a fixed sample, since a distribution may have no bounds.

    Those in `ROUNDED` keep two digits of their spread: -3.217 and 3.049 become -3.2 and 3.0.
    """
    generator = seeded(0)
    values = [distribution(generator, *arguments, **options) for _ in range(SAMPLES)]
    least, greatest = min(values), max(values)
    if distribution.__name__ in ROUNDED and 0 < greatest - least < math.inf:
        digits = 1 - math.floor(math.log10(greatest - least))
        return round(least, digits), round(greatest, digits)
    return least, greatest


def variate(draws: Draws, original: Any, _generator: Any, *arguments: Any, **options: Any) -> Any:
    """Answer a distribution such as `gauss` with a choice between its sampled extremes.

    The sampling is the checker's work, so the guards do not watch it. If no choice is allowed,
    `one_number` gives its maximum, which stands for the greatest value, or else a fresh seed.
    """
    find = partial(extremes_of, original, *arguments, **options)
    least, greatest = draws.effects.unguarded(find)
    if not (reason := draws.reason_not_to_choose(2)):
        return draws.extreme(least, greatest)
    number = draws.one_number(2**64, reason)
    return greatest if number == 2**64 - 1 else original(seeded(number), *arguments, **options)


PYTHON_METHODS: dict[tuple[type, str], Callable[..., Any]] = {
    (Random, "_randbelow_with_getrandbits"): lambda draws, _, __, n: draws.below(n),
    (Random, "randrange"): randrange,
    (Random, "randint"): lambda draws, _, generator, a, b: generator.randrange(a, b + 1),
    (Random, "choice"): choice,
    (Random, "choices"): choices,
    (Random, "sample"): sample,
    (Random, "shuffle"): shuffle,
    (Random, "binomialvariate"): binomial,
    **{(Random, name): variate for name in DISTRIBUTIONS},
    (SystemRandom, "random"): lambda draws, *_: draws.fraction(),
    (SystemRandom, "getrandbits"): bits,
}
STANDARD_SOURCES = (fraction, getrandbits, SystemRandom.random, SystemRandom.getrandbits)


def call_method(
    method: Callable[..., Any], original: Any, generator: Any, /, *arguments: Any, **options: Any
) -> Any:
    """Send a call on an unseeded generator to our `method`, and any other to the `original`."""
    kind = type(generator)
    # A subclass may have an algorithm of its own.
    if kind.random in STANDARD_SOURCES and kind.getrandbits in STANDARD_SOURCES:
        source = source_of(generator, original.__name__)
        if isinstance(source, Draws):
            return method(source, original, generator, *arguments, **options)
        generator = source
    return original(generator, *arguments, **options)


def generator_changes() -> Iterator[Change]:
    """Yield the patches of `random` that each step makes and undoes, for this Python's methods."""
    yield class_change(_random.Random, NATIVE_METHODS)
    for (kind, name), method in PYTHON_METHODS.items():
        if name in vars(kind):
            yield code_change(vars(kind)[name], partial(call_method, method))
