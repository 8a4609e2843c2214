"""A variant that only reorders messages is not blamed for a race that its base loses too."""

from roamcheck import hunt

VARIANTS = """
from roamcheck import variant
from roamcheck.spec.algorithms import alg2_replay


def replaying(change):
    def send_queued_messages(i, s, y, rules):
        i = i.with_queue(s, change(i.queue(s))) if i.is_up(y) else i
        return alg2_replay.send_queued_messages(i, s, y, rules)

    return variant("phoenix", replace={alg2_replay.send_queued_messages: send_queued_messages})


reordering = replaying(lambda queue: queue[::-1])
dropping = replaying(lambda queue: queue[:0:-1] or queue)
"""


def blamed(tmp_path, name):
    (tmp_path / "mine.py").write_text(VARIANTS)
    protocol = f"{tmp_path / 'mine.py'}:{name}"
    result = hunt(protocol=protocol, brokers="2-4", regressions=True, examples=100)
    return {finding.name for finding in result.findings if finding.blame == "own"}


def test_a_reversed_queue_strands_no_event(tmp_path):
    assert blamed(tmp_path, "reordering") <= {"publisher-order"}


def test_a_reversed_queue_that_loses_an_event_is_blamed(tmp_path):
    assert "delivered" in blamed(tmp_path, "dropping")
