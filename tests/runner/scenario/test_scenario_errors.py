"""Each scenario error yields one helpful message at the correct line and column.

In the test texts, ``«`` marks the expected position.
"""

from __future__ import annotations

import pytest

from runner.scenario import load
from tests.runner.scenario.scenario_texts import NETWORK, marked, scenario

SPLIT = "{at: 10s, for: 20s, partition: halves, name: split}"
TWO = "network:\n  driver: local\n  nodes:\n    - {group: a, names: a, count: 2, use: devnet}\n"


def linked(items: str, zones: str | None = None) -> str:
    """A network with these items of ``links``, the nodes' zones as given."""
    more = f", zones: {zones}" if zones else ""
    return NETWORK.replace("}}", more + "}, links: [" + items + "]}")


STEPS = {
    "unknown fault": ("{at: 1s, for: 5s, «kil: {pick: 1}}", "did you mean 'kill'?"),
    "an activity by the toolkit's name": ("{at: 1s, «action: {provider: «x}}", "did you mean 'activity'?"),
    "unknown key of a step": ("{at: 1s, «fro: 5s, kill: n1}", "did you mean 'for'?"),
    "unknown key of a fault": ("{at: 1s, for: 5s, kill: {«pik: 1}}", "did you mean 'pick'?"),
    "field beside its fault": ("{at: 1s, for: 5s, kill: {pick: 1}, «wipe: true}", "belongs under 'kill'"),
    "a rate without a unit of time": ("{at: 1s, for: 5s, churn: {leave: «10%/min}}", "write 10%/m"),
    "a rate of nobody": ("{at: 1s, for: 5s, churn: {leave: «0/s}}", "selects no nodes"),
    "a rate that is nobody in this time": ("{at: 1s, for: 5s, churn: «1%/m}", "rounds to zero nodes"),
    "churn of nothing": ("{at: 1s, for: 5s, churn: «{wipe: true}}", "give 'leave' or 'join'"),
    "churn to the end": ("{at: 1s, for: rest, churn: «2/s}", "needs a finite duration in 'for'"),
    "more leave than there are": ("{at: 1s, for: 5s, churn: «{leave: 99}}", "99 nodes would leave"),
    "churn one after another": ("{at: 1s, for: 20s, churn: 1/s, «roll: 5s}", "schedules its own targets"),
    "an upgrade where there are no versions": (
        "{at: 1s, upgrade: {of: n1, to: «v2}}",
        "no group of nodes has 'versions'",
    ),
    "an upgrade without a version": ("{at: 1s, upgrade: «{of: n1}}", "'to' is missing"),
    "an upgrade that stays and flaps": ("{at: 1s, upgrade: {of: n1, to: «v2}, «flap: 4s}", "v"),
    "key given twice": ("{at: 1s, for: 5s, «for: 6s, kill: n1}", "given twice, first on line 4"),
    "unit missing": ("{at: 1s, for: «5, kill: n1}", "did you mean 5s?"),
    "unit of another language": ("{at: 1s, for: «5sec, kill: n1}", "did you mean 5s?"),
    "two units": ("{at: 1s, for: «1m30s, kill: n1}", "write 'for: 90s'"),
    "minutes and seconds": ("{at: «12:30, for: 5s, kill: n1}", "not a duration"),
    "unknown protocol unit": ("{at: 1s, for: «2 layrs, kill: n1}", "did you mean 'layers'?"),
    "blocks as time": ("{at: 1s, for: «10 blocks, kill: n1}", "halted chain"),
    "no sign": ("{at: 1s, for: 5s, clock: {offset: «30s}}", "sign"),
    "no unit of drift": ("{at: 1s, for: 5s, clock: {drift: «500}}", "+500ppm"),
    "range upside down": ("{at: 1s, for: 5s, clock: {offset: «+2s..-2s}}", "lower end first"),
    "strobe without every": ("{at: 1s, for: 5s, clock: «{strobe: 200ms}}", "every"),
    "yes for true": ("{at: 1s, for: 5s, kill: {of: n1, wipe: «yes}}", "true or false"),
    "on for true": ("{at: 1s, for: 5s, clock: {freeze: «on}}", "true or false"),
    "unknown shape": ("{at: 1s, for: 5s, partition: «halvs}", "did you mean 'halves'?"),
    "sides as a shape": ("{at: 1s, for: 5s, partition: «[50%, 50%]}", "{sides: [50%, 50%]}"),
    "a space before a unit": ("{at: 1s, for: «5 s, kill: n1}", "without the space: 5s"),
    "a space before a sign": ("{at: 1s, for: 5s, kill: {pick: «30 %}}", "without the space: 30%"),
    "a dash of a word processor": ("{at: 1s, for: 5s, clock: {offset: «–200ms}}", "en dash, U+2013"),
    "the beginning of names": ("{at: 1s, for: 5s, kill: «n}", "write 'n*'"),
    "unknown word of an amount": ("{at: 1s, for: 5s, kill: {pick: «most}}", "minority, majority"),
    "rest outside of sides": ("{at: 1s, for: 5s, kill: {pick: «rest}}", "rest"),
    "unknown order": (
        "{at: 1s, for: 20s, heal: {over: 5s, order: «sorted}, isolate: {pick: 2}}",
        "random, listed, reverse",
    ),
    "unknown node": ("{at: 1s, for: 5s, kill: [n1, «n9]}", "no node, group or step 'n9'"),
    "unknown group": ("{at: 1s, for: 5s, kill: {of: «node}}", "did you mean 'nodes'?"),
    "pattern that fits nobody": ("{at: 1s, for: 5s, kill: «v*}", "begins with 'v'"),
    "pattern of another kind": ("{at: 1s, for: 5s, kill: «n?}", "a pattern must be"),
    "a share that is nobody": ("{at: 1s, for: 5s, kill: {of: n1, pick: «30%}}", "rounds to zero nodes"),
    "more than there are": ("{at: 1s, for: 5s, kill: {pick: «9}}", "only 5"),
    "everybody by pick": ("{at: 1s, for: 5s, kill: {pick: «5}}", "omit 'pick'"),
    "a zone that nobody is in": ("{at: 1s, for: 5s, kill: {zone: «mars}}", "no node matches"),
    "a node on no side": ("{at: 1s, for: 5s, partition: {sides: «[1, 2]}}", "no side"),
    "a node on two sides": ("{at: 1s, for: 5s, partition: {sides: «{x: n1, y: [n1, n2], z: rest}}}", "n1"),
    "no short form": ("{at: 1s, for: 5s, eclipse: «n1}", "takes a mapping of its fields: {of, peers"),
    "a list that is too short": ("{at: 1s, for: 5s, cut: {between: «[n1]}}", "item 2 is missing"),
    "no time": ("{at: 1s, «kill: n1}", "needs a duration"),
    "until without for": ("{at: 1s, until: height >= 9, «kill: n1}", "'for'"),
    "time of what is momentary": ("{at: 1s, «for: 5s, restart: n1}", "is instantaneous"),
    "flap of what is momentary": ("{at: 1s, «flap: 5s, restart: n1}", "is instantaneous"),
    "two faults": ("{at: 1s, for: 5s, kill: n1, «pause: n2}", "a step takes one fault"),
    "no fault": ("«{at: 1s, for: 5s}", "needs one fault"),
    "when without within": ("{«when: height >= 3, for: 5s, kill: n1}", "'within'"),
    "within without when": ("{at: 1s, «within: 3s, for: 5s, kill: n1}", "'when'"),
    "not a mapping": ("«kill n1", "a step must be a mapping"),
    "bad name": ("{at: 1s, for: 5s, kill: n1, name: «Big}", "did you mean 'big'?"),
    "name of a node": ("{at: 1s, for: 5s, kill: n1, name: «n2}", "already the name of a node"),
    "reserved name": ("{at: 1s, for: 5s, kill: n1, name: «faults}", "reserved word"),
    "name of an amount": ("{at: 1s, for: 5s, kill: n1, name: «minority}", "reserved word"),
    "name of a unit": ("{at: 1s, for: 5s, kill: n1, name: «layer}", "reserved word"),
    "two moments": ("{at: «5s - 10s, for: 5s, kill: n1}", "two durations"),
    "unknown boundary": ("{at: «next epoch, for: 5s, kill: n1}", "no unit 'epoch'"),
    "own end": ("{at: «end of x, for: 5s, kill: n1, name: x}", "itself in 'at'"),
    "own targets": ("{at: 1s, for: 5s, kill: «x, name: x}", "itself in its targets"),
    "lasts no time": ("{at: 1s, for: «0s, kill: n1}", "longer"),
    "flap that is always on": (
        "{at: 1s, for: 20s, flap: «{every: 4s, for: 4s}, kill: n1}",
        "less than 'every'",
    ),
    "flap longer than the step": ("{at: 1s, for: 3s, flap: «4s, kill: n1}", "longer than the step"),
    "trials overlap": ("{at: 1s, for: 30s, repeat: «{times: 3, every: 20s}, kill: n1}", "overlap"),
    "onset longer than the step": (
        "{at: 1s, for: 5s, onset: «5s, isolate: {pick: 2}}",
        "must be shorter than 'for'",
    ),
    "roll and flap": ("{at: 1s, for: 5s, roll: 2s, «flap: 2s, kill: {pick: 2}}", "cannot be combined"),
    "roll without patience": ("{at: 1s, for: 5s, «roll: {next: synced}, kill: {pick: 2}}", "'within'"),
    "heal of what never ends": ("{at: 1s, for: rest, «heal: 5s, kill: {pick: 2}}", "never ends"),
    "link without a condition": ("{at: 1s, for: 5s, link: «{of: n1}}", "at least one of delay, jitter"),
    "link without fields": ("{at: 1s, for: 5s, link: «n1}", "takes a mapping of its fields"),
    "link with two selections": (
        "{at: 1s, for: 5s, link: «{of: n1, from: n1, to: n2, delay: 1ms}}",
        "'of' selects all links",
    ),
    "link that is forgotten to end": ("{at: 1s, «link: {of: n1, delay: 40ms}}", "needs a duration"),
    "delay without unit": ("{at: 1s, for: 5s, link: {delay: «40}}", "write 'delay: 40ms'"),
    "jitter over delay": ("{at: 1s, for: 5s, link: {delay: 40ms, «jitter: 50ms}}", "more than the delay"),
    "jitter alone": ("{at: 1s, for: 5s, link: {«jitter: 50ms}}", "give 'delay' as well"),
    "reorder alone": ("{at: 1s, for: 5s, link: {«reorder: 5%}}", "give 'delay' as well"),
    "loss of all": ("{at: 1s, for: 5s, link: {loss: «100%}}", "use the fault 'cut'"),
    "loss without unit": ("{at: 1s, for: 5s, link: {loss: «5}}", "write 5% or 0.1%"),
    "rate in other words": ("{at: 1s, for: 5s, link: {rate: «10Mbps}}", "did you mean 10mbit?"),
    "a range on a link": ("{at: 1s, for: 5s, link: {delay: «10ms..20ms}}", "use 'jitter' to vary it"),
    "unknown field of a link": ("{at: 1s, for: 5s, link: {«dely: 10ms}}", "did you mean 'delay'?"),
    "starving of nothing": ("{at: 1s, for: 5s, starve: «{of: n1}}", "'cpu', 'memory' and 'disk'"),
    "memory without unit": ("{at: 1s, for: 5s, starve: {memory: «512}}", "write 512MiB"),
    "disk in other words": ("{at: 1s, for: 5s, starve: {disk: «1MB/s}}", "did you mean 1MiB/s?"),
    "no host": ("{at: 1s, for: 5s, dns: «{of: n1}}", "'fail' is missing"),
    "an address for a host": ("{at: 1s, for: 5s, dns: {fail: [a.example, «10.0.0.1]}}", "is an IP address"),
    "reset that lasts": ("{at: 1s, «for: 5s, reset: {between: [n1, n2]}}", "is instantaneous"),
    "reset of one set": ("{at: 1s, reset: «{from: n1}}", "give both 'from' and 'to'"),
    "link to nobody": ("{at: 1s, for: 5s, link: «{from: n1, to: n1, delay: 1ms}}", "no link to itself"),
    "bad fact in where": ("{at: 1s, for: 5s, kill: {where: «hight > 3}}", "did you mean 'height'?"),
    "bad predicate in until": ("{at: 1s, for: 5s, until: «conected, kill: n1}", "did you mean 'connected'?"),
    "braces around a parameter": ("{at: 1s, for: 5s, kill: '«${X}'}".replace("'«", "«'"), "write $name"),
    "unknown parameter": ("{at: 1s, for: «$lasting, kill: n1}", "no parameter 'lasting'"),
    "a lone dollar": ("{at: 1s, for: «5$, kill: n1}", "write $$"),
    "nothing behind a key": ("{at: 1s, for: 5s, kill: n1, «until: }", "no value"),
}

