"""Fields and validation of a single ``observe`` query.

``observe`` handles lists and presets, and converts queries to model values.
"""

from __future__ import annotations

import json
import re
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import TYPE_CHECKING, Annotated, Any, ClassVar, Literal, Protocol

from pydantic import AfterValidator, BeforeValidator, Field, ValidationError, WrapValidator, model_validator

from faults.fields import Duration, DurationField, NamesField, Values, as_list, format_value, problem
from runner.networks.description import Argument, FactName, Observe, PortField
from runner.networks.secret_fields import SecretFields
from runner.networks.tls import TlsField
from runner.observers.facts import points_of
from runner.observers.json_path import HTTP_STATUS, QUERIED_HEIGHT
from runner.observers.logs import groups
from runner.observers.peer_lists import OBSERVED_GRAPHS
from runner.observers.prometheus import InvalidSelector, parse_selector
from runner.scenario.document.parse_context import Context
from runner.scenario.problems import Loc

if TYPE_CHECKING:
    from runner.scenario.workloads.workload_fields import RequestFields

QUERY_KINDS = ("rpc", "grpc", "prometheus", "command", "program", "log", "http")
"""Query kinds in order of precedence. ``rpc`` precedes ``http``, which may give its path."""
_EXAMPLES = {
    "http": "{height: result.height}",
    "rpc": "{head: [number, hash]}",
    "grpc": "{height: block.height}",
    "prometheus": "{leader: etcd_server_has_leader}",
    "command": "{role: role}",
    "program": "{role: role}",
}
_KINDS_BY_KEY = {
    "post": ("http",),
    "accept": ("http",),
    "params": ("rpc", "grpc", "program"),
    "descriptors": ("grpc",),
    "messages": ("grpc",),
    "tls": ("http", "rpc", "grpc", "prometheus"),
    "http": ("http", "rpc"),
    "env": ("command", "program"),
    "on": ("http", "rpc", "grpc", "prometheus"),
    "headers": ("http", "rpc", "grpc", "prometheus"),
    "login": ("http", "rpc", "grpc", "prometheus"),
    "token": ("http", "rpc", "grpc", "prometheus"),
    "ports": ("http", "rpc", "grpc", "prometheus"),
    "facts": ("http", "rpc", "grpc", "prometheus", "command", "program"),
    "timeout": ("http", "rpc", "grpc", "prometheus", "command", "program"),
    "every": ("http", "rpc", "grpc", "prometheus", "command", "program"),
}
"""Optional key → the query kinds that accept it."""
_HEADER_NAME = re.compile(r"[A-Za-z0-9!#$%&'*+.^_`|~-]+")
HEADER_VALUE = re.compile(r"[\t -~]*")
_SECRET = re.compile(r"auth|cookie|key|token|secret|passw", re.IGNORECASE)
MIN_TIMEOUT_S, MAX_TIMEOUT_S = 0.01, 60.0
JsonPath = Annotated[str, Field(min_length=1)]
Point = Annotated[list[JsonPath], Field(min_length=2, max_length=2)]


class FactFields(Values):
    """Defines a fact under ``observe`` that needs more than one JSON path into the node's response.

    ``synced: {not: syncing}`` inverts a boolean. ``members: {set: validators}`` reads a list as a set.
    ``finalized: {each: blocks, point: [height, hash]}`` reads the height and hash of every block in a list.
    """

    not_: JsonPath | None = Field(default=None, alias="not")
    """JSON path of the boolean to negate."""
    set_: JsonPath | None = Field(default=None, alias="set")
    """JSON path of a list, or of a mapping for its keys. Order and duplicates are ignored. ``agree`` compares
    the members as JSON values, and a bound compares their number. Derived facts see a sorted list. A set over
    500,000 characters is unknown.
    """
    each: JsonPath | None = None
    """JSON path of a list of blocks."""
    point: Point | None = None
    """JSON paths of the height and the hash within each item of the list."""

    @model_validator(mode="after")
    def _one_meaning(self) -> FactFields:
        """Require exactly one form of fact: ``not``, ``set``, or ``each`` with ``point``."""
        set_fields = self.model_fields_set
        if set_fields not in ({"not_"}, {"set_"}, {"each", "point"}) or not all(
            getattr(self, name) for name in set_fields
        ):
            raise ValueError("write {not: PATH}, {set: LIST}, or {each: LIST, point: [HEIGHT, HASH]}")
        return self


