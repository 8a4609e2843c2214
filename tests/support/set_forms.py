"""Ways to read a set, and an oracle that tells which of them depend on its order.

A *form* is the body of `compute(s)`. The oracle runs each form in real processes with many hash
seeds, and imports nothing of roamcheck.
"""

import json
import os
import subprocess
import sys
from functools import cache
from textwrap import indent

PRELUDE = """\
import ast, copy, functools, graphlib, heapq, json, logging, operator, pickle, re
from itertools import chain, combinations, cycle
from collections import Counter, defaultdict, deque
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, NamedTuple
LOG = logging.getLogger(__name__)
KINDS = frozenset("xyz")
TABLE = {"x": 1, "y": 2, "z": 3}
WEIGHTS = {"x": 1e308, "y": 1e308, "z": -1e308}
ONES = {"x": 1, "y": True, "z": 0}
PAIRS = {"x": (0, 0), "y": (1, None), "z": (1, 2)}
PARTIAL = {"x": True}
@dataclass(order=True, frozen=True)
class Offer:
    ballot: int
    value: str = field(compare=False)
OFFERS = {"x": Offer(1, "commit"), "y": Offer(1, "abort"), "z": Offer(0, "none")}
class Box(NamedTuple):
    items: Any
    other: Any = ()
CONFIG = Box({"x", "y"})
PICKLED = pickle.dumps({"x", "y"})
class Members(set): pass
class Names(frozenset): pass
class Row(list): pass
@functools.cache
def cached_first(names): return next(iter(set(names)))
@functools.cache
def cached_size(names): return len([*set(names)])
def pair(): return {"x", "y"}
def size(items): return len(items)
"""
DIRECT_FORMS = [  # these read `s` itself
    "return next(iter(s))",
    "return next(iter(s - {'x'}))",
    "return list(s)",
    "return max(s, key=len)",
    "return max(OFFERS[p] for p in s).value",
    "return sorted([OFFERS[p] for p in s])[-1].value",
    "return max(ONES[p] for p in s)",
    "return max({ONES[p] for p in s})",
    "return sum(1e308 if p != 'z' else -1e308 for p in s)",
    "try: return any(PARTIAL[p] for p in s)\nexcept KeyError: return 'error'",
    "try: return min(PAIRS[p] for p in s)\nexcept TypeError: return 'error'",
    "seen = defaultdict(int)\nsum(seen[p] for p in s)\nreturn next(iter(seen))",
    "seen = []\nany(seen.append(p) for p in s)\nreturn seen",
    "for p in s:\n    if p != 'x': return f'{p}'",
    "for p in s:\n    if p != 'x': continue\nreturn p",
    "pairs = type(s)((0, p) for p in sorted(s))\nreturn dict(pairs)[0]",
    "pairs = type(s)((p, 0) for p in sorted(s))\nx = dict(pairs)\nx['w'] = 1\nreturn [*x]",
    "pairs = type(s)((p, 0) for p in sorted(s))\nx = dict(pairs)\nx = [*x]\nreturn x",
    "return str(s)",
    "return f'{s}'",
    "return repr([s])",
]
FORMS = [
    *DIRECT_FORMS,
    "return next(iter({'x', 'y'}))",
    "return list({p for p in s})",
    "return set(s).pop()",
    "return tuple(frozenset(s))",
    "return [*({'w'} | KINDS)]",
    "return [*(KINDS - {'x'})]",
    "return [p for p in TABLE.keys() - {'x'}]",
    "keys = TABLE.keys()\nreturn list(keys & KINDS)",
    "return tuple(KINDS)",
    "return tuple(CONFIG.items)",
    "return [*pair()]",
    "p, q = frozenset('ab'); return p",
    "x = set()\nx.update('ab')\nreturn ''.join(x)",
    "x = frozenset()\nfor p in 'ab': x |= {p}\nreturn list(x)",
    "x = []\nif s: x = {1, 2}\nreturn list(x)",
    "x = {1, 2}\ntry: x = TABLE['w']\nexcept KeyError: return list(x)",
    "x = defaultdict(set)\nx[0].update('ab')\nreturn list(x[0])",
    "x = defaultdict(lambda: set())\nx[0].update('ab')\nreturn list(x[0])",
    "for k, v in {0: {1, 2}}.items(): return list(v)",
    "for i, v in enumerate([{1, 2}]): return list(v)",
    "return [list(v) for v in map(set, ['ab'])]",
    "return list(Box({1, 2}).items)",
    "return list(Box(0)._replace(other=set(s)).other)",
    "match Box({1, 2}):\n    case Box(x): return list(x)",
    "return list(functools.reduce(lambda a, b: a | b, [set('a'), set('b')]))",
    "x = {}\nx.setdefault(0, set()).update('ab')\nreturn list(x[0])",
    "return sorted([KINDS], key=list) == []",
    "return any(map(lambda t: [*t][0] == 'x', [KINDS]))",
    "x = []\ny = x\ny.append(set(s))\nreturn list(x[0])",
    "def put(x): x.append(set(s))\nx = []\nput(x)\nreturn list(x[0])",
    "n = 0\nfor p in KINDS: n += 1 if n else TABLE[p]\nreturn n",
    "make = set\nreturn list(make('ab'))",
    "def inner(): return set(s)\nreturn list(inner())",
    "return [(p, 0) for p in KINDS][0]",
    "return dict([(p, 0) for p in KINDS])",
    "x = Counter()\nx.update(KINDS)\nreturn x",
    "x = []\nx.extend(KINDS)\nreturn x",
    "seen = []\nany(seen.append(p) for p in KINDS); return seen",
    "return max(set('ab'), key=len)",
    "return max(OFFERS[p] for p in set('xy'))",
    "return sum(WEIGHTS[p] for p in KINDS)",
    "return f'{set(s)}'",
    "return str([set('ab')])",
    "return json.dumps({0: KINDS}, default=list)",
    "return list(graphlib.TopologicalSorter({0: set(s)}).static_order())",
    "return list(chain.from_iterable([set(s)]))",
    "return copy.deepcopy(list(KINDS))",
    "return [('x', 'y', 'z')].count(tuple(KINDS))",
    "return min(list(KINDS), ['y'])",
    "return set(map(max, KINDS, 'azb'))",
    "x = {}\nx[tuple(KINDS)] = 0; return x",
    "for k in {frozenset(s): 0}: return list(k)",
    "return list({0: set(s)}.popitem()[1])",
    "x = dict.fromkeys('w')\nx.update((p, 0) for p in KINDS)\nreturn x",
    "x = {}\nfor p in KINDS: x |= {0: p}\nreturn x",
    "return list(TABLE.get(0, frozenset()) | {1, 2})",
    "x = TABLE.get(0, set())\nx.add('a')\nx.add('b')\nreturn list(x)",
    "return {q[0] for q in combinations(KINDS, 2)}",
    "return sorted(q for q in combinations(KINDS, 2))",
    "return all(p < q for p, q in combinations(KINDS, 2))",
    "return set.pop(set(s))",
    "return list(set(s).__iter__())",
    "return list(set[str](s))",
    "def inner(t=set(s)): return list(t)\nreturn inner()",
    "return list(Box(**{'items': set(s)}).items)",
    "x = {}\nx.update(a=set(s))\nreturn list(x['a'])",
    "return sorted({frozenset('x'), frozenset('y')})[0] == {'x'}",
    "x = {p: 0 for p in KINDS}; return list(x)",
    "x = list(KINDS); x.sort(key=len); return x",
    "x = [p for p in KINDS]; return len(x), x[0]",
    "x = [1, 2, 3, 4]\nfor i in {0, 1}: del x[i]\nreturn x",
    "x = {frozenset(s)}\nif len(x) == 1: return list(x.pop())",
    # Reads that go straight to the set's table
    "take = set(s).pop\nreturn take()",
    "return next(frozenset.__iter__(frozenset(s)))",
    "return set.pop(set(s))",
    "return (0, *set(s))",
    "return max('', *set(s), key=len)",
    "first, *rest = set(s)\nreturn first",
    "x = []\nx += set(s)\nreturn x",
    "return operator.iadd([], set(s))",
    "return [].__iadd__(set(s))",
    "x = []\nx[:] = set(s)\nreturn x",
    "return [*dict.fromkeys(set(s))]",
    "return [*frozendict.fromkeys(set(s))]",
    "return [*defaultdict.fromkeys(set(s), 0)]",
    "return '%s' % set(s)",
    "return set.__repr__(set(s))",
    "return Row(set(s))",
    "x = Row()\nx += set(s)\nreturn x",
    "x = []\nx.__init__(set(s))\nreturn x",
    "return deque(set(s))[0]",
    "return pickle.dumps({0: set(s)})",
    "return pickle.dumps(frozenset([*s]), protocol=2)",
    "return heapq.nsmallest(1, set(s), key=len)",
    # Sets that the source does not show
    "return [*ast.literal_eval(repr(TABLE.keys() - set()))][0]",
    "return pickle.loads(PICKLED).pop()",
    "return getattr(Box, 'missing', set)(s).pop()",
    "return [*Members(s)]",
    "return Members(s).pop()",
    "return repr(Names(s))",
    "return list(Names(s))",
    "return cached_first(tuple(sorted(s)))",
    # Correct idioms
    "todo, seen = set(s), []\nwhile todo: seen.append(todo.pop())\nreturn sorted(seen)",
    "todo, seen = {'x'}, set()\nwhile todo: seen.add(todo.pop()); todo |= KINDS - seen\n"
    "return len(seen)",
    "x = {p: TABLE[p] for p in set(s)}\nreturn x['x'], sorted(x)",
    "x = dict.fromkeys(set(s), 0)\nreturn sum(x.values())",
    "x = [*set(s)]\nx.sort()\nreturn x",
    "x = []\nx += set(s)\nreturn len(x)",
    "return len(repr(set(s)))",
    "return pickle.loads(pickle.dumps(set(s))) == s",
    "(p,) = set(s) - {'x', 'y'}\nreturn p",
    "return (set(s) & {'x'}).pop()",
    "return max(set(s), key=TABLE.get)",
    "return [*{3, 1, 2}], next(iter({20, 10}))",
    "x = set(s)\nreturn list(x) == list(x)",
    "return cached_size(tuple(sorted(s)))",
    "return isinstance({}, Mapping), re.sub('[a-c]+', '', 'abx'), copy.deepcopy(set(s)) == s",
]
LARGE_FORMS = [  # correct, and within the bounds of a handler and a property
    "todo, n = set('uvwxyz'), 0\nwhile todo: n += len(todo.pop())\nreturn n",
    "return len([p for p in set('vwxyz') if p in s])",
]
HASH_SEEDS = 24
RUN_FORMS = """
import json, sys
prelude, functions = json.load(sys.stdin)
exec(prelude)
print(json.dumps([exec(each, globals()) or repr(compute(frozenset("xyz"))) for each in functions]))
"""


def function(body):
    return f"def compute(s):\n{indent(body, '    ')}\n"


@cache
def real_results():
    """Return, by form, the sorted texts of the results that real processes get."""
    runs = [
        subprocess.run(
            [sys.executable, "-S", "-c", RUN_FORMS],
            input=json.dumps([PRELUDE, [*map(function, FORMS + LARGE_FORMS)]]),
            env=os.environ | {"PYTHONHASHSEED": str(seed)},
            stdout=subprocess.PIPE,
            text=True,
            check=True,
        ).stdout
        for seed in range(HASH_SEEDS)
    ]
    columns = zip(*map(json.loads, runs), strict=True)
    return {
        form: sorted({*column}) for form, column in zip(FORMS + LARGE_FORMS, columns, strict=True)
    }
