"""Shrink a failing random run, and confirm the failure on the compiled model.

The shrinking is test-case reduction in the manner of delta debugging, but edits the graph as well
as the steps. Random runs use a second, faster implementation of the model, so their failures are
never reported unconfirmed. `shrinking.py` keeps an edit only if the run still fails in the same
way. `translation.py` replays the result on the compiled model, and `confirmation.py` checks that
the replay fails too. `traps.py` judges the failures that may need bad luck or an unfair schedule.
"""