def _single_error(value: Any, read: Callable[[Any], Any]) -> Any:
    """Replace pydantic's errors for each form of a fact with one message that lists all forms."""
    try:
        return read(value)
    except ValidationError:
        raise problem(
            "fact",
            "{v} is not a valid fact definition: write {forms}",
            v=format_value(value),
            forms="a JSON path (result.height), a point [HEIGHT, HASH], {not: PATH}, {set: LIST}, or "
            "{each: LIST, point: [HEIGHT, HASH]}",
        ) from None


def check_timeout(timeout: Duration) -> Duration:
    """Return a valid response timeout. Raises ValueError."""
    if not timeout.is_protocol and not MIN_TIMEOUT_S <= timeout.seconds() <= MAX_TIMEOUT_S:
        raise ValueError(f"invalid timeout {timeout.seconds():g}s: expected 10ms to {MAX_TIMEOUT_S:g}s")
    return timeout


def _check_status(status: Any) -> Any:
    if status not in ("4xx", "5xx") and (type(status) is not int or not 200 <= status < 600):
        raise problem("status", "{v} is not an HTTP status: write 503, 4xx or 5xx", v=format_value(status))
    return status


_Status = Annotated[int | Literal["4xx", "5xx"], BeforeValidator(_check_status)]
FactField = Annotated[JsonPath | Point | FactFields, WrapValidator(_single_error)]


