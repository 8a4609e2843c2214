"""The SQL queries that summarize a sweep's stored results for its report.

`layouts.py` and `engines/tables.py` describe their input. A configuration has an exploration and
random searches. In a hunt it has random runs and findings instead.

Each query has a total order and sums only integers, so Spark and Arrow lead to the same result.
"""

from roamcheck.checker.sweeps.report.engines.tables import MAX_ERRORS, MAX_SLOWEST_JOBS

from .layouts import CONFIGURATION

# The columns by which verdicts are grouped, and those that name a job, for each kind of sweep.
SCENARIO_GROUPS = "protocol, readings, radio, world, in_flight, bounce, client_links"
SCENARIO_NAMES = "scenario, protocol, readings, radio"
# Two configurations that agree in these columns differ only in their protocol.
ALIKE = "scenario, place, readings, radio, world, in_flight, bounce, client_links"
NETWORK_GROUPS = "number, label, world"
NETWORK_NAMES = "network, label, world"
PROBABILITY_NAMES = f"{NETWORK_NAMES}, {SCENARIO_NAMES}, coalesce(keyed_loss, loss) AS loss"

VERDICT_COUNTS = """
    count(*) AS jobs,
    count(*) FILTER (WHERE verdict IN ('violated', 'never')) AS violated,
    count(*) FILTER (WHERE verdict IN ('holds', 'comes-about')) AS holds,
    count(*) FILTER (WHERE verdict IN ('holds-within', 'unknown')) AS undecided,
    count(*) FILTER (WHERE verdict = 'not-applicable') AS not_applicable,
    min(length) FILTER (WHERE verdict = 'violated') AS shortest"""
TOTALS = """
    SELECT searched, outcome, sum(jobs) AS jobs,
           sum(coalesce(states, 0)) AS states, sum(coalesce(runs, 0)) AS runs,
           sum(microseconds) / 1e6 AS seconds
    FROM work GROUP BY searched, outcome ORDER BY searched, outcome"""
# `JOIN {NAMED}` adds the columns that name each row's configuration.
NAMED = f"(SELECT DISTINCT {', '.join(CONFIGURATION)} FROM work) AS named USING (number)"

# One row for each configuration and property: the violation with the shortest trace that any job
# found, or else the exploration's verdict. If a job ended in an error, only its violations are
# trusted.
BEST_VERDICTS = f"""
    SELECT number, label, {SCENARIO_GROUPS}, property, length, why, seed,
           CASE WHEN outcome = 'error' AND verdict IN ('holds', 'never') THEN 'unknown'
                ELSE verdict END AS verdict
    FROM (SELECT *, row_number() OVER (PARTITION BY number, property
                                       ORDER BY verdict <> 'violated', length IS NULL, length, seed
                                      ) AS ranking
          FROM verdicts) AS ranked
    JOIN {NAMED}
    WHERE ranking = 1"""


def outcomes(groups: str) -> str:
    """Return SQL that counts the configurations by their worst job's outcome.

    "no_verdicts" counts the configurations that ended in an error before any search.
    """
    return f"""
        SELECT {groups}, count(*) AS configurations,
               count(*) FILTER (WHERE worst = 4) AS violated,
               count(*) FILTER (WHERE worst = 3) AS errors,
               count(*) FILTER (WHERE worst = 2) AS undecided,
               count(*) FILTER (WHERE worst = 1) AS holds,
               count(*) FILTER (WHERE worst = 0) AS not_applicable,
               count(*) FILTER (WHERE worst = 1 AND is_bounded = 1) AS holds_bounded,
               count(*) FILTER (WHERE worst = 1 AND is_doubtful = 1) AS holds_not_strict,
               count(*) FILTER (WHERE counted = 0 AND worst = 3) AS no_verdicts
        FROM (SELECT {groups}, count(states) AS counted,
                     max(CASE WHEN bounded THEN 1 ELSE 0 END) AS is_bounded,
                     max(CASE WHEN NOT passes_strict THEN 1 ELSE 0 END) AS is_doubtful,
                     max(CASE outcome WHEN 'violated' THEN 4 WHEN 'error' THEN 3 WHEN 'holds' THEN 1
                                      WHEN 'not-applicable' THEN 0 ELSE 2 END) AS worst
              FROM work GROUP BY number, {groups}) AS merged
        GROUP BY {groups} ORDER BY {groups}"""


SCENARIO_VERDICTS = f"""
    SELECT {SCENARIO_GROUPS}, property, {VERDICT_COUNTS} FROM ({BEST_VERDICTS}) AS best
    GROUP BY {SCENARIO_GROUPS}, property ORDER BY {SCENARIO_GROUPS}, property"""
