"""The searches that choose which executions of the user's asyncio programs are checked.

They make random runs, try every run with a few delays or faults (`deviations/`), or combine both.
"""