class ObserveFields(Values):
    """Polls nodes for facts, with a preset (``observe: cometbft``), a custom query, or a list of both.

    A query uses one of ``http``, ``rpc``, ``grpc``, ``prometheus``, ``command``, ``program`` and ``log``.
    For example, ``{http: /status, ports: {rpc: 8000}, facts: {height: chain.height}}`` requests
    http://127.0.0.1:8000/status inside each node's network namespace. The first query of a list determines
    whether a node counts as responding. A group can have its own ``observe``. The topic ``facts`` lists the
    facts that need no query.

    A fact is a dotted JSON path (``peers.0.id``) or a JMESPath expression (``length(peers[?inbound])``).
    ``head: [height, hash]`` defines a point, ``synced: {not: syncing}`` negates a boolean, and ``finalized:
    {each: blocks, point: [height, hash]}`` extracts points from a list. Numeric and hexadecimal strings
    become numbers, and a list becomes its length. ``clock_error`` and facts that end in ``_age`` accept
    timestamps: dates, and Unix times from a field with a name such as ``timestamp`` or ``block_time``.
    A fact that is missing from a response becomes unknown, but ``led: leader != null`` becomes
    false.

    ``members: {set: "validators[].id"}`` defines a set. ``behind: layer - height`` computes a number with
    ``+``, ``-``, ``*``, ``/`` and ``%``, which need a space on each side.

    Expressions can use node variables: ``leads: leader == '$name'``. A list item with only ``facts`` derives
    new facts from the other queries: after ``{facts: {leads: leader == id}}``, ``where: leads`` selects the
    leader.

    A request with ``$height`` (``0x$height`` for hexadecimal) fetches blocks at heights that other nodes have
    reported: ``{rpc: getblockhash, params: [$height], facts: {head: [$height, .]}}``.

    ``$fact.NAME`` in a request is the node's latest value of a fact from an earlier item: ``{http:
    /epochs/$fact.epoch, facts: {votes: count}}``. The query is not sent while that fact is unknown.

    Secrets are read from ``{env: NAME}`` or ``{file: PATH}``, and are redacted from the output.
    """

    short: ClassVar[str | None] = "use"
    use: str | None = None
    """Name of a preset, or the path of a preset file."""
    without: NamesField | None = None
    """Facts of the preset to drop, such as ``[synced]``. Facts that the preset computes from them are dropped
    too. Verdicts list them as not checked, unless a query of your own defines them again.
    """
    http: Annotated[str, Field(pattern=r"^/\S*$")] | None = None
    """Path of the HTTP request, or of the JSON-RPC endpoint with ``rpc``. With ``use``, the path under which
    the preset's requests go, such as ``/ext/bc/C/rpc``.
    """
    post: Any = None
    """JSON body to send with POST."""
    accept: (
        Annotated[list[_Status], BeforeValidator(as_list, json_schema_input_type=_Status | list[_Status])]
        | None
    ) = None
    """Error statuses of ``http`` that count as a response, such as ``[503]``, ``5xx`` or ``4xx`` (without
    429). Facts are read from their body too, but no default replaces a field that it lacks. A fact can also
    be the status (``healthy: $http_status == 200``), or a body that is plain text (``.``). Default: 503 for
    your own queries after the first, unless they fetch a block by its height.
    """
    rpc: Annotated[str, Field(min_length=1)] | None = None
    """JSON-RPC method to call. Fact paths start inside its ``result``."""
    params: list[Any] | dict[str, Any] | None = None
    """Parameters of the JSON-RPC call or the ``program``, or the gRPC request message as JSON."""
    grpc: str | None = None
    """Unary or server-streaming gRPC method: ``package.Service/Method``. Fact paths use the field names of
    the ``.proto`` file; a stream is a list of messages. Requires the ``grpc`` extra. Enums are given by name
    and bytes in base64, and zero values are included. A field of an unknown type is left out, and an unknown
    ``Any`` has only its ``@type``. Credentials and ``headers`` are sent as metadata. The status ``NOT_FOUND``
    counts as HTTP status 404, and other errors count as HTTP errors. The node counts as unobserved after
    ``RESOURCE_EXHAUSTED``, an unknown method, invalid ``params``, or a stream that does not end in time.
    """
    descriptors: Annotated[str, Field(min_length=1)] | None = None
    """Path of a protobuf descriptor set for ``grpc``, from ``protoc --include_imports
    --descriptor_set_out=FILE``. Default: server reflection.
    """
    messages: Annotated[int, Field(ge=1, le=100_000)] | None = None
    """Number of messages after which a gRPC stream is cancelled. Each poll opens the stream again. Default:
    read until the stream ends.
    """
    prometheus: Annotated[str, Field(pattern=r"^/\S*$")] | None = None
    """Path of a Prometheus metrics endpoint. Each fact is a series (``bytes{dir="out"}``), a label's value
    (``build_info.version``), or ``absent(SERIES)``, which is true if a valid response has no such series.
    ``SERIES || 0`` gives a default in that case.
    """
    command: Annotated[list[Argument], Field(min_length=1)] | None = None
    """Command to run in the node's network namespace. It must print JSON, which may follow log lines, or
    key-value lines: ``height: 5``, ``height 5`` or ``height=5 peers=3``. Requires ``--allow-exec``. If a key
    repeats with different values, the last counts in lines such as ``height: 5`` or ``height=5``; in the
    other forms, the fact is unknown.
    """
    program: Annotated[list[Argument], Field(min_length=1)] | None = None
    """Long-running client in the node's network namespace, shared by the node's queries with the same
    arguments. For each poll, it reads the line ``query KEY``, followed by one word for each item of
    ``params``; an item that is not a word is sent as JSON. It writes one line: ``KEY ok RESPONSE``, ``KEY
    missing`` if there is no block at ``$height``, or ``KEY unknown WHY`` if the node did not respond. It may
    omit the key if it responds in order. It is restarted if it exits, or if a response is overdue by 10 s.
    Requires ``--allow-exec``.
    """
    log: Annotated[str, Field(min_length=1)] | None = None
    """Regular expression for the node's log. Named groups become facts: ``height=(?P<height>[0-9]+)``. More
    than 500 matching lines per second and node make checks of a whole window unknown.
    """
    ports: dict[str, PortField] | None = None
    """Ports by name; requests go to the first. Default: the preset's or the group's ports."""
    facts: dict[FactName, FactField] | None = None
    """Fact names, each with its path in the response."""
    graphs: dict[FactName, JsonPath] | None = None
    """Reported graphs by name, each with the path of the node's peer list: ``{mesh: "peers[].id"}``. Entries
    are IDs, addresses, multiaddrs or node names. Predicates select a graph with ``graph: mesh``. See the
    topic ``peer list``. Two nodes are linked if either lists the other. If all links were listed by both ends
    before a fault, both must list a link again.
    """
    id: JsonPath | None = None
    """Path of the node's own ID, as it appears in the peer lists of other nodes."""
    every: DurationField | None = None
    """Polling interval, from 10ms to 1h. Default: ``500ms``."""
    timeout: Annotated[DurationField, AfterValidator(check_timeout)] | None = None
    """Response timeout, at most 60s. A slow response counts as observed when its request was sent. An
    oversized response, status 429 or the timeout of a command or program makes the facts unknown, but the
    node does not count as unresponsive. Default: ``1s``, or ``3s`` for a command or program.
    """
    random: list[FactName] | None = None
    """Facts that rise at random intervals, such as ``[height, head]`` under proof of work. ``progress`` and
    ``stalled`` then allow for long gaps.
    """
    thousands: list[FactName] | None = None
    """Facts that are numbers with thousands separators (comma, underscore, apostrophe or space), such as
    ``35,689,685``. Other text, such as ``1,2,3`` or ``1,5``, makes them unknown. ``height`` and the heights
    of points need no entry. A ``log`` pattern must capture the separators: ``[0-9,]+``.
    """
    layer: FactName | None = None
    """Layer of the nodes, such as ``execution``. Facts and peers are compared only within a layer. It applies
    to all items of the list. A node has one layer. Beside ``use``, it replaces the preset's layer. Default:
    the preset's layer, for the preset's facts.
    """
    units: dict[FactName, FactName] | None = None
    """Units of the query's facts, such as ``{height: slot, finalized: epoch}``. Values in different units are
    never compared. All groups of a layer must use the same unit for a fact. If ``finalized`` has another unit
    than ``head``, checks on finality read the fact ``finalized_UNIT`` in the unit of ``head``; without that
    fact, ``fresh_final`` finds the block among the heads by its hash. The unit ``timestamp`` declares that
    the node reports an ``…_age`` fact as a Unix time. An upper limit on an age is unknown while its timestamp
    is over a minute in the future.
    """
    on: Literal["address"] | None = None
    """Sends requests to the node's IP address instead of 127.0.0.1."""
    tls: TlsField = None
    """Connects with TLS: ``true``, or a CA and a client certificate."""
    login: SecretFields | None = None
    """Source of ``user:password`` for HTTP basic authentication."""
    token: SecretFields | None = None
    """Source of a bearer token. Its file, like that of ``login``, is read again after status 401 or 403.
    """
    headers: dict[str, str | SecretFields] | None = None
    """HTTP request headers. Secret values must be ``{env: NAME}`` or ``{file: PATH}``."""
    env: dict[str, Argument | SecretFields] | None = None
    """Environment variables for ``command`` or ``program``."""

    @model_validator(mode="before")
    @classmethod
    def _expand_short_form(cls, value: Any) -> Any:
        return {"use": value} if isinstance(value, str) else value