# Selects pairs of explorations that differ only in their protocol. Side 1 is the protocol that the
# user named first, since its exploration has the lower number.
PAIRED = f"""
    SELECT * FROM (
        SELECT number AS paired, protocol AS side_protocol, {ALIKE},
               row_number() OVER (PARTITION BY {ALIKE} ORDER BY number) AS side,
               count(*) OVER (PARTITION BY {ALIKE}) AS alike,
               min(protocol) OVER (PARTITION BY {ALIKE}) AS one_protocol,
               max(protocol) OVER (PARTITION BY {ALIKE}) AS other_protocol,
               first_value(ending) OVER (PARTITION BY {ALIKE} ORDER BY number) AS first_ending,
               first_value(ending) OVER (PARTITION BY {ALIKE} ORDER BY number DESC) AS second_ending
        FROM (SELECT *, CASE WHEN outcome IN ('error', 'not-applicable') THEN outcome
                             WHEN complete THEN 'complete' ELSE 'incomplete' END AS ending
              FROM explorations) AS endings
    ) AS sides WHERE alike = 2 AND one_protocol <> other_protocol"""
SIDES = f"""
    SELECT side, side_protocol AS protocol,
           count(*) FILTER (WHERE first_ending <> 'not-applicable'
                               OR second_ending <> 'not-applicable') AS pairs,
           count(*) FILTER (WHERE first_ending IN ('incomplete', 'error')
                               OR second_ending IN ('incomplete', 'error')) AS incomplete
    FROM ({PAIRED}) AS sides
    GROUP BY side, side_protocol ORDER BY side, side_protocol"""
# The two protocols' verdicts on each property that either violates, for each pair in PAIRED. If
# only one violates it, "number" and "seed" name the job with the shortest trace.
PAIRED_VIOLATIONS = f"""
    SELECT {ALIKE}, property, first_ending, second_ending,
           max(CASE WHEN side = 1 THEN verdict END) AS first_verdict,
           max(CASE WHEN side = 2 THEN verdict END) AS second_verdict,
           min(length) AS length,
           min(number) FILTER (WHERE verdict = 'violated') AS number,
           min(seed) FILTER (WHERE verdict = 'violated') AS seed
    FROM ({PAIRED}) AS sides
    JOIN (SELECT number, seed, property, verdict, length FROM ({BEST_VERDICTS})) AS found
      ON number = paired
    GROUP BY {ALIKE}, property, first_ending, second_ending
    HAVING count(*) FILTER (WHERE verdict = 'violated') > 0 ORDER BY {ALIKE}, property"""
COVERED_LINES = "SELECT DISTINCT protocol, item AS line FROM passed ORDER BY protocol, line"

COMBINATIONS = f"""
    SELECT {NETWORK_GROUPS}, params, outcome, complete, bounded, states, fault_model, passes_strict
    FROM explorations ORDER BY number"""
NETWORK_VERDICTS = f"""
    SELECT {NETWORK_GROUPS}, property, verdict, length, why, seed
    FROM ({BEST_VERDICTS}) AS best ORDER BY number, property"""
# A suspected failure is recognized by an undecided verdict that has a trace.
SUSPICIONS = f"""
    SELECT {NETWORK_GROUPS}, place, params, property, why, seed
    FROM (SELECT number, property, why, seed FROM ({BEST_VERDICTS}) AS best
          WHERE verdict = 'unknown' AND length IS NOT NULL) AS suspected
    JOIN (SELECT {NETWORK_GROUPS}, place, params FROM explorations) AS named USING (number)
    ORDER BY number, property"""
# BY_PARAMETER and NETWORK_RATES count jobs, not verdicts, for their denominators, because
# `no_exception` has a verdict only where it is violated.
BY_PARAMETER = f"""
    SELECT parameter, value, property, combinations, {VERDICT_COUNTS}
    FROM ({BEST_VERDICTS}) AS best
    JOIN (SELECT number AS combination, parameter, value,
                 count(*) OVER (PARTITION BY parameter, value) AS combinations
          FROM (SELECT number, outcome, parameter, value FROM parameters
                UNION ALL
                SELECT number, outcome, '--world', world FROM explorations) AS settings
          WHERE outcome <> 'error' AND value IS NOT NULL
         ) AS axes ON combination = number
    GROUP BY parameter, value, property, combinations ORDER BY parameter, value, property"""
VIOLATING_SEARCHES = """
    sum(CASE WHEN verdict = 'violated' THEN jobs ELSE 0 END) AS violated,
    min(length) FILTER (WHERE verdict = 'violated') AS shortest"""
NETWORK_RATES = f"""
    SELECT engine, {NETWORK_GROUPS}, property, searches, {VIOLATING_SEARCHES}
    FROM verdicts JOIN {NAMED}
    JOIN (SELECT number AS combination, sum(jobs) AS searches FROM work
          WHERE searched AND has_runs GROUP BY number
         ) AS sampled ON combination = number
    WHERE searched
    GROUP BY engine, {NETWORK_GROUPS}, property, searches ORDER BY engine, number, property"""
SCENARIO_RATES = f"""
    SELECT engine, {SCENARIO_GROUPS}, property, sum(jobs) AS searches, {VIOLATING_SEARCHES}
    FROM verdicts JOIN {NAMED} WHERE searched AND verdict <> 'not-applicable'
    GROUP BY engine, {SCENARIO_GROUPS}, property ORDER BY engine, {SCENARIO_GROUPS}, property"""


