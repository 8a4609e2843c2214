"""Run a hunt's sampler alone, so that a test knows which scheduler has made the runs."""

from functools import partial

from roamcheck import load
from roamcheck.checker.core.results.out_of_time import result_in_time
from roamcheck.checker.hunts.sampling.search import search_system
from roamcheck.checker.questions.question import property_names
from roamcheck.checker.support.host_alarm import as_guest
from roamcheck.checker.support.options import DEFAULT_RUN_LENGTH, SamplingOptions
from roamcheck.checker.support.output import output_hidden
from roamcheck.checker.support.time_limit import TimeLimit

OF_SAMPLING = ("strategy", "examples", "seed", "first", "database", "compare")


@as_guest()
def search(target, *, properties=(), steps=DEFAULT_RUN_LENGTH, seconds=None, **keywords):
    """Return the sampler's result, which no gate has judged. Other keywords go to `load`."""
    chosen = {name: keywords.pop(name) for name in OF_SAMPLING if name in keywords}
    limit = TimeLimit(seconds, only_if_stalled=True)
    system = limit.run(lambda: load(target, **keywords).select(property_names(properties)))
    options = SamplingOptions(
        **{"compare": 0} | chosen, max_steps=steps, seconds=limit.seconds_left
    )
    with output_hidden():
        sample = partial(search_system, system, options)
        return result_in_time(limit, system, options.strategy, sample)