EXPECTATIONS = {
    "two phases": ("{after: split, «during: split, within: 3s, that: connected}", "one phase"),
    "no phase": ("«{within: 3s, that: connected}", "needs a phase"),
    "after without within": ("{«after: split, that: connected}", "'within'"),
    "unknown step": ("{during: «splt, that: connected}", "did you mean 'split'?"),
    "nothing that must hold": ("«{during: split}", "'that' is missing"),
    "before what": ("{before: «split, that: connected}", "write 'faults'"),
    "during all": ("{«during: faults, that: connected}", "a step's name"),
    "patience longer than the step": (
        "{during: split, within: «20s, that: connected}",
        "leaves no time to check",
    ),
    "always within": ("{always: connected, «within: 5s}", "'always' takes no 'within'"),
    "unknown predicate": ("{during: split, that: [«conected]}", "did you mean 'connected'?"),
    "unknown predicate with fields": ("{during: split, that: {«agre: head}}", "did you mean 'agree'?"),
    "unknown field": ("{during: split, that: {agree: {fact: head, «lags: 1}}}", "did you mean 'lag'?"),
    "missing field": ("{during: split, that: «agree}", "'fact' is missing"),
    "unknown fact": ("{during: split, that: {agree: «hed}}", "did you mean 'head'?"),
    "unknown fact in a bound": ("{during: split, that: «hight > 3}", "did you mean 'height'?"),
    "bad bound": ("{during: split, that: «height = 3}", "height"),
    "a time as a number": ("{during: split, that: «clock_error < 50}", "50ms"),
    "a number as a time": ("{during: split, that: «height >= 10s}", "is a number"),
    "two predicates in one item": (
        "{during: split, that: {connected: {of: n1}, «agree: head}}",
        "an item takes one predicate",
    ),
    "fields beside a predicate": ("{during: split, that: {agree: head, «of: n1}}", "fields inside it"),
    "pick in a predicate": ("{during: split, that: {connected: {«pick: 2}}}", "share"),
    "a fact as a predicate": (
        "{during: split, that: {«components: 2}}",
        "write a comparison, 'components >= 3'",
    ),
    "unknown share": ("{during: split, that: {is: synced, share: «half}}", "80%"),
    "unknown side": ("{during: split, that: {connected: {of: «split.c}}}", "no side 'c'"),
    "unknown trial": (
        "{«during: split.2, that: connected}".replace("«during: ", "during: «"),
        "not repeated",
    ),
    "unknown node": ("{during: split, that: {connected: {of: «n7}}}", "no node, group or step 'n7'"),
    "an empty list": ("{during: split, that: «[]}", "empty list"),
    "a share without percent": ("{during: split, missing: «10, that: connected}", "50%"),
    "despite in another phase": (
        "{during: split, «despite: split, that: connected}",
        "applies only to 'after'",
    ),
    "bad expression": ("{during: split, that: {log: {match: «'a('}}}", "regular expression"),
    "not a mapping": ("«connected", "an expectation must be a mapping"),
}

