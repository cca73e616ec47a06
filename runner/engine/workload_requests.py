"""Translates a scenario's workloads into agent requests for sending and read-back.

``runner.engine.workloads`` decides when to send them.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from importlib.util import find_spec
from math import ceil
from pathlib import Path
from typing import Any

import runner.workload
from faults.agent.workload.evm.operations import SUITES
from faults.agent.workload.keys import DOLLAR, MAX_FANOUT
from faults.fault import NodeInfo
from runner.engine.credentials import CredentialUnavailable, Substitute, credential_fields, resolve_credential
from runner.engine.observe import queries
from runner.engine.observe.polling import node_substitutions
from runner.networks.base import Driver, NetworkError, group_of
from runner.networks.discovery import with_node_ports
from runner.records.events.workloads import WorkloadEvent
from runner.workload.config import EVM_KEY, REQUEST_VARIABLES, SPACEMESH_API, RequestTemplate, Workload
from runner.workload.history import RELAY_S
from runner.workload.spacemesh import layout

PAIR_EVERY_S = 0.5
"""Each writer-reader pair is read this often, as far as the rate and ``MAX_FANOUT`` allow."""
_SIGNER = Path(runner.workload.__file__).with_name("evm_signer.py")
_EXTRAS = {"evm": ("btclib_secp256k1", "rlp", "Crypto"), "spacemesh": ("bech32", "blake3", "cryptography")}
_CURVE_ORDER = 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141


def first_searched_height(heights: Iterable[int]) -> int:
    """Return where a search for writes begins, given the nodes' heights before those writes.

    An empty chain of height -1 begins with block 0. Other chains may have no such block.
    """
    lowest = min(heights, default=1)
    return 0 if lowest < 0 else max(1, lowest)


def signing_problems(load: Workload, folder: Path) -> list[str]:
    """Return what keeps a workload from signing, as far as that is known before set-up has run."""
    extra = "evm" if load.send.signs else "spacemesh"
    if load.send.confirms and not all(map(find_spec, _EXTRAS[extra])):
        remedy = f"install Seatrial with its extra, seatrial[{extra}]"
        return [f"workload '{load.name}' signs transactions: {remedy}"]
    if not load.send.signs:
        return []
    try:
        _private_key(load.send, folder, str)
    except CredentialUnavailable:  # set-up may write the file
        pass
    except ValueError as error:
        source = load.send.ask.env[EVM_KEY]
        if "file" in source or source["env"] in os.environ:  # an unset variable has its own message
            return [f"'workload': {error}"]
    return []


def _private_key(request: RequestTemplate, folder: Path, substitute: Substitute) -> str:
    """Read the key that funds signed transactions. Raises CredentialUnavailable, ValueError."""
    source = request.ask.env[EVM_KEY]
    key = resolve_credential(source, folder, substitute)
    if not re.fullmatch(r"(0x)?[0-9a-fA-F]{64}", key) or not 0 < int(key, 16) < _CURVE_ORDER:
        name = source.get("env") or source["file"]
        raise ValueError(f"{name} does not hold a private key for 'key': expected 64 hexadecimal digits")
    return key


@dataclass
class RunningWorkload:
    """A running workload: one stream per node in ``senders``, read back at ``readers``.

    ``at`` is the run-clock time of the first request. Request i of stream k is due ``k / rate + i * every``
    later.
    """

    load: Workload
    prefix: str
    at: float
    timeout: float
    senders: tuple[str, ...]
    readers: tuple[str, ...]
    ids: list[str] = field(default_factory=list)
    """The workload's IDs at the agents: its name, plus one ID per hand-over."""
    acked: dict[str, list[str]] = field(default_factory=dict)
    """Node → the numbers that it acknowledged, as ranges."""
    undecided: dict[str, list[str]] = field(default_factory=dict)
    """Node → the numbers that it accepted without an acknowledgement, or whose outcome is unknown."""
    headers: dict[str, Any] = field(default_factory=dict)
    """Node → the HTTP headers in use."""
    read_at: tuple[str, ...] = ()
    """The nodes that ``read`` goes to."""
    several_hosts: bool = False

    @property
    def nodes(self) -> tuple[str, ...]:
        """All nodes that get requests."""
        return tuple(dict.fromkeys((*self.senders, *self.readers, *self.read_at)))

    @property
    def fanout(self) -> int:
        """The number of nodes at which each write is read, from 1 to ``MAX_FANOUT``.

        The aim is that every reading node reads one write of each writer every ``PAIR_EVERY_S`` seconds. For
        example, if a writer writes twice in that time and there are 6 reading nodes, each write is read at 3.
        """
        reader_count, write_interval_s = len(self.read_at), self.every
        reads_per_write = ceil(reader_count * write_interval_s / PAIR_EVERY_S)
        return max(1, min(MAX_FANOUT, reads_per_write))

    @property
    def every(self) -> float:
        """Seconds between two requests to a node."""
        return len(self.senders) / self.load.rate_hz

    @property
    def funding_s(self) -> float:
        """The time allowed for funding the senders. Spacemesh first makes no block for two epochs."""
        send = self.load.send
        return self.timeout * (8 if send.pays else 2 if send.signs else 0)

    def phase(self, node: str) -> float:
        """Return the offset of a node's stream from the first stream, in seconds."""
        return round(self.senders.index(node) / self.load.rate_hz, 9)

    def number(self, node: str, t: float) -> int:
        """Return the sequence number of the node's first request that is due at or after ``t``.

        Request i is due at the workload's start (``at``), plus the node's phase, plus i intervals
        (``every``).
        """
        return max(0, ceil((t - self.at - self.phase(node)) / self.every))

    def journal_fields(self) -> WorkloadEvent:
        """Return the fields of the ``workload`` event, which tells the judge how this workload runs."""
        find = self.load.find
        searches_blocks = find is not None and find.by_height
        detects_duplicates = find is not None and (find.by_height or find.counts)
        lookups = {"find": find, "read": self.load.read}
        lookups_that_compare_values = [name for name, lookup in lookups.items() if lookup and lookup.value]
        # The time in which the writes that are relayed between hosts reach every reading node.
        relay_to_all_readers_s = RELAY_S * ceil(len(self.read_at) / MAX_FANOUT) if self.several_hosts else 0.0
        fields: WorkloadEvent = {
            "load": self.load.name,
            "prefix": self.prefix,
            "every": self.every,
            "timeout": self.timeout,
            "at": self.at,
            "streams": {name: [stream, self.phase(name)] for stream, name in enumerate(self.senders)},
            "readers": list(self.readers),
            "walks": searches_blocks,
            "counts": detects_duplicates,
            "reads": self.load.read is not None,
            "about": self.load.about,
            "audits": True,  # the run ends with a final audit; old journals lack this key
            "values": lookups_that_compare_values,
            "read_at": list(self.read_at),
            "fanout": self.fanout,
            "rotation_s": relay_to_all_readers_s,
        }
        if self.load.send.confirms:
            fields["confirms"] = True
        if self.load.contracts:
            fields["suites"] = [*SUITES]
        if register := self.load.register:
            fields["register"] = {"keys": register.keys, "cas": register.cas is not None}
        return fields


