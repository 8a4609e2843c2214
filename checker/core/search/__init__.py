"""The reference explorer: exact states and no reduction. Every engine must agree with it."""