WHOLE = {
    "unknown top key": (scenario(more="«timelines: []\n"), "did you mean 'timeline'?"),
    "a network's file": ("«driver: local\nnodes: {count: 3, use: devnet}\n", "is a network file"),
    "wrong version": ("seatrial: «3\n" + NETWORK, "seatrial: 2"),
    "no version": ("«" + NETWORK, "'seatrial: 2' is missing"),
    "no network": ("«seatrial: 2\ntimeline: []\n", "'network' is missing"),
    "not a mapping": ("«- seatrial\n", "a scenario must be a mapping"),
    "sweep of nothing": (
        scenario(more="sweep: {«x: [1]}\n"),
        "there is no parameter 'x': the scenario has none",
    ),
    "sweep that is none": (scenario(more="sweep: «10s\n"), "{lasting: [10s, 30s]}"),
    "gate": ("seatrial: 1\n«gate: x\nscenarios: []\n", "run it with 'seatrial gate'"),
    "unused parameter": (scenario(more="parameters: {«x: 1}\n"), "never used"),
    "parameter of a node's name": (
        scenario(more="parameters: {«name: n1}\nabout: $name\n"),
        "node variable",
    ),
    "unused definition": (scenario(more="define: {«x: connected}\n"), "never used"),
    "definition of itself": (
        scenario(more="define: {a: [b], b: «a}\nabort: [{when: a}]\n"),
        "circular definition: a → b → a",
    ),
    "definition like a predicate": (scenario(more="define: {«up: connected}\n"), "name of a predicate"),
    "definition like a fact": (scenario(more="define: {«height: connected}\n"), "name of a fact"),
    "text cut by a comment": (scenario(more="about: «issue #7 again\n"), "the text ends before '#7"),
    "log text cut by a comment": (
        scenario(more="abort:\n  - when:\n      log: «block #7 refused\n"),
        "the text ends before '#7",
    ),
    "seed": (scenario(more="seed: «x\n"), "whole number"),
    "a name that is a path": (
        scenario(more="name: «../x\n"),
        "'../x' is not a valid name: use only letters, digits, ., _ and -",
    ),
    "hit": (scenario(more="limits: {hit: «40}\n"), "40%"),
    "unknown limit": (scenario(more="limits: {«tim: 4m}\n"), "did you mean 'time'?"),
    "a list that is none": (scenario(more="timeline: «{at: 1s}\n"), "must be a list"),
    "an anchor": (scenario(more="seed: «&a 1\n"), "anchors and aliases"),
    "an alias": (scenario(more="about: «*a\n"), "anchors and aliases"),
    "a tag": (scenario(more="seed: «!!int 1\n"), "tags are not supported"),
    "a merge key": (scenario(more="limits: {«<<: {}}\n"), "merge keys"),
    "two documents": (scenario(more="«---\nseatrial: 2\n"), "one YAML document"),
    "a tab": (scenario(more="limits:\n«\ttime: 5m\n"), "tab"),
    "an open list": (scenario(more="abort: [{when: synced}\n«seed: 1\n"), "not closed"),
    "a step after the end": (
        scenario(step="{at: «5m, for: 5s, kill: n1}", more="limits: {time: 5m}\n"),
        "limits.time",
    ),
    "before the start": (
        scenario(step="{at: 5s, for: 5s, kill: n1, name: x}\n{at: «x - 10s, for: 5s, kill: n2}"),
        "5s before the steady state",
    ),
    "a circle": (
        scenario(
            step="{at: «y, for: 5s, kill: n1, name: x}\n{at: x, for: 5s, kill: n2, name: y}".replace(
                "«y", "y"
            ).replace("at: x,", "at: «x,")
        ),
        "in a cycle: x → y → x",
    ),
    "after what never ends": (
        scenario(step="{at: 5s, for: rest, kill: n1, name: x}\n{at: «end of x, for: 5s, kill: n2}"),
        "to the end of the run",
    ),
    "recovery from what never ends": (
        scenario(
            step="{at: 5s, for: rest, kill: n1, name: x}", expect="{after: «x, within: 5s, that: synced}"
        ),
        "'after' can never be checked",
    ),
    "recovery from nothing": (
        scenario(expect="{after: «faults, within: 5s, that: synced}"),
        "timeline is empty",
    ),
    "during what is momentary": (
        scenario(step="{at: 5s, restart: n1, name: x}", expect="{during: «x, that: synced}"),
        "is instantaneous",
    ),
    "two steps of a name": (
        scenario(step="{at: 5s, restart: n1, name: x}\n{at: 9s, restart: n1, name: «x}"),
        "already the name of a step",
    ),
}