class WorkloadRequests:
    """Builds workload requests for a driver's nodes. Relative paths resolve against ``folder``."""

    def __init__(self, driver: Driver, folder: Path) -> None:
        self._driver, self._folder = driver, folder
        self._substitutions = node_substitutions(driver, kept=REQUEST_VARIABLES)
        self._nodes = {node.name: node for node in driver.nodes}

    def load(
        self, sending: RunningWorkload, nodes: Iterable[str], start: int, of: Mapping[str, int]
    ) -> dict[str, Any]:
        """Return the fields of a ``load`` request, which runs the workload ``sending`` on these nodes.

        The result has these lists of per-node requests:

        - ``streams`` send the writes. ``of`` maps each sending node to the number of its first request.
        - ``walks`` search for the writes block by block, from the height ``start``. They do so even if
          another host has read those blocks, because detecting duplicates takes the whole chain.
        - ``finds`` look the writes up by key, for a workload that does not search blocks.
        - ``executions`` read how a node executes the contracts.
        - ``reads`` read the writes while the workload runs.

        Raises NetworkError.
        """
        load, nodes = sending.load, set(nodes)
        senders = [name for name in sending.senders if name in nodes]
        readers = [name for name in sending.readers if name in nodes]
        reads_blocks = load.find is not None and load.find.by_height
        block_readers = readers if reads_blocks else []
        key_readers = [] if reads_blocks else readers
        return {
            "streams": [self._stream(sending, name, of.get(name, 0)) for name in senders],
            "executions": [
                {"node": name, **self._http_fields(load.send, self._nodes[name], self._substitutions[name])}
                for name in (readers if load.contracts else ())
            ],
            "walks": [{**self.read_back_request(load, name), "from": start} for name in block_readers],
            "finds": [self.read_back_request(load, name) for name in key_readers],
            "reads": [
                {"node": name, **self.build(load.read, name)}
                for name in sending.read_at
                if load.read and name in nodes
            ],
            "fanout": sending.fanout,
            # A write is normally read at other nodes. A sole reading node must read its own writes too.
            "own_writes": len(sending.read_at) == 1,
        }

    def _stream(self, sending: RunningWorkload, node: str, first_number: int) -> dict[str, Any]:
        stream, count = sending.senders.index(node), len(sending.senders)
        fields = self.send_request(sending.load, node, count, stream)
        with_contracts = sorted({0, count // 2, count - 1}) if sending.load.contracts else []
        if stream in with_contracts:
            fields["evm"]["contracts"] = [with_contracts.index(stream), len(with_contracts)]
        return {
            "node": node,
            "stream": stream,
            "phase": sending.phase(node),
            "number": first_number,
            **fields,
        }

    def headers(self, load: Workload, node: str) -> list[Any]:
        """Return a node's request headers with its current credentials. Raises NetworkError."""
        return [self.build(request, node).get("headers") for request in load.requests]

    def send_request(self, load: Workload, node: str, streams: int = 1, stream: int = 0) -> dict[str, Any]:
        """Return the fields that tell an agent how to send a workload's writes to a node.

        A ``register`` workload also reads its keys, and may update them by compare-and-swap (``cas``). Those
        requests are included. ``streams`` is the number of nodes that get writes, and ``stream`` this node's
        index among them. Raises NetworkError.
        """
        fields, register = self.build(load.send, node), load.register
        if load.send.signs:
            fields["evm"] |= {"streams": streams, "behind": load.find.behind if load.find else 0}
        if load.send.pays:
            timeout_s = load.timeout.seconds(self._driver.network.units)
            banks = layout.bank_count(streams, load.rate_hz * timeout_s)
            funding = {"name": load.name, "banks": banks, "stream": stream, "streams": streams}
            fields["program"].append(json.dumps({"timeout_s": timeout_s, **funding}))
        if register is not None:
            paths = {"value_path": list(register.value), "revision_path": list(register.revision)}
            fields["register"] = {
                "keys": register.keys,
                "read": {**self.build(register.read, node), **paths, "coded": register.read.coded},
                "cas": self.build(register.cas, node) if register.cas else None,
            }
        return fields

    def read_back_request(self, load: Workload, node: str) -> dict[str, Any]:
        """Return the request that reads a workload's writes back from a node. Raises NetworkError."""
        assert load.find is not None
        fields = {"node": node, **self.build(load.find, node)}
        if load.find.by_height:
            # Blocks are scanned, with a confirmation depth and the encoding of the keys in them.
            fields |= {"behind": load.find.behind, "coded": load.find.coded}
            if load.find.ask.rpc == "eth_getBlockByNumber":
                fields["tip"] = {"jsonrpc": "2.0", "id": 1, "method": "eth_blockNumber", "params": []}
        if load.find.hash is not None:
            # The node serves blocks by hash, so the RPC method ``hash`` first resolves each height.
            fields["hash"] = {"jsonrpc": "2.0", "id": 1, "method": load.find.hash, "params": ["$height"]}
            # The agent uses one placeholder for both heights and hashes.
            fields["post"] = json.loads(json.dumps(fields["post"]).replace("$hash", "$height"))
        return fields

    def build(self, request: RequestTemplate, name: str) -> dict[str, Any]:
        """Return a request to the node ``name``. Raises NetworkError.

        Placeholders such as ``$key`` are left for the agent to fill in.
        """
        try:
            fields = self._transport_fields(request, self._nodes[name], self._substitutions[name])
            if request.signs:
                key = _private_key(request, self._folder, self._substitutions[name])
                fields["evm"] = {"env": {EVM_KEY: key, "EVM_SIGNER": _SIGNER.read_text()}}
        except (CredentialUnavailable, ValueError) as error:
            raise NetworkError(f"'workload': {error}") from None
        # The JSON path (``place``) at which a lookup returns the value, and the text expected there.
        if request.value is not None:
            fields["value"] = {
                "place": list(request.value.json_path),
                "text": request.value.text.replace("$$", DOLLAR),
            }
        if request.errors:
            fields["errors"] = [list(path) for path in request.errors]
        return fields

    def _transport_fields(
        self, request: RequestTemplate, node: NodeInfo, substitute_variables: Substitute
    ) -> dict[str, Any]:
        """Return the fields that say how to send a request: a command line, or an HTTP or RPC call."""
        if request.pays:
            http = self._http_fields(request, node, substitute_variables)
            host, path = http.get("host", "127.0.0.1"), http["path"].partition(SPACEMESH_API)[0]
            url = f"http://{f'[{host}]' if ':' in host else host}:{http['port']}{path}"
            return {"program": [*request.program, url], "python": True, "cwd": "/"}
        if request.program or request.ask.command:
            return self._command_fields(request, substitute_variables)
        return self._http_fields(request, node, substitute_variables)

    def _command_fields(self, request: RequestTemplate, substitute_variables: Substitute) -> dict[str, Any]:
        """Return the arguments, environment and working directory of a request's program or command."""
        query = request.ask  # the command, in the form of an observer's query
        env = {
            name: resolve_credential(value, self._folder, substitute_variables)
            for name, value in query.env.items()
        }
        if request.program:
            key, argv = "program", [substitute_variables(argument) for argument in request.program]
        else:
            substitute = _template_substitution(request, substitute_variables)
            key, argv = "command", [substitute(argument) for argument in query.command]
        return {key: argv, "env": env, "cwd": str(self._folder)}

    def _http_fields(
        self, request: RequestTemplate, node: NodeInfo, substitute_variables: Substitute
    ) -> dict[str, Any]:
        """Return the endpoint, content, success condition and credentials of an HTTP or RPC request."""
        query = request.ask  # the endpoint, in the form of an observer's query
        substitute = _template_substitution(request, substitute_variables)
        group = with_node_ports(group_of(self._driver.network, node.name), node.name)
        observer = queries.observer_of(query, group)
        # In a URL path, a literal dollar sign is percent-encoded.
        fields = {"port": observer.port, "path": substitute_variables(observer.path.replace("$$", "%24"))}
        fields |= queries.map_strings(observer.request, substitute)
        if query.rpc is not None:
            fields["rpc"] = True
        if request.body is not None:
            fields["body"] = substitute(request.body)
        if request.method is not None:
            fields["method"] = request.method
        if query.at_address and node.address:
            fields["host"] = node.address
        # The success condition: compare the value at a JSON path (``place``) of the response.
        if request.ok is not None:
            fields["ok"] = {
                "place": list(request.ok.json_path),
                "op": request.ok.op,
                "value": request.ok.value,
            }
        return fields | credential_fields(query, self._folder, substitute_variables)


def _template_substitution(request: RequestTemplate, substitute_variables: Substitute) -> Substitute:
    """Return a function that substitutes a node's variables in a text of the request.

    The text is expanded twice: the agent later fills in placeholders such as ``$key``. A literal dollar sign
    (``$$``) must survive both passes, so it is sent as the marker ``DOLLAR``. Block queries (``by_height``)
    do not use that marker.
    """
    if request.by_height:
        return substitute_variables
    return lambda text: substitute_variables(text.replace("$$", DOLLAR))
