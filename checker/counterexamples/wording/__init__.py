"""Turn values, the changes that a step makes to them, and verdicts into text for the user."""