NETWORKS = {
    "a driver in capitals": (
        "network: {driver: «LOCAL, nodes: {count: 3, use: devnet}}\n",
        "did you mean 'local'?",
    ),
    "unknown driver": (
        "network: {driver: «lokal, nodes: {count: 3, use: devnet}}\n",
        "did you mean 'local'?",
    ),
    "no driver": ("network: «{nodes: {count: 3, use: devnet}}\n", "'driver' is missing"),
    "driver misspelt": (
        "network: {«drver: local, nodes: {count: 3, use: devnet}}\n",
        "did you mean 'driver'?",
    ),
    "no nodes": ("network: «{driver: local}\n", "'nodes' is missing"),
    "unknown key": ("network: {driver: local, «node: {count: 3, use: devnet}}\n", "did you mean 'nodes'?"),
    "key of another driver": (NETWORK.replace("}}", "}, «context: x}"), "belongs to driver kubernetes"),
    "links that are none": (NETWORK.replace("}}", "}, links: «fast}"), "'links' must be a list"),
    "an item of links": (NETWORK.replace("}}", "}, links: [«fast]}"), "must be a mapping"),
    "a zone as a node": (linked("{between: [«eu, n2], delay: 4ms}", "[eu, us]"), "write {zone: eu}"),
    "links of nobody": (linked("«{delay: 40ms}"), "needs 'between: [X, Y]' or 'use'"),
    "links without condition": (linked("«{between: [n1, n2]}"), "at least one of delay"),
    "links with two sources": (linked("{use: world, «delay: 40ms}"), "move it to a separate item"),
    "jitter of links": (linked("{between: [n1, n2], delay: 4ms, «jitter: 5ms}"), "more than the delay"),
    "unknown node in links": (linked("{between: [n1, «n9], delay: 4ms}"), "no node, group or step 'n9'"),
    "empty set in links": (linked("{between: «[n1, {zone: mars}], delay: 4ms}"), "no node matches"),
    "one set in links": (linked("{between: «[n1], delay: 4ms}"), "item 2 is missing"),
    "pick in links": (linked("{between: [n1, {«pick: 2}], delay: 4ms}"), "not allowed in 'network.links'"),
    "unknown region set": (linked("{use: «wrld}"), "the closest name is 'world'"),
    "two region sets": (
        linked("{use: world}, {use: «europe}", "[us-east-1, eu-west-1]"),
        "only one region set",
    ),
    "unknown region": (linked("{use: «world}", "[eu-west-1, eu-wst-1]"), "zone 'eu-wst-1' (n2, n4)"),
    "no zones for regions": (linked("{use: «world}"), "n1, n2, n3 and 2 more: no zone"),
    "count": ("network: {driver: local, nodes: {count: «nine, use: devnet}}\n", "whole number"),
    "count as text": ("network: {driver: local, nodes: {count: «'9', use: devnet}}\n", "without quotes"),
    "no nodes at all": ("network: {driver: local, nodes: {count: «0, use: devnet}}\n", ">= 1"),
    "neither use nor run": ("network: {driver: local, nodes: «{count: 3}}\n", "'use: devnet' or 'run'"),
    "use and run": ("network: {driver: local, nodes: {use: devnet, «run: [x]}}\n", "only to custom commands"),
    "unknown network": ("network: {driver: local, nodes: {use: «devnett}}\n", "'devnet'"),
    "two groups of a name": (
        TWO + "    - {group: «a, names: b, count: 2, use: devnet}\n",
        "already the name of a group",
    ),
    "two nodes of a name": (
        TWO + "    - {group: b, names: «a, count: 2, use: devnet}\n",
        "node 'a1' and 1 more",
    ),
    "names without count": (TWO + "    - «{group: b, names: b, use: devnet}\n", "add 'count'"),
    "zones that do not add up": (
        TWO + "    - {group: b, names: b, count: 3, use: devnet, zones: «{eu: 1, us: 1}}\n",
        "assigns values to 2",
    ),
    "no stake at all": (
        "network: {driver: local, «nodes: {count: 3, use: devnet, stake: 0}}\n",
        "no node has stake",
    ),
    "negative stake": (
        TWO + "    - {group: b, names: b, count: 3, use: devnet, stake: «-1}\n",
        "0 or more",
    ),
    "nodes that are found": (
        TWO + "    - {group: b, use: devnet, «find: {netns: x}}\n",
        "only to existing nodes",
    ),
    "versions of nodes that are found": (
        "network:\n  driver: attach\n"
        "  nodes: {count: 2, find: {netns: lab-$name}, run: [x], «versions: {v2: {run: [y]}}}\n",
        "is not supported for existing nodes",
    ),
    "a version that runs the same": (
        TWO + "    - {group: b, run: [x], versions: {«v2: {}}}\n",
        "identical to the initial version",
    ),
    "a version that is the nodes' own": (
        TWO + "    - {group: b, use: devnet, versions: {«v1: {}}}\n",
        "the group's initial version",
    ),
    "a command in a version of the devnet": (
        TWO + "    - {group: b, use: devnet, versions: {v2: {«run: [x]}}}\n",
        "'run' applies only to custom commands",
    ),
    "bugs in a version of a command": (
        TWO + "    - {group: b, run: [x], versions: {v2: {run: [y], «bugs: [never-syncs]}}}\n",
        "requires 'use: devnet'",
    ),
    "an unknown bug in a version": (
        TWO + "    - {group: b, use: devnet, versions: {v2: {bugs: [«never-sync]}}}\n",
        "did you mean 'never-syncs'?",
    ),
    "a name that is no version's": (
        TWO + "    - {group: b, run: [x], versions: {v/2: «{run: [y]}}}\n",
        "did you mean 'v-2'?",
    ),
    "observer without a similar name": (
        NETWORK.replace("}}", "}, observe: «tendermint_like}"),
        "not a known observer",
    ),
    "unknown observer": (NETWORK.replace("}}", "}, observe: «devnt}"), "did you mean 'devnet'?"),
    "quorum": (NETWORK.replace("}}", "}, quorum: «4/3}"), "between 0 and 1"),
    "unit of a unit that is not there": (
        NETWORK.replace("}}", "}, units: {epoch: «4 lairs}}"),
        "no unit 'lairs'",
    ),
    "blocks as a unit": (
        NETWORK.replace("}}", "}, units: {«block: 4s}}"),
        "cannot name a protocol time unit",
    ),
    "ready in two ways": (TWO + "    - {group: b, run: [x], «ready: {port: 80, log: x}}\n", "exactly one"),
    "a file outside": (TWO + "    - {group: b, run: [x], files: {«../x: y}}\n", "data folder"),
    "unknown word in a command": (TWO + "    - {group: b, run: [x, «$adress]}\n", "did you mean 'address'?"),
    "a port that is none": (TWO + "    - {group: b, run: [x], ports: {rpc: «70000}}\n", "65535"),
    "set-up of nothing": (NETWORK.replace("}}", "}, setup: [«{save: x}]}"), "'run' or 'copy'"),
    "a copy that is tried again": (
        NETWORK.replace("}}", "}, setup: [{copy: a, to: b, «within: 3s}]}"),
        "retries a command",
    ),
    "a time that set-up does not know": (
        NETWORK.replace("}}", "}, setup: [{run: [x], after: «faults}]}"),
        "start",
    ),
    "a file that is not there": ("network: «nowhere.yaml\n", "cannot be read"),
}


