"""Keeps a released import path of `roamcheck.checker.hunts` working."""
