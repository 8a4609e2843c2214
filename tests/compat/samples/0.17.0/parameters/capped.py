import math

from roamcheck import variant
from roamcheck.spec.repaired import mftr_alg2_events as alg2


def limited(slots: int = 9, ttl: float = math.inf, tag="2"):
    def retain(i, e, s, z, y, rules):
        i = alg2.retain(i, e, s, z, y, rules)
        return i.with_queue(s, i.queue(s)[:slots])

    return variant("mft-pubsub-r", replace={alg2.retain: retain})
