"""Find the limits in node code, such as a window size, and measure how near a check gets.

A *limit* is a constant at which the code may do something new: a window is full, or a number wraps.
Random runs try to exceed each limit with a *burst*, which repeats one action many times.
"""