def docker(group: str, more: str = "project: chain, ") -> str:
    """A network of containers with one group."""
    return f"network: {{driver: docker, {more}nodes: {group}}}\n"


def kubernetes(group: str, more: str = "namespace: chain, ") -> str:
    """A network of pods with one group."""
    return f"network: {{driver: kubernetes, {more}nodes: {group}}}\n"


DISCOVERY_ERRORS = {
    "whom a group means": (docker("«{group: a}"), "find: {service: validator}"),
    "whom a group of pods means": (kubernetes("«{group: a}"), "find: {statefulset: validator}"),
    "find misspelt": (docker("{«fnd: {service: x}}"), "did you mean 'find'?"),
    "found in two ways": (docker("{«find: {service: x, name: y}}"), "exactly one of service, labels, name"),
    "a way of another driver": (docker("{find: {«statefulset: x}}"), "unknown key 'statefulset'"),
    "find as a text": (docker("{find: «x}"), "is not a mapping"),
    "one label": (kubernetes("{find: {«label: {a: b}}}"), "did you mean 'labels'?"),
    "only a container": (kubernetes("{«find: {container: x}}"), "at least one of labels, statefulset"),
    "two workloads": (
        kubernetes("{find: {statefulset: x, «deployment: y}}"),
        "both 'statefulset' and 'deployment'",
    ),
    "a pattern of labels": (kubernetes("{find: {labels: {app: «x*}}}"), "may end in a '*'"),
    "a name for each": (kubernetes("{find: {pod: «x-$index}}"), "cannot use per-node '$' variables"),
    "a service of no project": (docker("{find: {«service: x}}", ""), "project: devnet"),
    "pods of no namespace": (kubernetes("{find: {pod: x}}", "").replace("{", "«{", 1), "namespace: testnet"),
    "pods of the cluster itself": (
        kubernetes("{find: {pod: x}}", "namespace: «kube-system, "),
        "never injected there",
    ),
    "so many pods": (kubernetes("{find: {pod: x*}, «count: 3}"), "determines the number of nodes"),
    "pods that wait": (kubernetes("{find: {pod: x*}, «waits: true}"), "cannot be delayed"),
    "the log of pods": (kubernetes("{find: {pod: x*}, «log: x}"), "read automatically"),
    "ready by the log of pods": (kubernetes("{find: {pod: x*}, ready: {«log: x}}"), "not supported for pods"),
    "a command for containers": (
        docker("{find: {name: x}, «run: [x]}"),
        "the container runtime restarts them",
    ),
    "zones dealt out": (docker("{find: {name: x}, «zones: [a, b]}"), "zone: {label: NAME}"),
    "a zone of its own": (docker("{find: {name: x}, zone: «3}"), "got 3: write {label: NAME}"),
    "a stake from nowhere": (kubernetes("{find: {pod: x}, «stake: {}}"), "exactly one of label, annotation"),
    "annotations of containers": (docker("{find: {name: x}, zone: {«annotation: z}}"), "use 'label'"),
    "groups without names": (
        docker("[{group: a, find: {name: x}}, «{find: {name: y}}]"),
        "'group' is missing",
    ),
    "key of another driver's place": (
        docker("{find: {name: x}}", "«namespace: x, "),
        "belongs to driver kubernetes, not to docker",
    ),
    "agents of containers": (
        docker("{find: {name: x}}", "agent: {«namespace: x}, "),
        "only to driver kubernetes",
    ),
    "an engine that is a path": (docker("{find: {name: x}}", "engine: «/run/docker.sock, "), "unix|tcp"),
    "a mechanism that nobody knows": (
        kubernetes("{find: {pod: x}}").replace("namespace:", "mechanism: «litmus, namespace:"),
        "chaos-mesh",
    ),
    "set-up of what runs": (
        docker("{find: {name: x}}", "«setup: [{run: [x]}], "),
        "not to an existing network",
    ),
}
FORMAT_1_STEPS = {
    "no moment": ("«{for: 5s, kill: n1}", "'at'"),
    "roll by nothing": ("{at: 1s, for: 5s, «roll: {batch: 2}, kill: {pick: 2}}", "'roll' needs"),
}


