"""A program's time: virtual, and as little of it in the state as the program can notice.

If states held the absolute time, a heartbeat would make new ones forever. If they held none,
`now - last_seen > 5` could differ between two equal states. So a search begins by comparing only
how far away each timer is, watches what the program does with the time, and starts again with more
when that turns out to matter.

    timeline   the current time, which the other parts share
    timers     the callbacks that wait for a deadline
    bounds     the settings that keep timers from firing
    readings   what `time.time()` returns, and how much of the time a state holds
    clock      moves the time, and joins those four in each step
    stand_ins  the numbers that report how they are used
    detection  notices code that tells those from real numbers
    uses       warns of code that could notice that no time passes between timers
    dates      recognizes a reading that has become a date, a text or a plain number
    decisions  notices code that decides by such a date
    tracing    shows `detection` and `decisions` the operands of instructions
    functions  the stubs for the modules `time` and `datetime`

Properties read these clocks too, through `observation`.

A *reading* is a result of `time.time()` or the like. It is usually a *stand-in*, which poses as a
number and reports how it is used. `bare(revealed(t))` is the real number.
"""
