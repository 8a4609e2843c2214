"""Turn values, the changes that a step makes to them, and verdicts into text for the user.

If several attributes refer to one object, it is shown in full at only one of them, its
*canonical path*.
"""
