"""Questions on an ideal network: its counts and shortest runs are
those that independent explorations found.
"""

from functools import partial

from roamcheck.checker.pubsub.config import make_config as ask

question = partial(ask, world="ideal")
