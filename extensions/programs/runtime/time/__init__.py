"""Simulated time for checked asyncio programs, of which states keep as little as possible.

If states held the absolute time, a heartbeat would make new states forever. If they held no time,
`now - last_seen > 5` could differ between two equal states. So at first a state holds only how far
away each timer is. The search watches what the program does with the time, and restarts with more
detail if that turns out to matter.

For a reading `t`, `bare(revealed(t))` is the real number. A reading after a message is *inexact*,
since a real message may arrive at any time. Searches that make one execution at a time give all
programs a *common clock*.

    timeline     the current time, which the other parts share
    timers       the callbacks that wait for a deadline
    bounds       the settings that keep timers from firing
    readings     what `time.time()` returns, and how much of the time a state holds
    clock        moves the time, and coordinates the four modules above
    stand_ins    the numbers that report how they are used
    detection    notices code that tells stand-ins from real numbers
    uses         warns of code that could notice that no time passes between timers
    dates        recognizes a reading that has become a date, a text or a plain number
    decisions    notices code that branches on such a date
    margins      measures how close each comparison is to its other outcome
    tracing      shows the operands of bytecode instructions
    functions    the stubs for the modules `time` and `datetime`
    observation  lets properties read the clocks
"""
