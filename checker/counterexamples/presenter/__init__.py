"""Present a network's trace, such as a counterexample, as text or in other tools' formats."""