def facts_of(fields: ObserveFields, raw: Mapping[str, Any]) -> dict[str, Any]:
    """Return the raw definitions of the facts that passed validation, by name."""
    return {name: raw["facts"][name] for name in fields.facts or {}} if "facts" in raw else {}


def request_of(fields: ObserveFields | RequestFields) -> Observe:
    """Extract the request that an observer query or a workload sends to a node.

    ``sent`` wraps the POST body in a tuple, so that a null body differs from no body.
    """
    login = fields.login.model_dump(exclude_none=True) if fields.login else None
    token = fields.token.model_dump(exclude_none=True) if fields.token else None
    return Observe(
        http=fields.http,
        sent=(fields.post,) if "post" in fields.model_fields_set else (),
        rpc=fields.rpc,
        params=[] if fields.params is None else fields.params,
        command=tuple(fields.command or ()),
        ports=fields.ports or {},
        at_address=fields.on is not None,
        headers=_plain_values(fields.headers),
        env=_plain_values(fields.env),
        tls=fields.tls,
        login=login,
        token=token,
    )


def query_request(fields: ObserveFields) -> Observe:
    """Extract the request of a query or a call, which has more kinds than that of a workload."""
    return replace(
        request_of(fields),
        command=tuple(fields.command or fields.program or ()),
        persistent=fields.program is not None,
        grpc=fields.grpc,
        descriptors=fields.descriptors,
        messages=fields.messages,
        prometheus=fields.prometheus,
    )


def _plain_values(fields: Mapping[str, str | SecretFields] | None) -> dict[str, Any]:
    """Convert headers or environment variables to plain data; a secret becomes its source mapping."""
    return {
        name: value if isinstance(value, str) else value.model_dump(exclude_none=True)
        for name, value in (fields or {}).items()
    }