def causes(names: str) -> str:
    """Select each cause with its shortest violation: required properties first, then by count."""
    return f"""
        SELECT cause, property, promised, violations, questions, length, {names}, place,
               number, seed
        FROM (SELECT *, row_number() OVER (PARTITION BY cause
                                           ORDER BY length, number, seed) AS ranking
              FROM violations) AS ranked
        JOIN {NAMED}
        JOIN (SELECT cause AS counted, sum(jobs) AS violations, count(DISTINCT number) AS questions
              FROM violations GROUP BY cause) AS counts ON counted = cause
        WHERE ranking = 1 ORDER BY promised DESC, questions DESC, length, cause"""


def slowest_jobs(names: str) -> str:
    return f"""
        SELECT job, {names}, engine, seed, states, seconds
        FROM jobs ORDER BY seconds DESC, job LIMIT {MAX_SLOWEST_JOBS}"""


def failed_jobs(names: str) -> str:
    return f"""
        SELECT place, {names}, seed, job, error
        FROM jobs WHERE error IS NOT NULL ORDER BY number, seed LIMIT {MAX_ERRORS}"""


# ---- hunts ---------------------------------------------------------------------------------------

HUNT_SIZES = """
    SELECT number, {size}, sum(jobs) AS seeds,
           sum(CASE WHEN outcome = 'violated' THEN jobs ELSE 0 END) AS violated,
           sum(CASE WHEN suspected THEN jobs ELSE 0 END) AS suspected,
           sum(CASE WHEN outcome = 'error' THEN jobs ELSE 0 END) AS errors,
           sum(CASE WHEN blame = 'inherited' THEN jobs ELSE 0 END) AS inherited,
           sum(coalesce(steps, 0)) AS steps
    FROM work WHERE searched GROUP BY number, {size} ORDER BY number, {size}"""
# Counts the seeds and findings for each kind of failure. `leading_seeds` counts the seeds that
# could be shrunk for it: it is their first failure, and the unmodified protocol does not share it.
# First failures come from `work`, since a row need not have verdicts.
HUNT_FAILURES = """
    SELECT number, property, conjunct, suspected,
           sum(jobs) FILTER (WHERE searched) AS seeds, min(seed) AS first_seed,
           sum(CASE WHEN searched AND leads THEN jobs ELSE 0 END) AS leading_seeds,
           sum(CASE WHEN searched THEN 0 ELSE jobs END) AS shrunk
    FROM (SELECT number, failed_property AS property, failed_conjunct AS conjunct, suspected,
                 searched, jobs, seed, blame IS NOT 'inherited' AS leads
          FROM work WHERE failed_property IS NOT NULL
          UNION ALL
          SELECT number, property, why, suspected, searched, jobs, seed, FALSE
          FROM verdicts WHERE searched AND property <> failed_property) AS failures
    GROUP BY number, property, conjunct, suspected
    HAVING seeds > 0 ORDER BY number, first_seed, property"""
HUNTS_WITH_VERDICTS = "SELECT DISTINCT number FROM verdicts WHERE searched"
HUNT_FINDINGS = """
    SELECT * FROM jobs WHERE seed IS NULL AND error IS NULL ORDER BY number, shrunk_seed, job"""
# Some seeds have no counts of moves, such as those that ended in an error.
HUNT_MOVES = "SELECT * FROM moves WHERE searched AND made_publish IS NOT NULL"
HUNT_PAIRS = "SELECT number, pair FROM pairs WHERE pair IS NOT NULL ORDER BY number, seed"
# For each network size: the median convergence time (the lower of two), the slowest time, and the
# lowest seed that took that long.
HUNT_CONVERGENCE = """
    SELECT number, nodes, seeds, min(convergence) FILTER (WHERE 2 * so_far >= seeds) AS median,
           slowest, min(seed) FILTER (WHERE convergence = slowest) AS seed
    FROM (SELECT *, sum(jobs) OVER size AS seeds, max(convergence) OVER size AS slowest,
                 sum(jobs) OVER (size ORDER BY convergence) AS so_far
          FROM convergence WHERE convergence IS NOT NULL
          WINDOW size AS (PARTITION BY number, nodes)) AS times
    GROUP BY number, nodes, seeds, slowest ORDER BY number, nodes"""
HUNT_LINES = "SELECT DISTINCT number, item AS line FROM passed ORDER BY number, line"
# Equal errors are merged, since an invalid variant repeats its error in every seed.
HUNT_ERRORS = f"""
    SELECT label, min(seed) AS seed, error
    FROM (SELECT number, label, coalesce(seed, shrunk_seed) AS seed, error
          FROM jobs WHERE error IS NOT NULL ORDER BY number, 3 LIMIT {MAX_ERRORS}) AS failed
    GROUP BY number, label, error ORDER BY number, 2"""
