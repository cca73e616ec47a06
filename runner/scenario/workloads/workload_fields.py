"""Field models and value parsers for workloads.

Cross-field checks are in ``workload``.
"""

from __future__ import annotations

import json
import re
from typing import Annotated, Any, ClassVar, Literal

from pydantic import BeforeValidator, Field, model_validator

from faults.agent.workload.register_operations import MAX_KEYS
from faults.fields import NUMBER, Duration, DurationField, SetField, Values, format_value, problem
from runner.networks.description import NAME_END, Argument, PortField
from runner.networks.secret_fields import SecretFields
from runner.networks.tls import TlsField
from runner.scenario.model import NameField
from runner.workload.config import ExpectedValue, SuccessCondition

MAX_RATE_HZ = 20_000.0
_DEMAND = r"\S+ *(?:==|!=|>=|<=|>|<) *\S.*"
_VALUE = r"(?:(\S+?) *== *)?([^$]*\$(?:key|word|number).*)"
_RATE = rf"{NUMBER}/[sm]"


def json_path(text: str) -> tuple[str | int, ...]:
    """Split ``kvs.0.value`` or ``kvs[0].value`` into keys and indexes. ``.`` is the whole document."""
    if text == ".":
        return ()
    parts = re.sub(r"\[([0-9]+)\]", r".\1", text).removeprefix(".").split(".")
    return tuple(int(part) if part.isdecimal() else part for part in parts)


def _value(value: Any) -> Any:
    """Parse an expected value, such as ``$word`` or ``data.value == $word``."""
    match = re.fullmatch(_VALUE, value) if isinstance(value, str) else None
    # Group 1 is the optional JSON path, and group 2 the expected text.
    if match is None or _starts_with_comparison(match[2]):
        text = "invalid 'value' {v}: expected the text that 'send' writes, as in $word or data.value == $word"
        raise problem("value", text, v=format_value(value))
    path, expected = match[1], match[2].replace(NAME_END, "")
    # Only the variables that are known for each write can be compared.
    if variable := re.search(r"\$(?!key|word|number)\S+", expected.replace("$$", "")):
        raise problem(
            "value", "'value' cannot use {v}: use $key, $word or $number", v=format_value(variable[0])
        )
    return ExpectedValue(json_path(path) if path else (), expected.strip("'\""))


def _starts_with_comparison(text: str) -> bool:
    """Return whether an operator other than ``==`` precedes the text's first variable: ``a != $word``."""
    return re.match(r"[^$]*(?:!=|[<>]=?| =) ", text) is not None


def _parse_success_condition(value: Any) -> Any:
    """Parse a condition on a response, such as ``result.height > 0``."""
    match = re.fullmatch(r"(\S+?) *(==|!=|>=|<=|>|<) *(\S.*)", value) if isinstance(value, str) else None
    if match is None:
        raise problem(
            "demand",
            "{v} is not a valid success condition: write a comparison such as {form}",
            v=format_value(value),
            form="result.height > 0",
        )
    path_text, operator, expected_text = match[1], match[2], match[3]
    path = json_path(path_text)
    try:
        expected = json.loads(expected_text)
    except ValueError:
        expected = expected_text.strip("'\"")
    if isinstance(expected, list | dict):
        raise problem(
            "demand", "{v}: compare the response with one value, not a list or mapping", v=format_value(value)
        )
    return SuccessCondition(path, operator, expected)  # type: ignore[arg-type]


def _rate(value: Any) -> Any:
    """Parse a rate such as ``50/s`` into requests per second."""
    if isinstance(value, float):  # taken as requests per second
        rate = value
    elif isinstance(value, str) and re.fullmatch(_RATE, value):
        number, _, time_unit = value.partition("/")
        rate = float(number) / (60 if time_unit == "m" else 1)
    else:
        raise problem("rate", "{v} is not a request rate: write 50/s or 30/m", v=format_value(value))
    if not 0 < rate <= MAX_RATE_HZ:
        raise problem(
            "rate",
            "{v}: a workload's rate must be above 0 and at most {most}/s",
            v=format_value(value),
            most=f"{MAX_RATE_HZ:g}",
        )
    return rate


