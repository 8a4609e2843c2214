"""Compare a modified protocol with its original, for the `compare` command and the Python API."""

from __future__ import annotations

import json
import logging
import os
from collections.abc import Callable
from math import inf
from time import monotonic
from typing import Any

from roamcheck.checker.cluster.failures import SparkJobError
from roamcheck.checker.questions.comparisons import Compare
from roamcheck.checker.questions.sweeps import NO_SPARK
from roamcheck.checker.support.storage.generated import write_generated
from roamcheck.checker.support.storage.locks import exclusive
from roamcheck.checker.support.storage.outputs import keeping_verdict
from roamcheck.nodes.masking import masked
lazy from roamcheck.checker.sweeps.comparison.result import Comparison
lazy from roamcheck.checker.sweeps.comparison.stages import Stages
lazy from roamcheck.checker.sweeps.comparison.verdict import judge
lazy from roamcheck.checker.sweeps.runners.pipeline import sweep_session

from .sweep_setup import local_folder, require_extra
lazy from .pages.sweeps.comparison_files import write_files

LOG = logging.getLogger("roamcheck")


def run_comparison(question: Compare, on_progress: Callable[[str], None]) -> Comparison:
    """Run the comparison, write its files (even after Ctrl-C), and return the result.

    Raises RoamcheckError.
    """
    deadline = monotonic() + (question.seconds or inf)
    out = local_folder("--out", os.fspath(question.out or ""))
    assert out is not None
    require_extra(str(out), on_spark=question.on_spark)
    protocol: Any = question.target
    listed = question.scenarios or "bundled"
    targets = [listed] if isinstance(listed, str | os.PathLike) else listed
    stages = Stages(
        protocol=protocol,
        base=question.base,
        out=out,
        seeds=range(question.seed, question.seed + question.seeds),
        brokers=question.brokers,
        readings=question.readings,
        reading=question.reading or {},
        scenarios=[os.fspath(each) for each in targets if each != "none"],
    )
    master = question.master if question.on_spark else NO_SPARK
    with sweep_session(master, question.conf or {}) as stages.session, exclusive(out):
        stages.claim(question.resume)
        is_interrupted = False
        try:
            stages.run(on_progress, deadline)
        except KeyboardInterrupt:
            is_interrupted = True
        except (SparkJobError, OSError, MemoryError) as error:  # the stored rows still count
            LOG.warning("error: the comparison ended early: %s", str(error) or type(error).__name__)
        result = judge(stages, question.gate, is_interrupted)
        text = masked(json.dumps(result.to_json(), indent=1)) + "\n"
        with keeping_verdict():
            write_generated(out / "compare.json", text)
            write_files(result, out)
    return result
