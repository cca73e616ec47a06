"""Pools the trials that compare two versions, and applies the waivers of their differences. Pure."""