_PRIVATE_KEY = re.compile(r"(0x)?[0-9a-fA-F]{64}")


def _key_source(value: Any) -> Any:
    if not isinstance(value, dict) or any(map(_PRIVATE_KEY.fullmatch, map(str, value.values()))):
        raise problem("secret", "'key' would be stored with the scenario: write {env: NAME} or {file: PATH}")
    return value


def _schema(pattern: str, example: str) -> Any:
    """Return a field annotation whose JSON Schema is a string with this pattern and example."""
    return Field(json_schema_extra={"type": "string", "pattern": f"^{pattern}$", "examples": [example]})


SuccessConditionField = Annotated[
    Any, BeforeValidator(_parse_success_condition), _schema(_DEMAND, "result.height > 0")
]
ValueField = Annotated[Any, BeforeValidator(_value), _schema(_VALUE, "data.value == $word")]
JsonPathField = Annotated[str, Field(pattern=r"^[^\s$]+$")]
RateField = Annotated[Any, BeforeValidator(_rate), _schema(_RATE, "50/s")]


class RequestFields(Values):
    """The fields common to a workload's write and read requests."""

    http: Annotated[str, Field(pattern=r"^/\S*$")] | None = None
    """Path of the HTTP request, or of the JSON-RPC endpoint with ``rpc``."""
    post: Any = None
    """JSON body of the HTTP request."""
    body: Argument | None = None
    """Plain-text body of the HTTP request, instead of ``post``."""
    method: Annotated[str, Field(pattern=r"^[A-Z]+$")] | None = None
    """HTTP method. Default: POST with a body, otherwise GET."""
    rpc: Annotated[str, Field(min_length=1)] | None = None
    """JSON-RPC method to call."""
    params: list[Any] | dict[str, Any] | None = None
    """Parameters of the JSON-RPC call."""
    command: Annotated[list[Argument], Field(min_length=1)] | None = None
    """Command to run for each request: exit code 0 is success and 1 is refusal. Requires ``--allow-exec``."""
    program: Annotated[list[Argument], Field(min_length=1)] | None = None
    """Long-running client, one per node, that uses the line protocol described in ``send``. Requires
    ``--allow-exec``.
    """
    ok: SuccessConditionField | None = None
    """Condition that a successful response must meet. The JSON path starts at the response's root.

    For a plain-text response, compare the whole body: ``. == 'done'``. After any other text, the outcome is
    unknown.
    """
    errors: list[Annotated[str, Field(pattern=r"^\S+$")]] | None = None
    """JSON paths at which a non-zero value marks the response as an error."""
    ports: dict[str, PortField] | None = None
    """Ports by name; requests go to the first. Required with ``http`` and ``rpc``."""
    on: Literal["address"] | None = None
    """Sends requests to the node's IP address instead of 127.0.0.1."""
    tls: TlsField = None
    """Connects with TLS: ``true``, or a CA and a client certificate."""
    login: SecretFields | None = None
    """Source of ``user:password`` for HTTP basic authentication."""
    token: SecretFields | None = None
    """Source of a bearer token."""
    headers: dict[str, str | SecretFields] | None = None
    """HTTP request headers. Secret values must be ``{env: NAME}`` or ``{file: PATH}``."""
    env: dict[str, Argument | SecretFields] | None = None
    """Environment variables for ``command`` or ``program``."""


