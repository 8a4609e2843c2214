"""Hunts."""
