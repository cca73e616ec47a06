"""Help on faults, predicates, value types and scenario sections, generated from their classes.

``explain`` returns plain data and ``text`` formats it. Descriptions come from class docstrings and fields.
Value types have no class and are described in ``explain_topics``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from pydantic import BaseModel

import faults.fault
import runner.predicates.predicate
from faults.activity import Activity
from faults.chaostoolkit_fields import HttpProvider, Pauses, ProcessProvider, PythonProvider
from faults.fields import Targets
from faults.plugins import source_of
from faults.registry import Registry
from runner.evidence.observed.builtin_facts import MEASURED_FACTS
from runner.networks.config import Agent, DiscoveredNode, MetadataSource
from runner.networks.deploy.config import Deploy
from runner.networks.description import NodeList, StopSettings, UdpPeering, Version
from runner.networks.docker.config import ContainerFind
from runner.networks.inventory.config import ConsulService, TerraformState
from runner.networks.inventory.host import Host
from runner.networks.kubernetes.config import PodFind
from runner.networks.protocol import Waiver
from runner.networks.regions import region_sets
from runner.networks.secret_fields import SecretFields
from runner.networks.tls import TlsFields
from runner.networks.topology import Topology
from runner.predicates.facts.bounds import GRAPH_FACTS
from runner.predicates.facts.node_bounds import COMPUTED_FACTS
from runner.scenario.checks.expectations import ExpectationFields
from runner.scenario.document.chaostoolkit_settings import ControlFields, ControlProviderFields, ToolkitFields
from runner.scenario.document.pydantic_errors import keys_of
from runner.scenario.document.synonyms import topic_for
from runner.scenario.files.preset_files import INSTALLED, TEST_LEVELS, PresetFile
from runner.scenario.model import (
    Abort,
    Flap,
    Is,
    Limits,
    Links,
    Ready,
    Repeat,
    Roll,
    Setup,
    Spread,
    StepFields,
)
from runner.scenario.networks.attach_fields import FindFields
from runner.scenario.networks.gate_settings import AcceptedDifference, PlannedHalt
from runner.scenario.networks.groups import GroupFields
from runner.scenario.networks.network_fields import DISCOVERED_GROUPS, NetworkFields
from runner.scenario.networks.participants import ParticipantFields
from runner.scenario.observers.call_fields import CallFields
from runner.scenario.observers.observe import all_presets, facts_of, preset, presets
from runner.scenario.observers.observe_fields import FactFields, ObserveFields
from runner.scenario.portable.fields import Pace, PortableStepFields
from runner.scenario.problems import nearest_or_all
from runner.scenario.reference.docstrings import docstring, first_sentence
from runner.scenario.reference.explain_topics import FAULTS, PREDICATES, VALUES
from runner.scenario.reference.field_table import field_rows
from runner.scenario.reference.scenario_fields import ScenarioFields
from runner.scenario.workloads.workload_fields import (
    CasFields,
    LookupFields,
    ReadFields,
    RegisterFields,
    RegisterReadFields,
    SendFields,
    WorkloadFields,
)

_ALL: Mapping[str, type[BaseModel]] = {
    "abort": Abort,
    "agent": Agent,
    "calls": CallFields,
    "chaostoolkit": ToolkitFields,
    "consul": ConsulService,
    "deploy": Deploy,
    "expect": ExpectationFields,
    "flap": Flap,
    "heal": Spread,
    "is": Is,
    "limits": Limits,
    "links": Links,
    "lookup": LookupFields,
    "lists": NodeList,
    "network": NetworkFields,
    "nodes": GroupFields,
    "observe": ObserveFields,
    **DISCOVERED_GROUPS,
    "onset": Spread,
    "pace": Pace,
    "participants": ParticipantFields,
    "portable": PortableStepFields,
    "ready": Ready,
    "repeat": Repeat,
    "roll": Roll,
    "register": RegisterFields,
    "scenario": ScenarioFields,
    "send": SendFields,
    "setup": Setup,
    "stop": StopSettings,
    "topology": Topology,
    "step": StepFields,
    "targets": Targets,
    "terraform": TerraformState,
    "udp": UdpPeering,
    "versions": Version,
    "waive": Waiver,
    "halt": PlannedHalt,
    "accept": AcceptedDifference,
    "workload": WorkloadFields,
    # Mappings that occur only inside another section.
    "container find": ContainerFind,
    "control": ControlFields,
    "control provider": ControlProviderFields,
    "discovered node": DiscoveredNode,
    "fact mapping": FactFields,
    "http provider": HttpProvider,
    "inventory host": Host,
    "metadata key": MetadataSource,
    "node find": FindFields,
    "pauses": Pauses,
    "pod find": PodFind,
    "process provider": ProcessProvider,
    "python provider": PythonProvider,
    "read": ReadFields,
    "register cas": CasFields,
    "register read": RegisterReadFields,
    "secret": SecretFields,
    "tls": TlsFields,
}
_PARTS = dict(sorted(_ALL.items()))
_TOPIC_OF_MODEL = {cls.__name__: topic for topic, cls in _PARTS.items()} | {Activity.__name__: "activity"}
_REDIRECTS: Mapping[str, str] = {
    "action": "activity",
    "configuration": "chaostoolkit",
    "controls": "chaostoolkit",
    "failover": "recovery",
    "rollbacks": "chaostoolkit",
    "secrets": "chaostoolkit",
}
"""Terms without a topic of their own → the topic that explains them."""


class UnknownTopic(ValueError):
    """No topic has this name. The message suggests the closest match."""


def topics() -> dict[str, dict[str, str]]:
    """Return all topics by kind, each with a one-sentence summary."""
    return {
        "faults": {name: first_sentence(docstring(cls)) for name, cls in faults.fault.catalogue().items()},
        "predicates": {
            name: first_sentence(docstring(cls))
            for name, cls in runner.predicates.predicate.catalogue().items()
        },
        "parts": {name: first_sentence(docstring(cls)) for name, cls in _PARTS.items()},
        "values": {name: first_sentence(text) for name, (text, _) in VALUES.items()},
        "regions": {name: region_set.about for name, region_set in region_sets().items()},
        "presets": {
            name: f"{first_sentence(spec.about)} ({TEST_LEVELS[spec.tried]})"
            for name, spec in all_presets().items()
        }
        | {
            name: f"Installed with {source_of('preset', name)}."
            for name in INSTALLED
            if name not in presets()
        },
        "networks": {"devnet": "The built-in network: a small real chain with switchable planted bugs."},
    }


def explain(topic: str) -> dict[str, Any]:
    """Describe ``topic`` and its fields as plain data. Raises UnknownTopic.

    The result is ``{"topic", "kind", "about", "short", "fields", "example"}``; ``field_rows`` defines the
    fields. Value types have ``examples``. Presets have ``source``, ``tried``, ``ran_against``, ``facts`` and
    ``text`` (the preset file). Region sets have ``regions`` (name, place, rtt_ms to the preceding regions).
    ``devnet`` has ``bugs`` (name, about, caught_by, expectation, reason_has).
    """
    fault_classes = faults.fault.catalogue()
    predicate_classes = runner.predicates.predicate.catalogue()
    topic = _REDIRECTS.get(topic, topic)
    all_topics = _topic_names()
    if topic not in all_topics:
        plugin_problem = (
            predicate_classes.problem(topic) or fault_classes.problem(topic) or INSTALLED.problem(topic)
        )
        if plugin_problem:
            raise UnknownTopic(plugin_problem)
        # Try a synonym, and then a topic that has a field of this name.
        topic = topic_for(topic) or _topic_of_field(topic) or topic
    if topic == "devnet":
        return _describe_devnet()
    if topic in region_sets():
        return _describe_regions(topic)
    if topic in fault_classes:
        return _describe_fault(topic)
    if topic in predicate_classes:
        return _describe_predicate(topic)
    if topic in _PARTS:
        return _describe_model(topic, "part", _PARTS[topic], getattr(_PARTS[topic], "short", None))
    if topic in VALUES:
        description, examples = VALUES[topic]
        return {"topic": topic, "kind": "value", "about": description, "examples": list(examples)}
    if topic in presets():
        return _describe_preset(topic)
    if topic in INSTALLED:
        file = PresetFile(topic, INSTALLED[topic].read_text(errors="replace"))
        return {"topic": topic, "kind": "preset", "about": file.about, "text": file.text}
    raise UnknownTopic(f"there is no topic '{topic}'{nearest_or_all(topic, all_topics)}")


def _topic_names() -> list[str]:
    """Return the name of every topic that ``explain`` accepts."""
    return [
        *faults.fault.catalogue(),
        *runner.predicates.predicate.catalogue(),
        *_PARTS,
        *VALUES,
        *region_sets(),
        *presets(),
        *INSTALLED,
        "devnet",
    ]


def _describe_fault(topic: str) -> dict[str, Any]:
    """Describe a fault: its fields, its short forms, an example and the plug-in that provides it, if any."""
    fault_classes = faults.fault.catalogue()
    fault = fault_classes[topic]
    entry = _describe_model(topic, "fault", fault, fault.short)
    return {
        **entry,
        **({"short_also": list(fault.short_also)} if fault.short_also else {}),
        "momentary": fault.momentary,
        "example": FAULTS.get(topic, ""),
        **_plugin_source(fault_classes, topic),
    }


def _describe_predicate(topic: str) -> dict[str, Any]:
    """Describe a predicate: its fields, an example and the plug-in that provides it, if any."""
    predicate_classes = runner.predicates.predicate.catalogue()
    predicate = predicate_classes[topic]
    return {
        **_describe_model(topic, "predicate", predicate, predicate.short),
        "example": PREDICATES.get(topic, ""),
        **_plugin_source(predicate_classes, topic),
    }


def _plugin_source(registry: Registry[Any], name: str) -> dict[str, str]:
    """Return ``{"plugin": its source}`` if a plug-in provides the name, otherwise an empty mapping."""
    return {"plugin": plugin.source} if (plugin := registry.plugin(name)) else {}


def _topic_of_field(word: str) -> str | None:
    """Find the topic that explains a fact or field, preferring expectations, steps and targets."""
    if word in (*GRAPH_FACTS, *COMPUTED_FACTS, *MEASURED_FACTS, "height", "head", "finalized"):
        return "facts"
    preferred = {name: _PARTS[name] for name in ("expect", "step", "targets")}
    classes = {
        **preferred,
        # A name with a space is a mapping that occurs only inside another section.
        **{name: cls for name, cls in _PARTS.items() if " " not in name},
        **faults.fault.catalogue(),
        **runner.predicates.predicate.catalogue(),
    }
    return next((name for name, cls in classes.items() if word in keys_of(cls)), None)


def _describe_preset(name: str) -> dict[str, Any]:
    """Describe an observer preset, including its file so that users can copy and adapt it."""
    spec = preset(name)
    return {
        "topic": name,
        "kind": "preset",
        "about": spec.about,
        "source": spec.source,
        "tried": spec.tried,
        "ran_against": spec.ran_against,
        "facts": sorted(facts_of(spec.queries)),
        "text": spec.text,
    }


def _describe_regions(name: str) -> dict[str, Any]:
    """Describe a region set: its source, and each region's RTT (ms) to the preceding regions."""
    region_set = region_sets()[name]
    region_names = list(region_set.places)
    rows = [
        {
            "name": region,
            "place": region_set.places[region],
            "rtt_ms": {earlier: region_set.rtt_ms[earlier, region] for earlier in region_names[:index]},
        }
        for index, region in enumerate(region_names)
    ]
    use = f"To use it, set 'links: [{{use: {name}}}]' and give each node one of its regions as its zone."
    description = f"{region_set.about} {use}\n\nSource: {region_set.source}"
    return {"topic": name, "kind": "region set", "about": description, "regions": rows}