def cases() -> dict[str, tuple[str, str]]:
    """Return each scenario text with its expected message."""
    out = {f"step: {k}": (scenario(step=step), message) for k, (step, message) in STEPS.items()}
    out |= {
        f"expectation: {k}": (scenario(step=SPLIT, expect=e), message)
        for k, (e, message) in EXPECTATIONS.items()
    }
    out |= {
        f"format 1 step: {k}": (scenario(step=step).replace("seatrial: 2", "seatrial: 1"), message)
        for k, (step, message) in FORMAT_1_STEPS.items()
    }
    out |= {f"whole: {k}": v for k, v in WHOLE.items()}
    out |= {
        f"network: {k}": ("seatrial: 2\n" + network, message) for k, (network, message) in NETWORKS.items()
    }
    out |= {
        f"sought: {k}": ("seatrial: 2\n" + network, message)
        for k, (network, message) in DISCOVERY_ERRORS.items()
    }
    return out


@pytest.mark.parametrize("name", cases())
def test_invalid_scenario_is_reported_with_its_message_line_and_column(name):
    text, message = cases()[name]
    plain, positions = marked(text)
    loaded = load(plain, file="x.yaml")
    assert loaded.scenario is None
    found = [(p.line, p.column) for p in loaded.problems]
    assert found == positions, "\n".join(map(str, loaded.problems))
    assert message in loaded.problems[0].message


