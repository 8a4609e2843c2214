"""Remove redundancy from favourable.py, to see why it delivers more than the repair under loss.

    roamcheck sweep --protocol examples/variants/redundancy.py --set without=flood,matching,bsub,all
        --brokers 8 --loss 20% --radio detected --seeds 80 --out redundancy.d

This is an experiment, and no protocol to use: without BSUB, routes can be wrong without any loss.
"""

from dataclasses import replace
from typing import Literal

import favourable

from roamcheck import variant
from roamcheck.spec.algorithms import alg1_mobile_clients as alg1
from roamcheck.spec.algorithms import alg4_timestamped_clients as alg4
from roamcheck.spec.algorithms import alg7_consistency as alg7
from roamcheck.spec.rules import Reaction


def on_mig(i, z, m, rules):
    """Send MIG along the old route only, as the repair sends TURN."""
    return favourable.release(alg4.on_mig(i, z, m, rules), [m.subscriber], rules)


def on_pub(i, z, m, rules):
    """Forward an event only for the subscribers that it was sent for, as the repair does."""
    table = i.routing
    if m.sent_for:
        i = replace(i, routing=type(table)(entry for entry in table if entry[2] in m.sent_for))
    i, sends = favourable.on_pub(i, z, m, rules)
    return Reaction(replace(i, routing=table), sends)


def on_bsub(i, z, m, rules):
    """Ignore BSUB, so that it corrects no route."""
    return Reaction(i)


def protocol(without: Literal["flood", "matching", "bsub", "all"] = "all"):
    changes = {
        "flood": {alg4.on_mig: on_mig},
        "matching": {alg1.on_pub: on_pub},
        "bsub": {alg7.on_bsub: on_bsub},
    }
    changes["all"] = changes["flood"] | changes["matching"] | changes["bsub"]
    return variant(favourable.protocol, replace=changes[without])
