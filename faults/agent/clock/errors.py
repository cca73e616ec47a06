"""Exceptions raised when clock skew cannot be applied to a process or host."""

from __future__ import annotations


class Refusal(Exception):
    """The operation was refused or abandoned. The message gives the user the reason and remedy."""


class ProcessGone(Exception):
    """The process or its address space no longer exists. Never reported to the user."""