def check(
    fields: ObserveFields,
    kind: str,
    raw: Mapping[str, Any],
    loc: Loc,
    ports: Mapping[str, int],
    context: Context,
    *,
    needs_facts: bool = True,
) -> None:
    """Check the fields of one query against each other.

    ``raw`` is the query as written at the document path ``loc``, and ``fields`` is its parsed form. ``kind``
    is one of ``QUERY_KINDS``, and ``ports`` are the nodes' declared ports. Problems go to ``context.report``.

    ``needs_facts`` is False for a ``request`` step, which follows the same rules but reads no facts.
    """

    def report(message: str, *keys: str, key: bool = True) -> None:
        """Report a problem at the field that ``keys`` lead to: at its key or, if not ``key``, its value."""
        context.report.add((*loc, *keys), message, key=key)

    remedy = "make 'observe' a list of two items" if needs_facts else "make two steps"
    check_request(fields, kind, raw, loc, context, split_remedy=remedy)
    _check_graphs(fields, kind, report)
    # A log query's facts come from its pattern instead.
    if kind != "log" and (*loc, "facts") not in context.report.dropped:
        _check_units(fields, report)
    if needs_facts and kind != "log" and not any(raw.get(key) for key in ("facts", "graphs", "id")):
        report(
            f"'{kind}' needs 'facts': map each fact to its path in the response, such as {_EXAMPLES[kind]}",
            key=False,
        )
    if kind not in ("log", "command", "program") and not (raw.get("ports") or ports):
        text = f"'{kind}' needs 'ports': the port to send requests to, such as {{rpc: 26657}}"
        context.report.add(loc, text, depends_on=("network.nodes.ports*",) if needs_facts else ())
    if kind == "log":
        _check_pattern(fields.log or "", report)
    if any(QUERIED_HEIGHT in argument for argument in fields.program or ()):
        report(f"a 'program' starts only once: move '{QUERIED_HEIGHT}' to 'params'", "program")
    if kind == "prometheus":
        _check_series(fields.facts or {}, report)
    if (*loc, "facts") not in context.report.dropped:
        _check_height_placeholder(fields, raw, kind, report)
    for name, path in facts_of(fields, raw).items():
        if HTTP_STATUS in str(path) and not ("accept" in raw and isinstance(path, str)):
            text = (
                f"'{HTTP_STATUS}' needs a plain fact, and the statuses to read: add 'accept: [5xx]' to 'http'"
            )
            report(text, "facts", name, key=False)
    for name in fields.thousands or ():
        if name not in (fields.facts or ()) and f"(?P<{name}>" not in (fields.log or ""):
            report(f"'{name}' is not a fact of this query: list the facts that have separators", "thousands")


def check_request(
    fields: ObserveFields, kind: str, raw: Mapping[str, Any], loc: Loc, context: Context, *, split_remedy: str
) -> None:
    """Check the keys that describe the request of a query or a call. The arguments are those of ``check``."""

    def report(message: str, *keys: str, key: bool = True) -> None:
        context.report.add((*loc, *keys), message, key=key)

    _check_keys_for_kind(raw, kind, report, split_remedy=split_remedy)
    if kind == "grpc":
        _check_grpc(fields, report)
    check_headers(fields, report)


def _check_keys_for_kind(
    raw: Mapping[str, Any], kind: str, report: Callable[..., None], *, split_remedy: str
) -> None:
    """Report the keys of the query ``raw`` that select a second kind of query, or apply only to other kinds.

    ``split_remedy`` tells the user how to split a query of two kinds.
    """
    # ``http`` is allowed beside ``rpc``, where it gives the endpoint's path.
    other_kinds = [
        other for other in QUERY_KINDS if other in raw and other != kind and (kind, other) != ("rpc", "http")
    ]
    for other in other_kinds:
        report(f"'{kind}' and '{other}' cannot be combined in one query: {split_remedy}", other)
    for key, kinds in _KINDS_BY_KEY.items():
        if key in raw and kind not in kinds and key not in other_kinds:
            report(f"'{key}' cannot be used with '{kind}', only with {' or '.join(kinds)}", key)


def _check_units(fields: ObserveFields, report: Callable[..., None]) -> None:
    """Report the units that a query declares for facts that it does not define."""
    for fact in fields.units or ():
        if fact not in (fields.facts or ()):
            text = f"'{fact}' is not a fact of this query: declare its unit beside its definition"
            report(text, "units", fact)


