"""Descriptions of value types, and an example for every fault and predicate.

``explain`` shows them. Tests load the fault and predicate examples as scenarios.
"""

from __future__ import annotations

from collections.abc import Mapping

from runner.records.checks import STANDARD


def _checks(when: str) -> str:
    return ", ".join(f"``{name}``" for name, row in STANDARD.items() if row.when == when)


VALUES: Mapping[str, tuple[str, tuple[str, ...]]] = {
    "duration": (
        "A number with a unit: ms, s, m, h, or a protocol time unit defined in ``network.units``. Format 2 "
        "also has the unit ``deadline`` (see ``recovery``).",
        ("500ms", "10s", "2m", "1h", "2 layers", "1 epoch"),
    ),
    "moment": (
        "A start time on the timeline: a duration since the steady state, the start or end of a step, or "
        "the boundary of a protocol time unit. Protocol times need ``network.genesis``, except on the "
        "built-in network.\n\nFor a step whose start is known only at run time, ``seatrial plan`` shows an "
        "estimate. It assumes that unit 0 begins at the steady state, that a ``when`` condition holds at "
        "once, that ``after_recovery`` waits for the whole deadline, and that an activity or request takes "
        "until its timeout. With the same seed, the run chooses the same targets, unless its faults overlap "
        "differently. Targets that depend on facts or the peer graph are not predicted.",
        ("10s", "split + 5s", "end of split + 10s", "next epoch - 2 layers", "epoch 3"),
    ),
    "amount": (
        "A number of nodes: a count, a percentage (rounded to the nearest node) or a keyword. ``minority`` "
        "is the largest number below half, and ``majority`` the smallest above half. ``f`` is the most "
        "nodes that can fail without losing the quorum, and ``f+1`` is one more. A side of a partition can "
        "also be ``rest``. If the network declares ``participants``, amounts count participants. "
        "Keywords count and choose only nodes with stake, unless the selection has none.",
        ("3", "30%", "minority", "majority", "f", "f+1"),
    ),
    "bound": (
        "A comparison of a fact with a value. To test a boolean fact (1 or 0 in metrics), write only its "
        "name. A fact that identifies a node, such as ``leader``, is true for that node. "
        "A duration is compared as seconds, and a size (``512MiB``, ``900Mi``, ``1.5GB``) as bytes. "
        "For a fact in "
        "another unit, write a plain number. Text is compared without regard to case, and ordered like "
        "versions: ``v1.10`` follows ``v1.9``. The text ``1.10`` is a version if the name of the fact or of "
        "its field ends in ``version``, ``protocol`` or ``release``, and otherwise a number. "
        "A point is compared by its height, or tested for equality "
        "with a hash. Numbers, booleans and text are never compared with each other: ``seatrial check`` "
        "refuses such a comparison if it knows the fact's type, and otherwise the result is unknown.\n\n"
        "A limit can be relative to the same node's value before the first fault: ``before``, ``150% of "
        "before`` or ``2x before``, optionally plus or minus a number. This baseline is the median of the "
        "last ``hold``, or a counter's last value. A level that a fluctuating fact reached twice in the last "
        "30 s is the baseline for brief peaks. After ``==`` or ``!=``, write ``100% of before``, because "
        "``before`` alone is a text there. A node "
        "without one, such as a late joiner, is unknown. Any rise from 0 exceeds every percentage, so "
        "give small values an allowance. A ``before`` expectation cannot use a relative limit.",
        (
            *("height >= 100", "clock_error < 50ms", "memory < 512MiB", "components == 2", "synced"),
            *("open_files <= 150% of before", "finality_lag <= before + 2"),
        ),
    ),
    "offset": (
        ("A clock offset with a sign and a unit. A range gives each target a random value."),
        ("+30s", "-200ms", "-2s..+2s"),
    ),
    "drift": (
        ("A signed clock drift in parts per million. A range gives each target a random value."),
        ("+500ppm", "-100ppm..+100ppm"),
    ),
    "quantity": (
        "A percentage, size or rate. Packet probabilities and CPU limits use %, memory uses KiB, MiB or "
        "GiB, and disk throughput uses those units per second. Bandwidth uses kbit, mbit or gbit (decimal, "
        "per second). A resource limit can be a range, which gives each target a random value.",
        ("0.1%", "20%", "10%..30%", "512MiB", "1MiB/s", "10mbit"),
    ),
    "parameters": (
        "Named values that replace ``$name`` anywhere in the scenario. Override one with ``--param "
        "NAME=VALUE``. ``$(size-1)`` is integer arithmetic on them. Write ``$$`` for a literal dollar sign. "
        "If ``sweep`` maps a parameter's labels to values, the parameter is set to a label, and ``$name`` "
        "alone is that label's value. In a step, ``fault: $name`` adds the value's keys, and the value "
        "``none`` makes the step a control.",
        ("parameters: {lasting: 30s}", "for: $lasting"),
    ),
    "commands": (
        "Variables that are expanded for each node in ``run``, ``env``, ``files``, ``lists``, ``ready`` "
        "and ``setup``. They give the node's name, address, index (from 1), offset (from 0), zone, stake, "
        "data folder and named ports, the run directory, values stored by ``save``, and the group's "
        "``lists``. ``$NODE.VARIABLE`` is another node's value. With ``participants``, ``$participant`` is "
        "the number of the node's participant, and ``$GROUP.VARIABLE`` is the value of its partner in that "
        "group. ``$(…)`` is integer arithmetic with ``+ - * / %``. Write ``$$`` for a literal dollar sign. "
        "Before a letter, write ``${index}`` in a quoted string. A template in ``files`` leaves that form to "
        "the shell; there, ``${}`` ends a name: ``$index${}p``.",
        (
            "$name $address $index $offset $zone $stake $data $run $port_rpc",
            "run: [mynode, --listen, $address:7000, --data, $data, --peers, $peers]",
            "$n1.address",
            "http://$el.address:8551",
            "$(4*(participant-1))",
        ),
    ),
    "facts": (
        "Observed or computed values that comparisons and predicates can check.\n\nNodes report facts "
        "through ``observe``: numbers, booleans, strings and points. A point is a block's height and hash. "
        "Presets provide points, and so can your own query: ``head: [height, hash]``.\n\nThese facts need "
        "no ``observe``: a node's ``degree`` (connected peers) and ``restarts`` (since the steady state), "
        "and the graph's ``components``, ``diameter`` and ``edge_connectivity``. Nor do ``memory`` "
        "(bytes, without mapped files and the page cache), ``open_files`` (descriptors, including sockets) "
        "and ``threads``, which are sums over a node's processes, nor ``disk_usage`` (the size of its "
        "data folder). Four counters continue across restarts: ``cpu_time`` (seconds, with exited "
        "children), ``bytes_sent`` (to other nodes, without Seatrial's polls and workloads), "
        "``disk_written`` (without the log) and ``log_size`` (also across rotation). A value that the driver "
        "cannot measure is unknown: ``disk_usage`` without ``data``, a volume or a container's writable "
        "layer, and ``disk_written`` on a tmpfs. In a shared network namespace, ``bytes_sent`` misses "
        "what a connection sends after its last sample. A fact of the same name in ``observe`` "
        "replaces one of these eight, or ``finality_lag``, at all nodes.\n\nThese facts are "
        "derived from ``height``, ``head`` and ``finalized``, unless the node reports them: ``lag`` "
        "(blocks behind the highest node), ``finality_age`` (time since ``finalized`` advanced), "
        "``finality_lag`` (from ``finalized`` to the head, in the head's unit), "
        "``reorg_depth`` (the most blocks that the node replaced at once in the window) and "
        "``fork_depth`` (the larger of ``reorg_depth`` and the shorter branch of a current fork). Both "
        "depths need ``head`` as a point. They miss blocks that come and go between two polls, so poll once "
        "per block. Skipped heights make a depth a range, and a bound inside that range is unknown."
        "\n\nSeatrial observes three graphs: ``sockets`` has all open TCP "
        "connections, ``overlay`` has those whose ends can reach each other, and ``reach`` is network "
        "reachability. Graph facts use ``overlay``, except that ``components`` uses ``reach`` in a "
        "``during`` expectation. UDP traffic adds edges to the first two (see ``udp``), and ``observe`` "
        "can add graphs from the nodes' own peer lists.",
        ("height >= 100", "degree >= 2", "components == 2", "{connected: {graph: reach}}"),
    ),
    "expression": (
        "The definition of a fact under ``observe``: a dotted path, a JMESPath expression, or arithmetic. "
        "The path ``.`` is the whole response. ``base64_to_hex(PATH)`` converts protobuf bytes, and keeps "
        'text that is not base64.\n\n``"41"``, ``0x29`` and ``41.0`` become numbers, and ``"true"`` a '
        "boolean. Numbers of 2⁶⁴ or more stay strings. Timestamps are in RFC 3339 or Unix time; "
        "``clock_error`` has a resolution of 5 ms.\n\nArithmetic has ``+``, ``-``, ``*``, ``/``, ``%``, "
        "parentheses and one comparison. Put a space on each side of an operator, because ``a-b`` is a "
        "valid key. Operands are numbers, paths and JMESPath calls; a point counts as its height. "
        "Arithmetic inside a JMESPath call, or beside ``&&`` and ``||``, needs a derived fact of its own. A "
        "missing operand or a zero divisor makes the fact unknown.\n\nIf the field ``state`` is missing or "
        "``null``, then ``state != 'syncing'``, ``!state`` and ``length(state)`` are unknown. ``state == "
        "'a' && ready`` is false if ``ready`` is false, and otherwise unknown; ``||`` works likewise. A "
        "filter such as ``peers[?state == 'up']`` is unknown if any peer lacks ``state``. Test for presence "
        "with ``state != null`` or ``[?state]``. Where protobuf JSON omits zero values, give a default: "
        "``state || 'idle'``. With ``state || null``, the fact is unknown, but ``seatrial probe`` does not "
        "report it as missing.\n\nA JSON-RPC error yields no facts. If a response has an ``error`` or "
        "``errors`` field, or a gRPC ``code`` and ``message``, only facts that refer to a field of that "
        "response are read.",
        (
            "result.peers.0.id",
            "length(peers[?inbound])",
            "layer - height <= 2",
            "(state || 'idle') == 'idle'",
        ),
    ),
    "fact parameter": (
        "``$fact.NAME`` in a query's ``http``, ``prometheus``, ``post``, ``params`` or ``command`` is the "
        "same node's latest value of a fact from an earlier item. The query follows that item's "
        "response in the same poll. If the item has a longer ``every``, facts that change only with the "
        "value are as old as it is. While the value is unknown, the query is not sent and its facts are "
        "unknown.\n\nAs a "
        "whole string in ``post`` or ``params``, the value keeps its type; a point counts as its height. "
        "``0x$fact.NAME`` writes an integer in hexadecimal. In a path, the value is percent-encoded. In a "
        "``command``, it must be one plain word that does not start with ``-``; otherwise the query is not "
        "sent.",
        ("http: /epochs/$fact.epoch", "params: [0x$fact.height]"),
    ),
    "absent": (
        "A Prometheus fact that is true if no series matches a selector. A series with the value 0 is "
        "present. ``SERIES || 0`` has the default 0 whenever ``absent`` would be true. "
        "The fact is unknown if the scrape fails, or if its response has neither a ``# TYPE`` line "
        "nor a series that the query selects.\n\nExporters omit a labelled metric until its first use, so "
        "Seatrial cannot validate the name. Instead, the fact is unknown while the response has a series "
        "that nearly matches. A name that the response does not declare nearly matches if it differs by one "
        "typing error, its case, its suffix, the order of its words or a missing namespace. A label nearly "
        "matches if its value has one typing error, or appears under another label name. Different "
        "numbers, and words under five letters, are not typing errors. If the similar series really is a "
        "different one, select it in another fact of the same query.\n\nAn entirely wrong name is always "
        "absent, and so is a misspelt one if the exporter writes no ``# TYPE`` lines. To be sure, provoke "
        "the metric once and see the expectation fail. Quote a name with special characters inside the "
        "braces; it also matches the escaped spelling, such as ``p2p_rejects``.",
        ('absent(rejects_total{kind="block"})', 'absent({"p2p.rejects", kind="block"})'),
    ),
    "peer list": (
        "The value at a path in ``observe.graphs``: a list, a mapping with the entries as keys, or text "
        "separated by commas or spaces.\n\nAn entry is matched to a node by its ``id``, and otherwise by "
        "its IP address or name. Ports, relays in a multiaddr, and the case and ``0x`` of hexadecimal IDs "
        "are ignored. So are peers outside the network under test. The ``id`` and the list may come from "
        "different queries.\n\nA list is unknown if its query fails, its response is overdue or predates "
        "the window, or its path is missing or ``null``. For an API that omits empty lists, give a default "
        "as in the last example. A list is also unknown if an entry matches several nodes or is only a "
        "loopback address, or if an ID matches no node while a running node has not reported its own ID. If "
        "no entry of a graph has ever matched a node, all its lists are unknown: check the path and the "
        "encoding.",
        (
            "12D3KooW…",
            "10.0.0.2:8333",
            "/ip4/10.0.0.2/udp/4001/quic-v1/p2p/12D3KooW…",
            "enode://ab12@10.0.0.2:30303",
            "n2.chain.svc:26656",
            'graphs: {peers: "peers || `[]`"}',
        ),
    ),
    "timeline": (
        "The list of steps; each step injects one fault. In format 2, a step without ``at`` and ``when`` "
        "begins when the network has recovered from the steps above it. See ``step`` and ``moment``.",
        ("timeline: [{for: 20s, partition: halves}, {for: 10s, kill: {pick: f}}]",),
    ),
    "seed": (
        "The random seed; the same seed selects the same targets. Without it, each run and plan uses a "
        "random seed. ``--seed`` overrides it.",
        ("seed: 7",),
    ),
    "provider": (
        "The implementation of a Chaos Toolkit activity or probe: a Python function, a program or an HTTP "
        "request.",
        (
            "{type: python, module: chaosaddons.utils.idle, func: idle_for, arguments: {duration: 2}}",
            "{type: process, path: ./drain.sh, arguments: [n1], timeout: 9}",
            "{type: http, url: 'http://127.0.0.1:80', timeout: 3}",
        ),
    ),
    "tolerance": (
        "The expected result of a ``probe``, in Chaos Toolkit syntax: a value, a list of values, or a "
        "mapping that defines a comparison. A plain value is compared with the HTTP status or the exit "
        "code.",
        (
            "200",
            "[200, 204]",
            "{type: regex, target: body, pattern: ready}",
            "{type: range, range: [1, 5]}",
        ),
    ),
    "steady state": (
        "The healthy state that the network must reach before any fault is injected. The timeline starts "
        "(t = 0) once the standard checks and every ``before: faults`` expectation have held for their "
        "``hold`` period.",
        ("{before: faults, that: height >= 100, within: 60s, hold: 3s}",),
    ),
    "standard checks": (
        "The checks that a scenario in format 2 applies without any ``expect``. Each applies if the network "
        "provides its facts, workload or quorum; otherwise the verdict lists it as not checked.\n\nBefore "
        f"the faults and after each fault: {_checks('recovery')}. At all times: {_checks('always')}."
        "\n\n``seatrial plan`` lists the checks of a scenario. See also ``recovery`` and ``waive``.",
        ("seatrial: 2",),
    ),
    "recovery": (
        "The deadline by which the network must meet the standard checks again after a fault. Set it in the "
        "network, or in the scenario, which takes precedence.\n\nThe default is the longest of: the "
        "preset's deadline, or else 90 s; six times the longest normal pause between blocks; and an explicit "
        "``ready.within``. A healthy trial continues once the checks have held for about 5 s. The duration "
        "unit ``deadline`` has the deadline's length. The unit ``failover`` is the longest time for which a "
        "healthy quorum may be out of service during a fault.",
        ("recovery: 45s", "recovery: 4 epochs", "for: 0.5 deadlines"),
    ),
    "leak": (
        "The delay between the command to inject a fault and its full effect, or the time for which a "
        "restarted node escaped the fault, if longer. A run's summary shows it as 'injection lag', and "
        "verdict.json as ``leaked_s``.",
        (),
    ),
    "not": (
        "Negates a predicate or comparison; an unknown result stays unknown. A list is a logical AND, so "
        "the second example means 'up or synced'. For a condition on each node, ``not`` means 'not all "
        "nodes': write ``share: none`` for 'no node'.",
        ("{not: {log: panic}}", "{not: [{not: up}, {not: synced}]}"),
    ),
    "define": (
        "Named conditions that can be reused wherever a predicate is accepted.",
        ("define: {healthy: [connected, {agree: head}]}", "that: healthy"),
    ),
}
FAULTS: Mapping[str, str] = {
    "activity": "{at: 10s, activity: {provider: {type: process, path: ./drain.sh, timeout: 9}}, name: drain}",
    "backup": "{at: 10s, for: 2s, backup: n1}",
    "churn": "{at: 10s, for: 5m, churn: {leave: 10%/m, join: 10%/m}}",
    "clock": "{at: 10s, for: 20s, clock: {pick: minority, offset: +30s}}",
    "crash_point": "{at: 10s, for: 5s, crash_point: {of: n1, call: fsync, files: '*.wal', nth: 3}}",
    "cut": "{at: 10s, for: 20s, cut: {from: n1, to: n2}}",
    "damage": "{at: 10s, for: 2s, damage: {of: n1, files: '*.wal', truncate: 100}}",
    "dns": "{at: 10s, for: 20s, dns: {of: [n1, n2], fail: [api.example.com]}}",
    "eclipse": "{at: 10s, for: 60s, eclipse: {of: n7, peers: [n1, n2]}}",
    "fsync": "{at: 10s, for: 20s, fsync: {of: n1, delay: 200ms}}",
    "interrupt_start": "{at: 10s, for: 60s, interrupt_start: n1}",
    "isolate": "{at: 10s, for: 20s, isolate: {pick: 1}}",
    "kill": "{at: 10s, for: 20s, kill: {pick: minority}}",
    "link": "{at: 10s, for: 20s, link: {of: n1, delay: 100ms, jitter: 10ms, loss: 2%}}",
    "overload": "{at: 10s, overload: rate}",
    "partition": "{at: 10s, for: 20s, partition: {sides: {small: 30%, big: rest}}, name: split}",
    "pause": "{at: 10s, for: 20s, pause: {pick: 20%}}",
    "power_loss": "{at: 10s, for: 5s, power_loss: {pick: minority}}",
    "request": "{at: 10s, request: {of: n1, http: /admin/compact, post: {}, ports: {admin: 8080}}}",
    "reset": "{at: 10s, reset: {between: [n1, nodes]}}",
    "restart": "{at: 10s, restart: nodes, roll: 10s}",
    "start": "{at: 10s, start: joiners}",
    "starve": "{at: 10s, for: 60s, starve: {pick: 33%, cpu: 20%, disk: 1MiB/s}}",
    "byzantine": "{at: 10s, byzantine: {pick: f}}",
    "twins": "{at: 10s, for: 30s, twins: {of: [n4], spares: spares, keys: [validator.key]}}",
    "upgrade": "{at: 10s, upgrade: {of: nodes, to: v2}, roll: {next: synced, within: 30s}}",
}
PREDICATES: Mapping[str, str] = {
    "agree": "{after: split, within: 15s, that: {agree: head}}",
    "available": "{always: {available: {within: 20s, fact: height}}}",
    "connected": "{after: split, within: 15s, that: connected}",
    "degree_recovers": "{after: split, within: 30s, that: {degree_recovers: {to: 80%}}}",
    "eclipsed": "{always: {not: {eclipsed: {of: n3, peers: [n1, n2]}}}}",
    "fresh_final": "{after: split, within: 30s, that: fresh_final}",
    "included": "{after: split, within: 15s, that: {included: {share: 99%, latency: 10s}}}",
    "isolated": "{during: split, that: {isolated: {share: none}}}",
    "linearizable": "{always: linearizable}",
    "log": "{always: {not: {log: panic}}}",
    "matches_model": "{during: split, within: 2s, that: matches_model}",
    "never_back": "{always: {never_back: finalized}}",
    "no_conflict": "{always: {no_conflict: finalized}}",
    "propagates": "{always: {propagates: {match: 'received ([0-9a-f]+)', latency: 1s}}}",
    "no_crash": "{always: no_crash}",
    "no_cut_vertex": "{before: faults, that: no_cut_vertex}",
    "no_stale_read": "{always: no_stale_read}",
    "nothing_lost": "{always: nothing_lost}",
    "nothing_twice": "{always: nothing_twice}",
    "prefix_intact": "{after: split, within: 15s, that: prefix_intact}",
    "probe": "{always: {probe: {name: api, tolerance: 200, provider: {type: http, url: 'http://127.0.0.1:80'}}}}",
    "progress": "{after: split, within: 15s, that: {progress: height}}",
    "serves": "{during: split, that: {serves: {of: split.b, each: true, percentile: 95, latency: 1s}}}",
    "stalled": "{during: split, within: 3s, that: {stalled: finalized}}",
    "up": "{after: split, within: 5s, that: up}",
}
