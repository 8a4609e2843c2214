"""Compare roamcheck with the oracle on a network from `generator`."""

from dataclasses import replace
from unittest.mock import patch

from roamcheck import ALL, check
from roamcheck.checker.core.unstated import ASSUMPTIONS
from support.oracle.generator import local_state

# The options for raw verdicts. An assumption whose doubt is accepted by name is not tried.
ONE_SEARCH = {"strict": False, "accept": [each.code for each in ASSUMPTIONS]}


def observe(net):
    nodes = tuple(local_state(net.nodes[name]) for name in sorted(net.nodes))
    return nodes, tuple(sorted(net.links)), tuple(sorted(net.down))


def expected(graph):
    """Return the oracle's verdicts, and the node states and links that it reaches."""
    return {
        "reachable": {observe(net) for net in graph.views},
        "quiescent": {observe(graph.views[i]) for i in graph.quiescent},
        "bounded": graph.is_bounded or graph.network.concurrent_moves < ALL,
        **graph.verdicts(),
    }


def actual(network, **options):
    """Return the same as `expected`, according to `check`."""
    seen = {"reachable": set(), "quiescent": set()}

    def reachable(net):
        seen["reachable"].add(observe(net))
        return True

    def quiescent(net):
        seen["quiescent"].add(observe(net))
        return True

    observers = {
        "always": [*network.always, reachable],
        "when_quiescent": [*network.when_quiescent, quiescent],
    }
    # A second search would show the observers further states. `ONE_SEARCH` skips those for
    # unstated assumptions, and the patch skips the one for cycles that never rest.
    with patch("roamcheck.checker.core.networks.livelock.open_to_doubt", return_value=[]):
        result = check(replace(network, **observers), **ONE_SEARCH, **options)
    verdicts = {name: result[name].status for name in result}
    return {**verdicts, **seen, "bounded": result["reachable"].bounded}
