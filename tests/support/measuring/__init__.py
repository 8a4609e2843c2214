"""`make measure`: record what each test costs and covers, and choose the tiers from that.

* `probe.py` runs in every process, and notes the branches that it takes.
* `branches.py` numbers them.
* `recorder.py` is a plugin of pytest, which stores a measurement after each row.
* `choosing.py` picks the rows that CI runs.
"""

from pathlib import Path

FOLDER = Path(__file__).parents[3] / "build" / "measurements"