def _check_height_placeholder(
    fields: ObserveFields, raw: Mapping[str, Any], kind: str, report: Callable[..., None]
) -> None:
    """Report a query that requests a block by height, but does not extract that block from the response.

    Such a query has the placeholder ``QUERIED_HEIGHT`` in its request. One of its facts must then be a point:
    a pair [height, hash].
    """
    request_parts = [fields.http, fields.post, fields.params, fields.command]
    requests_by_height = QUERIED_HEIGHT in json.dumps(request_parts, default=str)
    if requests_by_height and fields.accept:
        report(f"'accept' cannot be used with '{QUERIED_HEIGHT}': status 404 means no such block", "accept")
    if requests_by_height and not points_of(facts_of(fields, raw)):
        report(
            f"'{QUERIED_HEIGHT}' queries a block, so one fact must be its "
            f"height and hash, such as head: [{QUERIED_HEIGHT}, "
            "hash]",
            kind,
        )


def _check_grpc(fields: ObserveFields, report: Callable[..., None]) -> None:
    if not re.fullmatch(r"\w+(\.\w+)*/\w+", fields.grpc or "", re.ASCII):
        report(f"{fields.grpc!r} is not a valid gRPC method: write package.Service/Method", "grpc", key=False)
    if isinstance(fields.params, list):
        report("'params' of a gRPC query must be a mapping of request fields, such as {height: 1}", "params")


def _check_graphs(fields: ObserveFields, kind: str, report: Callable[..., None]) -> None:
    """Report ``graphs`` or ``id`` in a query that returns no JSON, and graph names that are built in."""
    # Only 'log' and 'prometheus' queries return no JSON.
    if kind in ("log", "prometheus"):
        for key in ("graphs", "id"):
            if getattr(fields, key):
                report(f"'{key}' cannot be used with '{kind}': move it to a query that returns JSON", key)
    for name in fields.graphs or ():
        if name in OBSERVED_GRAPHS:
            report(f"'{name}' is a built-in graph: choose another name, such as 'peers'", "graphs", name)


class Credentials(Protocol):
    """The request fields that may hold secrets."""

    @property
    def headers(self) -> dict[str, str | SecretFields] | None:
        """HTTP headers by name."""

    @property
    def login(self) -> SecretFields | None:
        """User and password."""

    @property
    def token(self) -> SecretFields | None:
        """The bearer token."""


def check_headers(fields: Credentials, bad: Callable[..., None]) -> None:
    """Report headers that cannot be sent, and secrets that are written into the scenario.

    The callback ``bad`` takes a message and the keys that lead to the problem.
    """
    for name, value in (fields.headers or {}).items():
        if not _HEADER_NAME.fullmatch(name):
            bad(f"{name!r} is not a valid header name: use letters, digits and '-'", "headers", name)
        elif isinstance(value, str) and not HEADER_VALUE.fullmatch(value):
            text = f"header '{name}' has a line break or a non-ASCII character: write one line of ASCII"
            bad(text, "headers", name, key=False)
        elif isinstance(value, str) and _SECRET.search(name):
            text = (
                f"header '{name}' looks like a secret and would be copied into the run's folder: write "
                f"{{env: NAME}} or {{file: PATH}}"
            )
            bad(text, "headers", name, key=False)
    if fields.login is not None and fields.token is not None:
        bad("'login' and 'token' cannot be combined: use one authentication method", "token")


def _check_pattern(pattern: str, report: Callable[..., None]) -> None:
    """Report a ``log`` pattern that is not a valid regular expression, or that defines no valid facts.

    Each named group of the pattern defines a fact. In a scenario, ``$$`` stands for a literal ``$``.
    """
    try:
        group_names = groups(pattern.replace("$$", "$"))
    except re.error as error:
        report(f"invalid regular expression: {error}", "log", key=False)
        return
    if not group_names:
        report(
            "the 'log' pattern captures no fact: add a named group, such as (?P<height>[0-9]+)",
            "log",
            key=False,
        )
    for name in group_names:
        if not re.fullmatch(r"[a-z][a-z0-9_]*", name):
            report(
                f"'{name}' is not a valid fact name: use lowercase letters, digits and _", "log", key=False
            )


def _check_series(facts: Mapping[str, Any], report: Callable[..., None]) -> None:
    """Report Prometheus facts that are not valid series selectors."""
    for name, selector in facts.items():
        try:
            if not isinstance(selector, str):
                raise InvalidSelector("a Prometheus fact must be a single series: write the metric name")
            parse_selector(selector)
        except InvalidSelector as error:
            report(str(error), "facts", name, key=False)