class SendFields(RequestFields):
    """A workload's write request, sent from inside each node's network namespace.

    Set one of ``use``, ``http``, ``rpc``, ``command`` and ``program``, as in ``{http: /put, post: {id: $key},
    ports: {api: 8080}}``. A 2xx response is a success, unless its JSON has an ``error`` or ``errors`` member,
    or it fails the checks in the fields ``ok`` and ``errors``.

    Requests can use ``$key`` (a unique alphanumeric key), ``$key_base64``, ``$key_hex``, ``$number`` (a
    sequence number) and ``$word`` (a random value from the seed). Write ``$$`` for a literal dollar sign.
    ``$number`` counts from 0 at each node, so only the key is unique in the run.

    A ``program`` reads the lines ``send KEY NUMBER WORD`` and ``find KEY`` on stdin. It replies with ``KEY
    ok``, ``KEY refused WHY``, ``KEY unknown WHY``, ``KEY found``, ``KEY missing`` or ``KEY twice``. It
    may first reply ``KEY accepted``, once the node has taken a write; that is no acknowledgement.

    A write is *acknowledged* if it succeeds. It is *refused* after status 4xx, a failed ``ok``, a non-zero
    path in ``errors``, or no connection. It is *unknown* after a timeout, status 5xx, a broken connection or
    an error in the body. Without ``ok``, these bodies are errors too: ``"ok": false``, ``"success": false``,
    ``"status": "error"``, and a JSON-RPC result that is ``false`` or has an ``error``.
    """

    use: str | None = None
    """Name of a preset. It accepts ``http`` (the path under which its requests go), ``ports``, ``on``,
    ``tls``, ``login``, ``token`` and ``headers``.
    """
    key: Annotated[SecretFields | None, BeforeValidator(_key_source)] = None
    """Source of a funded account's private key, in hexadecimal. Required by the preset ``evm``."""


class ReadFields(RequestFields):
    """A request that reads a write by its ``$key``, at all nodes or at those named by ``at``.

    Each write is read at up to 8 nodes per host, round-robin. Nodes that are stopped or have no quorum need
    not respond, but a stale response still counts. A reader on a different host from the writer learns the
    writer's latest key only once a second, so it can miss data that is stale for less than 2 s.
    """

    at: SetField | None = None
    """Nodes to read from. ``read`` falls back to ``find.at``. Default: all nodes."""
    value: ValueField | None = None
    """Expected value, optionally at a JSON path. Without it, only presence is checked."""


class LookupFields(ReadFields):
    """A workload's ``find`` request, which reads acknowledged writes back at the end of the run.

    With ``$key``, each write is requested separately. ``value: data.value == $word`` compares the value at a
    JSON path with the one that was sent. ``value: $word`` compares the whole response, a command's output, or
    the text after a program's ``KEY found``.

    With ``$height`` (``0x$height`` for hexadecimal), blocks are searched for keys, from the lowest height
    before the workload on. Block 0 is read only if an empty chain reports the height -1.
    ``value: $key=$number`` is then the text that a transaction must contain.

    Blocks are followed during the run, skipping empty slots, and read again at the end. Only the chain at the
    end counts: a write that a reorg dropped is lost, and a write that a reorg moved to another block is not a
    duplicate. Leave nodes that prune old blocks out of ``at``.

    A key is missing after status 404 or 410, a failed ``ok``, a JSON-RPC result of ``null`` or ``false``, an
    error such as "key not found", or the error that the node returned for a key that was never written. After
    any other failure, it is unknown whether the key is present. If a ``command`` exits with 0 for a key that
    was never written, its exit code 1 is such a failure.
    """

    within: DurationField = Duration(30)
    """How long a missing write may take to appear. A last round of lookups follows. It may take as long
    again, or 0.2 s per key up to five minutes.
    """
    coded: Literal["base64", "hex"] | None = None
    """Encoding in which blocks are searched for keys, in addition to plain text."""
    behind: Annotated[int, Field(ge=0, le=10_000)] = 0
    """Confirmation depth: a block counts only once this many blocks are above it. It is waived, with a
    caveat, for the last blocks of a chain that makes blocks only for transactions.
    """
    hash: Annotated[str, Field(min_length=1)] | None = None
    """JSON-RPC method that returns the ``$hash`` of the block at a height, such as ``getblockhash``."""
    counts: bool = False
    """Whether the ``program`` reports duplicates as ``KEY twice``."""


class RegisterReadFields(RequestFields):
    """The request that reads the register ``$key``.

    The register is empty if the response has status 404 or 410, fails ``ok``, or has nothing at ``value``.
    """

    value: JsonPathField | None = None
    """JSON path of the value, such as ``kvs.0.value``. Default: the whole response."""
    coded: Literal["base64", "hex"] | None = None
    """Encoding of the value in the response."""
    revision: JsonPathField | None = None
    """JSON path of the value's revision, for a ``cas`` that compares ``$revision`` instead of the value."""


