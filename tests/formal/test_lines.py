"""CI's cases execute every statement of the handlers that the specified readings can reach."""

import pytest

from formal.lines import missed
from formal.selection import CI_CASES

# By reason: the function, and the start of each statement in it that no case can execute.
UNREACHABLE = {
    "It serves a reading or a fix that is not specified.": [
        ("alg1_mobile_clients.on_pub", "return on_pub_once("),
        ("alg5_migrate.announced", "pairs += [(s, None)"),
        ("alg5_migrate.is_old", "return True"),
        ("alg5_migrate.is_old", "return not has_live_hop("),
        ("alg5_migrate.is_child", "return z is not None and has_live_hop("),
        ("alg5_migrate.has_live_hop", "return"),
        ("alg6_bmig.is_closer", "return h + h_j + 1 <="),
        ("alg6_bmig.is_closer", "return s not in i.next_hops(s)"),
        ("alg7_consistency.send_subscriptions", "return []"),
        ("alg7_consistency.answer_stale", "for b in i.neighbours:"),
        ("returns.on_return", "i, resent = on_rep("),
        ("returns.on_return", "sends += resent"),
    ],
    "A subscriber declines the replay, which is not specified.": [
        ("alg1_mobile_clients.on_mig", "i = i.with_queue(s, ())"),
        ("alg4_timestamped_clients.on_mig", "i = i.with_queue(s, ())"),
        ("clients.attach", "missed ="),
        ("clients.attach", "owed ="),
        ("clients.attach", "s = replace(s, owed="),
    ],
    "It serves the optional layer of custody.": [
        ("mftr_alg1_turns.flush", "i = custody.redirect("),
        ("mftr_alg2_events.on_return", "return resend_from_custody("),
        ("mftr_alg2_events.resend_from_custody", ""),
    ],
    "A broker replays only to a peer from which it has just received, or to which it links.": [
        ("alg2_replay.send_queued_messages", "if rules.readings.flush =="),
        ("alg2_replay.send_queued_messages", "return Reaction(i)"),
        ("mftr_alg1_turns.flush", "return (i, ())"),
    ],
    "BQUERY goes to a broker that has shown a newer number, and no number falls on a live link.": [
        ("alg7_consistency.on_bquery", "return Reaction(i)"),
        ("mftr_alg3_filters.on_bquery", "return Reaction(i)"),
    ],
    "A scenario loses the requests on a link that its subscriber has left, so none is late.": [
        ("mftr_alg3_filters.on_change_of_subscriber", "return Reaction(i)"),
    ],
    "The network returns only events, and these protocols have queues.": [
        ("returns.on_return", "return Reaction(i)"),
        ("mftr_alg2_events.on_return", "return Reaction(i)"),
    ],
}


@pytest.mark.slow
def test_exactly_the_unreachable_statements_are_missed():
    excused = [entry for entries in UNREACHABLE.values() for entry in entries]
    statements = list(missed(CI_CASES))

    def covers(entry, statement):
        return entry[0] == statement[0] and statement[1].startswith(entry[1])

    assert [each for each in statements if not any(covers(e, each) for e in excused)] == []
    assert [e for e in excused if not any(covers(e, each) for each in statements)] == []