def test_scenario_from_which_the_error_cases_are_derived_is_itself_valid():
    good = load(scenario(step=SPLIT, expect="{during: split, that: connected}"), file="x.yaml")
    assert good.problems == []


def test_errors_of_a_file_with_many_mistakes_match_the_snapshot(snapshot):
    text = """\
seatrial: 2
name: halves
sed: 7
network:
  driver: local
  nodes: {count: 9, use: devnet}
  nodes: {count: 3}
parameters: {lasting: 10s}
define:
  healthy: [connectd, {agree: head}]
timeline:
  - {at: 10s, for: 20sec, partition: halvs, name: split}
  - {at: 15s, for: 10s, clokc: {pick: 1, offset: +30s}}
  - {at: 40s, kill: {rolle: miner, pick: minority}, restart: 5s}
  - {at: 12:30, for: 3s, pause: {pick: 1}}
  - {at: 50s, for: 3s, partition: halves, kill: {pick: 1}}
  - at: 55s
    for: 5s
  - {at: 60s, for: 5s, clock: {pick: on, offset: 30s, drift: 1e3}}
  - {at: end of splt + 5s, for: 5s, pause: {of: n77, pick: f}}
  - {at: split - 15s, for: 10 blocks, pause: n1}
expect:
  - {before: yes, that: [connected]}
  - {after: split, that: healthy}
  - {during: split, that: {agre: head}, hold: 3}
  - {always: {no_conflict: finalised}}
limits: {time: 30, hit: 40}
"""
    assert "\n".join(map(str, load(text, file="bad.yaml").problems)) == snapshot


