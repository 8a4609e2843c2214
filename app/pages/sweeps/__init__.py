"""The report of a sweep as a page. `page.py` has the frame that all kinds share."""
