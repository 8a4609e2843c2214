"""Provide `acyclic`, the property that routing has no loops: next hops never form a cycle.

The user supplies `next_hop`, a function that says where a node forwards to. The property is an
ordinary function of the network's state, so search engines need nothing special for it.

A `next_hop` that never returns a hop would pass trivially. So the property calls `on_hop` when it
sees a hop, and the checker warns if that never happens. A separate test for this would double the
calls of `next_hop`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from roamcheck.nodes.errors import ModelError
from roamcheck.nodes.support.inspection import signature_of
from roamcheck.nodes.warning_codes import Code, CodedWarning

# `NextHop` and `Rank` functions take a node, and optionally the name of a destination.
NextHop = Callable[..., str | Iterable[str | None] | None]
Rank = Callable[..., Any]
OnHop = Callable[[], None] | None
DESCRIPTION = "the next hops never form a cycle"


def acyclic(next_hop: NextHop, rank: Rank | None = None) -> Callable[[Any], bool | str]:
    """Return the property, for `always`, that following next hops never leads in a circle.

        @acyclic
        def loop_free(router):
            return router.next_hop

    The property has the name of its function, or "acyclic" for a lambda. `prove` can prove it for
    networks of any size.

    Args:
        next_hop: Gets each node, and returns a node's name, None, or several names. A node that is
            its own next hop is a cycle. A second parameter without a default gets the name of each
            other node, as the destination; `prove` does not cover that.
        rank: Only for `prove`, which otherwise infers it. Gets a node, and returns a tuple that
            never rises, and that is lower at each next hop.
    """
    has_destination = takes_destination(next_hop)
    if not (has_destination or accepts(next_hop, 1)):
        raise ModelError(
            "acyclic: next_hop must be a function of one node, or of a node and a destination"
        )
    if not (rank is None or accepts(rank, 1) or (has_destination and accepts(rank, 2))):
        raise ModelError(
            "acyclic: rank must be a function of one node;"
            " it may also take a destination if next_hop does"
        )

    def has_no_cycle(net: Any, on_hop: OnHop = None) -> bool | str:
        # Pass nodes only to `next_hop`, so that static analysis can tell which fields are read.
        cycle = find_cycle({name: next_hop(node) for name, node in net.nodes.items()}, on_hop)
        return f"the next hops form a loop: {' → '.join(cycle)}" if cycle else True

    def has_no_cycle_to_any(net: Any, on_hop: OnHop = None) -> bool | str:
        for destination in net.nodes:
            # Do not move this into a helper: the static analysis of which node fields the property
            # reads could then not find `next_hop`.
            results = {
                name: None if name == destination else next_hop(node, destination)
                for name, node in net.nodes.items()
            }
            if cycle := find_cycle(results, on_hop):
                return f"the next hops to {destination} form a loop: {' → '.join(cycle)}"
        return True

    prop = has_no_cycle_to_any if has_destination else has_no_cycle
    name = getattr(next_hop, "__name__", "<lambda>")
    is_named = name != "<lambda>"
    prop.__name__ = name if is_named else "acyclic"
    prop.__doc__ = (next_hop.__doc__ if is_named else None) or DESCRIPTION
    vars(prop)["acyclic_parts"] = next_hop, rank  # the purity checks find both functions here
    return prop


def accepts(function: Any, arguments: int) -> bool:
    try:
        signature_of(function).bind(*[None] * arguments)
    except ValueError:  # some built-ins have no signature
        pass
    except TypeError:
        return False
    return True


def takes_destination(next_hop: NextHop) -> bool:
    """Return whether `next_hop` requires a second argument, the destination.

    A parameter with a default, as in `lambda node, root=root: …`, does not count: the user has
    chosen one destination.
    """
    return not accepts(next_hop, 1) and accepts(next_hop, 2)


def acyclic_parts(func: Any) -> tuple[NextHop, Rank | None] | None:
    """Return the (next_hop, rank) from which `acyclic` made `func`, or None for other functions."""
    # `functools.wraps` copies the attribute to a wrapper, which may judge something else.
    return None if hasattr(func, "__wrapped__") else getattr(func, "acyclic_parts", None)


def no_hop_warning(name: str) -> CodedWarning:
    return CodedWarning(
        Code.NO_HOP,
        f"{name} never returned a next hop, so it could not find a loop; see that routes form, and"
        " if a table is keyed by address, convert the destination, which is a node's name",
        name,
    )


@dataclass
class Routes:
    """Each node's next hops, for drawing on the web page of a trace."""

    destination: str | None = None
    hops: dict[str, list[str]] = field(default_factory=dict)