def _describe_devnet() -> dict[str, Any]:
    """Describe the built-in network and its planted bugs."""
    from runner.devnet.bugs import catalogue

    keys = ("name", "about", "caught_by", "expectation", "reason_has")
    bugs = [{key: getattr(bug, key) for key in keys} for bug in catalogue().values()]
    description = (
        topics()["networks"]["devnet"] + "\n\nSwitch a bug on with --set 'network.nodes.bugs=[NAME]'."
    )
    return {"topic": "devnet", "kind": "network", "about": description, "bugs": bugs}


def _describe_model(topic: str, kind: str, cls: type[BaseModel], short: str | None) -> dict[str, Any]:
    """Describe a model class and its fields; inherited node selectors are only listed by name."""
    fields = field_rows(cls, _TOPIC_OF_MODEL)
    inherits_selectors = issubclass(cls, Targets) and cls is not Targets
    own_fields = [
        field for field in fields if field["name"] not in Targets.model_fields or not inherits_selectors
    ]
    selector_names = [field["name"] for field in fields if field not in own_fields]
    entry = {"topic": topic, "kind": kind, "about": docstring(cls), "short": short, "fields": own_fields}
    return {**entry, "targets": selector_names} if selector_names else entry


def text(described: Mapping[str, Any]) -> str:
    """Format an explanation, or the list of all topics, as text."""
    if "topic" not in described:
        return _topics_text(described)
    if described["kind"] == "preset":
        return f"# 'observe: {described['topic']}' runs these queries.\n{described['text']}"
    kind = "section" if described["kind"] == "part" else described["kind"]
    if "plugin" in described:
        kind += f" from {described['plugin']}"
    lines = [f"{described['topic']} ({kind})", "", described["about"]]
    if described.get("examples"):
        lines += ["", *(f"  {example}" for example in described["examples"])]
    if described.get("fields"):
        lines += ["", "Fields:", *_field_lines(described["fields"])]
    if described.get("targets"):
        keys = ", ".join(described["targets"])
        lines += ["", f"Fields that select nodes: {keys} (see 'seatrial explain targets')"]
    if short := described.get("short"):
        topic = described["topic"]
        long_form = ", ".join(f"{field}: VALUE" for field in (short, *described.get("short_also", ())))
        lines += ["", f"Short form: '{topic}: VALUE' means '{topic}: {{{long_form}}}'."]
    if described.get("example"):
        lines += ["", "Example:", f"  - {described['example']}"]
    if described.get("regions"):
        lines += ["", "Round trips in milliseconds:", *_region_lines(described["regions"])]
    for bug in described.get("bugs", ()):
        lines += [
            "",
            f"  {bug['name']}: {bug['about']}",
            f"    caught by {bug['caught_by']} ({bug['expectation']})",
        ]
    return "\n".join(lines) + "\n"


