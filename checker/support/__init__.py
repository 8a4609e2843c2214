"""What all parts of the checker need: options, text, interrupts and memory."""