def hop_recorder(func: Any, routes: Routes) -> Callable[[Any], bool]:
    """Return a dummy property that records each node's next hops in `routes`, for drawing.

    `func` is a property made by `acyclic`. If a destination is needed and `routes` has none, prefer
    one with a loop, or else the one that most nodes have a route to.
    """
    next_hop, _ = func.acyclic_parts

    def hops_to(net: Any, *destination: str) -> dict[str, list[str]]:
        return {
            name: [] if name in destination else sorted(hops_of(next_hop(node, *destination)))
            for name, node in net.nodes.items()
        }

    def interest(hops: dict[str, list[str]]) -> int:
        return len(hops) if find_cycle(hops) else sum(map(bool, hops.values()))

    def record(net: Any) -> bool:
        routes.hops = hops_to(net)
        return True

    def record_one_destination(net: Any) -> bool:
        if routes.destination is None:
            routes.destination = max(net.nodes, key=lambda name: interest(hops_to(net, name)))
        routes.hops = hops_to(net, routes.destination)
        return True

    return record_one_destination if takes_destination(next_hop) else record


def hops_of(result: Any) -> tuple[str, ...]:
    """Return the names in a result of `next_hop`. Raises ModelError if it holds anything else."""
    if result is None:
        return ()
    if isinstance(result, str):
        return (result,)
    if not isinstance(result, Iterable):
        raise not_a_name(result)
    for base in set, frozenset:
        # Iterate with the base class. The checker's own subclass of `set` would try every order.
        if isinstance(result, base):
            result = base.__iter__(result)  # type: ignore[arg-type]
    hops = tuple([hop for hop in result if hop is not None])
    for hop in hops:
        if not isinstance(hop, str):
            raise not_a_name(hop)
    return hops


def not_a_name(hop: Any) -> ModelError:
    return ModelError(f"acyclic: the next hop {hop!r} is not a node's name; return None for no hop")


def is_forest(results: Mapping[str, Any]) -> bool:
    """Return True if each node has at most one next hop, and the hops form no cycle.

    This is the fast path of `find_cycle`, which random runs call after most steps. False only means
    that the full search is needed.
    """
    first_walk: dict[str, str] = {}  # for each node, the start of the first walk that reached it
    for start, hop in results.items():
        while hop is not None:
            if type(hop) is not str or hop not in results:
                return False
            if hop in first_walk:
                if first_walk[hop] is start:
                    return False
                break
            first_walk[hop] = start
            hop = results[hop]
    return True


def find_cycle(results: Mapping[str, Any], on_hop: OnHop = None) -> list[str]:
    """Return a cycle such as [a, b, a], or []. `results` maps each node to its next hops."""
    if is_forest(results):
        if on_hop and any(results.values()):
            on_hop()
        return []
    # Sorted, so that every process names the same cycle.
    hops = {name: sorted(hops_of(result)) for name, result in results.items()}
    if on_hop and any(hops.values()):
        on_hop()
    cleared: dict[str, None] = {}
    for start in results:
        # A depth-first search without recursion, since a route may have thousands of hops.
        path = {start: iter(hops[start])}
        while path:
            hop = next(path[next(reversed(path))], None)
            if hop is None:
                cleared[path.popitem()[0]] = None
            elif hop in path:
                names = [*path]
                return [*names[names.index(hop) :], hop]
            elif hop not in results:  # not a node's name; ignoring it could hide a loop
                raise not_a_name(hop)
            elif hop not in cleared:
                path[hop] = iter(hops[hop])
    return []