class CasFields(RequestFields):
    """The request that writes ``$value`` to the register ``$key`` if its value is ``$expected``.

    It can use ``$expected_base64`` or ``$revision`` instead. A failed ``ok``, status 409 or status 412 means
    that the comparison failed.
    """


class RegisterFields(Values):
    """Makes a workload read, write and compare-and-set a few shared keys, for ``linearizable``.

    ``send`` is then the write of ``$value`` (or ``$value_base64``) to ``$key``. Keys are new in each run,
    and no value is written twice. Each node's client alternates between reading a random key and changing it,
    by a write or by a compare-and-set that expects the value last read. While a node serves nothing, its
    client writes to a spare key, so that a lost value is read before it is overwritten. These fields override
    those of a preset. ``serves`` and the statistics count a failed comparison as acknowledged.

    If ``send`` is a ``program``, one process per node gets all operations on standard input, as the lines
    ``read ID KEY``, ``write ID KEY VALUE`` and ``cas ID KEY EXPECTED VALUE``. It replies in any order with
    ``ID found VALUE`` or ``ID missing`` to a read, ``ID ok`` to a change, ``ID conflict`` if the comparison
    failed, or ``ID unknown WHY``. It must not retry a change that may have been applied.
    """

    keys: Annotated[int, Field(ge=1, le=MAX_KEYS)] = 3
    """Number of registers. Fewer keys mean more contention."""
    read: RegisterReadFields | None = None
    """Request that reads a register. Required unless ``send`` is a preset or a ``program``."""
    cas: CasFields | Literal[False] | None = None
    """Compare-and-set request, or ``false`` for none. Default: that of the preset or ``program``, if any."""


class WorkloadFields(Values):
    """Client requests that are sent from before the steady state until the end of the run.

    The workload is open-loop: a slow response does not delay the next request.

    Latency counts from the scheduled time, which avoids coordinated omission.

    Sending starts once all nodes respond. A warm-up then waits up to 30 s for each client's first response
    and 10 s for an acknowledgement; its latencies are not part of the baseline. Next, a self-test checks that
    ``find`` and ``read`` can read a write back. Seatrial waits up to ``find.within`` for the test of
    ``find``, and 10 s for that of ``read``; both tests keep trying during the run. A request that has passed
    its self-test stays trusted, even if all data is gone later.
    """

    short: ClassVar[str | None] = "send"
    send: str | SendFields
    """Write request, or a preset: ``transactions``, ``bitcoind``, ``cometbft``, ``etcd``, ``evm``,
    ``geth``, ``spacemesh``, ``etcd-register`` or ``consul-register``.
    """
    find: LookupFields | None = None
    """Request that reads acknowledged writes back at the end. A preset has its own, of which ``at``,
    ``within`` and ``behind`` can be overridden.
    """
    read: ReadFields | None = None
    """Request that reads each write from other nodes once it is acknowledged, for ``no_stale_read``."""
    register_: RegisterFields | None = Field(None, alias="register")
    """Reads and compare-and-sets of a few shared keys for ``linearizable``."""
    contracts: bool | None = None
    """With the preset ``evm``: also deploy and call contracts, and compare how the nodes and versions execute
    them. Up to three nodes receive these transactions, besides ``rate``. They use under a million gas a
    second, and each deployment needs a block with room for 1.7 million. Default: true in the standard gate,
    otherwise false.
    """
    rate: RateField | None = None
    """Total request rate across all nodes. Default: ``10/s``, or ``2/s`` with the preset ``spacemesh``."""
    to: SetField | None = None
    """Nodes that receive the requests, round-robin. Default: all nodes."""
    timeout: DurationField = Duration(5)
    """Request timeout. After a timeout the outcome is unknown: the write may have been applied. With the
    preset ``evm``, the default is 30 s, and with ``spacemesh`` 60 s.
    """
    name: NameField | None = None
    """Name by which predicates refer to the workload. Default: the preset's name, otherwise ``load``."""

    @model_validator(mode="before")
    @classmethod
    def _expand_short_form(cls, value: Any) -> Any:
        return {"send": value} if isinstance(value, str) else value
