"""Say what to write in Python for a command's flag, where the keyword is spelled otherwise.

For example, `--seeds` is `examples=` in `hunt`. The flag's name is refused, and is no alias.
"""

from __future__ import annotations

from collections.abc import Collection

from roamcheck.model.worlds import ASSUMPTIONS

# By a flag's name, the arguments that may stand for it. A function takes at most one of them.
ARGUMENTS = {
    "set": ["params=…"],
    "property": ["properties=…"],
    "seeds": ["examples=…", "runs=…"],
    "no_reduction": ["reduce=False"],
    "no_strict": ["strict=False"],
    "model": ["target=…"],
    "of": ["target=…"],
    "master": ["spark=…, a session with that master"],
    "conf": ["spark=…, a session with those settings"],
    "latency": ["timing=Timing(latency=…)"],
    "finds_out": ["timing=Timing(notice=…)"],
    "moves": ["timing=Timing(moves=…)"],
    "loss": ["timing=Timing(loss=…)"],
    "seconds": ["timing=Timing(most=…)"],
    **{name.replace("-", "_"): [f'assumptions={{"{name}": …}}'] for name in ASSUMPTIONS},
}


def argument_for(flag: str, keywords: Collection[str]) -> str | None:
    """Return the argument that stands for `flag` in a function with these keywords, if any does."""
    name = flag.lstrip("-").replace("-", "_")  # as in `**{"max-states": 9}`
    arguments = [f"{name}=…", *ARGUMENTS.get(name, ())]
    return next((each for each in arguments if each.partition("=")[0] in keywords), None)
