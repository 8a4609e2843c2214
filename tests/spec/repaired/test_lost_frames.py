"""A scenario's `lossy` names kinds of message, and applies to the frames that carry them."""

from roamcheck import start


def test_a_frame_is_lost_like_the_message_in_it():
    """Without a loss, "acknowledged links tolerate loss" would hold vacuously."""
    reading = {"acknowledged-links": "on"}
    first = start("loss-silent-event", protocol="mft-pubsub-r", reading=reading)
    assert "lose" in {step.action for step in first.step(first.enabled[0]).enabled}