def test_docker_and_kubernetes_network_errors_match_the_snapshot(snapshot):
    text = """\
seatrial: 2
name: testnet
network:
  driver: kubernetes
  namspace: chain
  project: chain
  agent: {imge: tools}
  setup: {run: [x]}
  nodes:
    - {group: miners, find: {label: {app: miner}}, count: 9}
    - {group: boot, find: {statefulset: boot, daemonset: boot}, waits: true, stake: x}
    - {find: {pod: '*-1'}, zone: {label: eu, annotation: eu}, ready: {port: 80, log: up}}
    - {group: joiners, run: [x]}
    - miners
timeline:
  - {at: 10s, for: 20s, kill: minor}
"""
    found = load(text, file="pods.yaml").problems
    found += load(text.replace("kubernetes", "docker"), file="containers.yaml").problems
    assert "\n".join(map(str, found)) == snapshot


def test_error_for_a_single_equals_sign_suggests_a_double_equals_sign():
    (problem,) = load(scenario(step=SPLIT, expect="{during: split, that: components = 2}")).problems
    assert "'components == 2'" in problem.message


def test_error_for_an_unknown_top_level_key_lists_the_valid_keys():
    (problem,) = load(scenario(step=SPLIT) + "xyzzy: 1\n").problems
    assert "(available: seatrial, name, about" in problem.message