def _region_lines(regions: list[dict[str, Any]]) -> list[str]:
    """Format each region as a line: its name, its location and its round-trip times to earlier regions."""
    width = max(len(region["name"]) for region in regions)
    lines = []
    for region in regions:
        round_trips = ", ".join(f"{other_region} {ms}" for other_region, ms in region["rtt_ms"].items())
        suffix = f": {round_trips}" if round_trips else ""
        lines.append(f"  {region['name']:<{width}}  {region['place']}{suffix}")
    return lines


def _field_lines(fields: list[dict[str, Any]]) -> list[str]:
    """Format each field as two lines: its name, type and default, then its description."""
    width = max(len(field["name"]) for field in fields)
    lines = []
    for field in fields:
        default = f"default {field['default_text']}" if field["default_text"] else ""
        note = "required" if field["required"] else default
        summary = "; ".join(filter(None, [field["takes"], note])).replace("``", "")
        lines += [f"  {field['name']:<{width}}  {summary}", f"  {'':<{width}}  {field['about']}"]
    return lines


def _topics_text(described: Mapping[str, Any]) -> str:
    """Format the list of all topics, grouped by kind."""
    lines = []
    for kind, names in described.items():
        lines.append("sections:" if kind == "parts" else f"{kind}:")
        width = max(map(len, names), default=0)
        lines += [f"  {name:<{width}}  {description}" for name, description in names.items()]
    return "\n".join(lines) + "\n"
