"""How many wallets a workload has, and which node's client owns them. Pure.

Spacemesh allows gaps between nonces, so a wallet's later payment invalidates an earlier one that is still
pending, or that a fork has reverted. There are therefore enough wallets to let each outwait a fork.
"""

from __future__ import annotations

from math import ceil

WALLETS_PER_BANK = 64
"""A *bank* is an account that funds wallets."""
_MIN_BANKS = 32
_REST_TIMEOUTS = 15
"""The time between a wallet's payments. The gate's longest partition and its recovery take 12 timeouts."""


def bank_count(streams: int, in_flight: float) -> int:
    """Return the number of banks: the same for each stream. ``in_flight`` is the payments per timeout."""
    return streams * ceil(max(_MIN_BANKS, _REST_TIMEOUTS * in_flight / WALLETS_PER_BANK) / streams)


def spare_wallets(streams: int, in_flight: float) -> int:
    """Return how many further payments each stream's client can keep in flight."""
    return int(bank_count(streams, in_flight) * WALLETS_PER_BANK - in_flight) // streams
