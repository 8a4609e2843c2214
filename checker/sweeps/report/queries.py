"""The queries of a report; see `sql` for the tables.

Each has a total order and sums only integers, so that every backend returns the same rows.
"""

MAX_SLOWEST_JOBS = 10
MAX_ERRORS = 100
# The columns by which verdicts are grouped, and those that name a job, for each kind of sweep.
SCENARIO_GROUPS = "protocol, readings, radio, world, in_flight, bounce, client_links"
SCENARIO_NAMES = "scenario, protocol, readings, radio"
NETWORK_GROUPS = "number, label, world"
NETWORK_NAMES = "network, label, world"

VERDICT_COUNTS = """
    count(*) AS jobs,
    count(*) FILTER (WHERE verdict IN ('violated', 'never')) AS violated,
    count(*) FILTER (WHERE verdict IN ('holds', 'comes-about')) AS holds,
    count(*) FILTER (WHERE verdict IN ('holds-within', 'unknown')) AS undecided,
    count(*) FILTER (WHERE verdict = 'not-applicable') AS not_applicable,
    min(length) FILTER (WHERE verdict = 'violated') AS shortest"""
TOTALS = """
    SELECT seed IS NOT NULL AS searched, outcome, count(*) AS jobs,
           sum(coalesce(states, 0)) AS states, sum(coalesce(runs, 0)) AS runs,
           sum(CAST(seconds * 1e6 AS BIGINT)) / 1e6 AS seconds
    FROM {jobs} GROUP BY seed IS NOT NULL, outcome ORDER BY searched, outcome"""

SCENARIO_VERDICTS = f"""
    SELECT {SCENARIO_GROUPS}, property, {VERDICT_COUNTS} FROM {{verdicts}} WHERE seed IS NULL
    GROUP BY {SCENARIO_GROUPS}, property ORDER BY {SCENARIO_GROUPS}, property"""
COVERED_LINES = "SELECT DISTINCT protocol, line FROM {passed} ORDER BY protocol, line"

COMBINATIONS = f"""
    SELECT {NETWORK_GROUPS}, params, outcome, complete, bounded, states, fault_model
    FROM {{jobs}} WHERE seed IS NULL ORDER BY number"""
# The verdict with the shortest trace of any job of a combination; without one, the exploration's.
BEST_VERDICTS = f"""
    SELECT {NETWORK_GROUPS}, property, verdict, length, why, seed
    FROM (SELECT *, row_number() OVER (PARTITION BY number, property
                                       ORDER BY length IS NULL, length, seed) AS ranking
          FROM {{verdicts}}) AS ranked
    WHERE ranking = 1"""
NETWORK_VERDICTS = f"{BEST_VERDICTS} ORDER BY number, property"
# The denominators of these count jobs, because `no_exception` is listed only where it is violated.
BY_PARAMETER = f"""
    SELECT parameter, value, property, combinations, {VERDICT_COUNTS}
    FROM ({BEST_VERDICTS}) AS best
    JOIN (SELECT number AS combination, parameter, value,
                 count(*) OVER (PARTITION BY parameter, value) AS combinations
          FROM (SELECT number, seed, outcome, parameter, value FROM {{parameters}}
                UNION ALL SELECT number, seed, outcome, '--world', world FROM {{jobs}}) AS settings
          WHERE seed IS NULL AND outcome <> 'error' AND value IS NOT NULL
         ) AS axes ON combination = number
    GROUP BY parameter, value, property, combinations ORDER BY parameter, value, property"""
NETWORK_RATES = f"""
    SELECT engine, {NETWORK_GROUPS}, property, searches,
           count(*) FILTER (WHERE verdict = 'violated') AS violated,
           min(length) FILTER (WHERE verdict = 'violated') AS shortest
    FROM {{verdicts}}
    JOIN (SELECT number AS combination, count(*) AS searches FROM {{jobs}}
          WHERE seed IS NOT NULL AND runs IS NOT NULL GROUP BY number
         ) AS sampled ON combination = number
    WHERE seed IS NOT NULL
    GROUP BY engine, {NETWORK_GROUPS}, property, searches ORDER BY engine, number, property"""
SCENARIO_RATES = f"""
    SELECT engine, {SCENARIO_GROUPS}, property, count(*) AS searches,
           count(*) FILTER (WHERE verdict = 'violated') AS violated, min(length) AS shortest
    FROM {{verdicts}} WHERE seed IS NOT NULL AND verdict <> 'not-applicable'
    GROUP BY engine, {SCENARIO_GROUPS}, property ORDER BY engine, {SCENARIO_GROUPS}, property"""


def causes(names: str) -> str:
    """Select each cause with its shortest trace: required properties first, then by frequency."""
    return f"""
        SELECT cause, property, promised, conjunct, violations, questions, length, {names}, job,
               place, cause_lines, trace
        FROM (SELECT *, row_number() OVER (PARTITION BY cause
                                           ORDER BY length, number, seed) AS ranking
              FROM {{violations}}) AS ranked
        JOIN (SELECT cause AS counted, count(*) AS violations, count(DISTINCT number) AS questions
              FROM {{violations}} GROUP BY cause) AS counts ON counted = cause
        WHERE ranking = 1 ORDER BY promised DESC, questions DESC, length, cause"""


def slowest_jobs(names: str) -> str:
    return f"""
        SELECT job, {names}, engine, seed, states, seconds
        FROM {{jobs}} ORDER BY seconds DESC, job LIMIT {MAX_SLOWEST_JOBS}"""


def failed_jobs(names: str) -> str:
    return f"""
        SELECT place, {names}, seed, job, error
        FROM {{jobs}} WHERE error IS NOT NULL ORDER BY number, seed LIMIT {MAX_ERRORS}"""
