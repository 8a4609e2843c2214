"""The progress line is drawn by a thread, whose text is not the model's."""

import gc
from threading import Thread

from roamcheck.checker.support.output import HandlerOutput


def test_another_thread_may_write_during_a_collection(capsys):
    class Garbage:
        def __del__(self):
            print("finalized")
            thread = Thread(target=print, args=["progress"])
            thread.start()
            thread.join()

    with HandlerOutput().diverted():
        garbage = Garbage()
        garbage.cycle = garbage
        del garbage
        gc.collect()
    assert capsys.readouterr().out == "progress\n"
