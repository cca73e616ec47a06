"""Requests to the JSON gateway of one go-spacemesh node."""

from __future__ import annotations

import base64
import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import cached_property
from http import HTTPStatus
from http.client import HTTPException
from itertools import batched
from threading import Semaphore
from typing import Any, NamedTuple
from urllib.error import HTTPError, URLError
from urllib.request import ProxyHandler, build_opener

from runner.workload.spacemesh.wallet import format_address

_TIMEOUT_S = 10.0
_PAGE = 100
"""The most accounts that a node returns at once."""
_MAX_QUERIES = 2
"""Concurrent account queries. In go-spacemesh 1.7, each holds one of 16 database connections while it waits
for another, so 16 of them deadlock the node.
"""


class NodeError(Exception):
    """A request has failed. If ``is_refusal``, it had no effect."""

    def __init__(self, reason: str, *, is_refusal: bool = False) -> None:
        super().__init__(reason)
        self.is_refusal = is_refusal


class Account(NamedTuple):
    """An account in a node's applied state. Its ``nonce`` is 0 until it is spawned."""

    balance: int = 0
    nonce: int = 0
    layer: int = 0
    """The layer that last changed it."""
    is_pending: bool = False
    """Whether the node's mempool has a transaction of it."""


class Gateway:
    """The API v2alpha1 at ``url``. Its methods and properties raise NodeError."""

    def __init__(self, url: str) -> None:
        self._url, self._http = url, build_opener(ProxyHandler({}))
        self._queries = Semaphore(_MAX_QUERIES)

    @cached_property
    def _network(self) -> tuple[bytes, str]:
        with _translated_errors():
            info = self._call("NetworkService/Info")
            return base64.b64decode(info["genesisId"]), str(info["hrp"])

    @property
    def genesis_id(self) -> bytes:
        """The prefix of every signed message."""
        return self._network[0]

    def format(self, address: bytes) -> str:
        """Encode an address for this network."""
        return format_address(self._network[1], address)

    def accounts(self, addresses: Sequence[bytes]) -> list[Account]:
        """Return the account at each address; an empty one if the node has none."""
        names = [*map(self.format, addresses)]
        found: dict[str, Account] = {}
        with self._queries, _translated_errors():
            for page in batched(names, _PAGE, strict=False):
                response = self._call("AccountService/List", addresses=page, limit=_PAGE)
                found |= {one["address"]: _account(one) for one in response.get("accounts", ())}
        return [found.get(name, Account()) for name in names]

    def submit(self, transaction: bytes) -> None:
        """Add a transaction to the node's mempool."""
        with _translated_errors():
            self._call(
                "TransactionService/SubmitTransaction", transaction=base64.b64encode(transaction).decode()
            )

    def _call(self, method: str, **request: Any) -> Any:
        url = f"{self._url}/spacemesh.v2alpha1.{method}"
        try:
            with self._http.open(url, json.dumps(request).encode(), timeout=_TIMEOUT_S) as response:
                return json.load(response)
        except HTTPError as error:
            with error:
                reason = f"status {error.code}: {error.read(200).decode(errors='replace')}"
            raise NodeError(reason, is_refusal=error.code == HTTPStatus.BAD_REQUEST) from None


def _account(entry: Any) -> Account:
    """Read an account. Protobuf JSON may omit zero values, and writes large numbers as text."""
    balance, nonce, layer = (int(entry["current"].get(key, 0)) for key in ("balance", "counter", "layer"))
    return Account(balance, nonce, layer, int(entry["projected"].get("counter", 0)) > nonce)


@contextmanager
def _translated_errors() -> Iterator[None]:
    try:
        yield
    except (OSError, HTTPException) as error:
        cause = error.reason if isinstance(error, URLError) else error
        if isinstance(cause, ConnectionRefusedError):
            raise NodeError("refused", is_refusal=True) from None
        raise NodeError("timeout" if isinstance(cause, TimeoutError) else str(cause)) from None
    except (ValueError, LookupError, TypeError, AttributeError) as error:
        raise NodeError(f"error: malformed response ({error!r})") from None
