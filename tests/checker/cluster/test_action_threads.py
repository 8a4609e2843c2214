"""An action ends with an error even if its thread fails before it reaches the action."""

from threading import Thread

from roamcheck.checker.cluster import actions


def test_a_jvm_that_dies_as_the_thread_starts_ends_the_action(monkeypatch):
    def call_the_jvm():
        raise ConnectionRefusedError

    class Jobs:
        def __init__(self, session):
            pass

        def new_thread(self, target):
            return Thread(target=call_the_jvm)

    monkeypatch.setattr(actions, "is_connect", lambda _: False)
    monkeypatch.setattr(actions, "ClassicJobs", Jobs)
    action = actions.Action(None, lambda: 1)
    action.thread.join()
    assert action.has_ended
    assert isinstance(action.future.exception(), ConnectionRefusedError)
