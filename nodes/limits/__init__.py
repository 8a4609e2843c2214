"""Find the limits in node code, such as a window size, and measure how near a check gets."""
