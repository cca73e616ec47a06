"""Substitution of ``$name`` parameters. Per-node variables in commands are left unexpanded.

``$$`` is a literal dollar sign. This module validates the references; the models validate the values.
"""

from __future__ import annotations

import re
from collections.abc import Container, Mapping
from dataclasses import dataclass, field, replace
from typing import Any

from faults.fields import NAME
from runner.limits import MAX_NODES
from runner.networks import arithmetic, topology
from runner.networks.deploy.config import VARIABLE as DEPLOYMENT
from runner.networks.description import NAME_END
from runner.scenario.document.chaostoolkit_settings import is_toolkit_syntax, variables
from runner.scenario.problems import Loc, Report, UnknownName, available, closest_name, is_typo, typo_hint
from runner.workload.config import REQUEST_VARIABLES
from runner.yaml_size import MAX_EXPANDED_BYTES

NODE_VARIABLES = ("name", "address", "index", "offset", "zone", "stake", "data", "run")
_REFERENCE = re.compile(
    r"\$(?:(\$)|(\{(?:[a-z][a-z0-9_.-]*\}|\})?)|([a-z][a-z0-9_-]*)(?:\.[a-z][a-z0-9_]*)?)?"
)
_TOKEN = re.compile(f"{arithmetic.EXPRESSION}|{_REFERENCE.pattern}")
_NUMBERED_NODE = re.compile(rf"\$\$|\$({NAME})\$(?:({NAME})|\{{({NAME})\}})(?=\.[a-z])")
"""A variable of the node whose number is a parameter, as in ``$n$size.address``."""
_COMMANDS = frozenset(
    {"run", "env", "files", "lists", "ready", "versions", "setup", "observe", "each", "snapshot"}
    | {"find", "addresses", "data", "log", "send", "read", "cas", "genesis", "deploy", "calls"}
)
_VARIABLE_DECLARATIONS = (
    "network.participants",
    "network.participants.of",
    "network.setup",
    "network.setup.save",
    "network.nodes.lists",
    "network.nodes.names",
    "network.nodes.count",
    "network.nodes.group",
)
_PER_NODE_SECTIONS = ("network", "workload")
"""Scenario sections whose strings may use per-node variables."""
_REQUEST_TEXTS = frozenset({"http", "post", "params", "command", "env", "headers", "login", "token"})
_CALL_ARGUMENTS = ("height", "key", "key_hex", "key_base64", "number")
LABELS = frozenset({"name", "about"})
UNSUBSTITUTED = frozenset({"parameters", "sweep"})


def _in_request(loc: Loc) -> bool:
    """Return whether ``loc`` is in a field of an admin request that may use per-node variables."""
    # The path is ("timeline", index, "request", field, …) or ("network", "operations", name, field, …).
    if len(loc) <= 3 or loc[3] not in _REQUEST_TEXTS:
        return False
    return (loc[0], loc[2]) == ("timeline", "request") or loc[:2] == ("network", "operations")


def _in_call(loc: Loc) -> bool:
    return loc[:2] == ("network", "calls")


def _takes_facts(loc: Loc) -> bool:
    """Return whether ``loc`` is in the request of an ``observe`` query, which may use ``$fact.NAME``."""
    if "observe" not in loc:
        return False
    keys = [key for key in loc[loc.index("observe") + 1 :] if isinstance(key, str)]  # without list indexes
    return bool(keys) and keys[0] in ("http", "prometheus", "post", "params", "command")


def _is_request_setting(loc: Loc) -> bool:
    """Return whether ``loc`` is a field of a workload's request that is a number or a boolean, not text."""
    return loc[0] == "workload" and (loc[-2:] in (("find", "behind"), ("find", "counts")) or "ports" in loc)


def is_payload(loc: Loc) -> bool:
    """Return whether ``loc`` is in a JSON payload, where numbers keep their type and null is valid."""
    in_query = "observe" in loc or "workload" in loc[:1] or _in_request(loc) or _in_call(loc)
    return in_query and not {"post", "params"}.isdisjoint(loc)


@dataclass
class Substitution:
    """Substitutes ``values`` into a document.

    Afterwards ``used`` holds the referenced parameters, and ``came_from`` maps document paths to the
    parameter that supplied the value.
    """

    values: Mapping[str, Any]
    report: Report
    texts: Mapping[str, str] = field(default_factory=dict)
    """The values as written, for substitution into strings and commands."""
    used: set[str] = field(default_factory=set)
    came_from: dict[Loc, str] = field(default_factory=dict)
    command_names: set[str] = field(default_factory=set)
    spellings: dict[str, str] = field(default_factory=dict)
    """The numbers that were substituted as text and would print differently, such as ``1.10``."""
    _expanded: int = 0
    """Total bytes substituted so far."""
    effective: frozenset[str] = field(default=frozenset(), init=False)
    """The parameters that change more than the scenario's name and description."""
    is_network_swapped: bool = field(default=False, kw_only=True)
    """Whether ``--network`` supplied the network, whose parameters the scenario need not declare."""
    reported_names: set[str] = field(default_factory=set, kw_only=True)
    """The names without a value that already have an error."""
    labelled: Container[str] = field(default=(), kw_only=True)
    """The parameters whose value here is only a label."""

    def document(self, data: Any) -> Any:
        """Return a copy of the document with all parameters substituted."""
        if not isinstance(data, dict):
            return data
        self.command_names = names_in_commands(self._declarations(data.get("network")))
        result = dict(data)
        for key in sorted((key for key in data if key not in UNSUBSTITUTED), key=LABELS.__contains__):
            result[key] = self._substitute(data[key], (key,), key in _PER_NODE_SECTIONS, in_command=False)
            if key not in LABELS:
                self.effective = frozenset(self.used)
        return result

    def _declarations(self, network: Any) -> Any:
        """Substitute the network without reporting problems, because ``count`` decides what ``$n1`` is."""
        if not isinstance(network, dict):
            return network
        silent = replace(
            self, report=Report(self.report.where), used=set(), came_from={}, reported_names=set()
        )
        return network | {
            key: silent._substitute(network[key], ("network", key), per_node=False, in_command=False)
            for key in network.keys() & {"nodes", "setup", "participants"}
        }

    def _substitute(self, value: Any, loc: Loc, per_node: bool, in_command: bool) -> Any:
        """Substitute the parameters in a value, recursively.

        In a ``per_node`` section, node variables are left for the driver. In a command, ``$$`` also stays
        escaped, because the driver expands the text once more.
        """
        if is_toolkit_syntax(loc, value):  # exempt from substitution, but its variables count as used
            self.used.update(name for name in variables(value) if name in self.values)
            return value
        if _in_request(loc):  # an admin request is expanded for each node, like a command
            per_node = in_command = True
        if isinstance(value, dict):
            return {
                key: self._substitute(
                    child, (*loc, key), per_node, in_command or (per_node and key in _COMMANDS)
                )
                for key, child in value.items()
            }
        if isinstance(value, list):
            return [
                self._substitute(child, (*loc, index), per_node, in_command)
                for index, child in enumerate(value)
            ]
        if isinstance(value, str) and "$" in value:
            return self._substitute_text(value, loc, per_node, in_command)
        return value

    def _substitute_text(self, text: str, loc: Loc, per_node: bool, in_command: bool) -> Any:
        """Substitute the parameters in a string, and report any misuse of ``$``.

        The result is normally a string: "$size nodes" becomes "4 nodes". But a string that is only "$size"
        becomes the number 4, unless it is in a command.

        In a ``per_node`` section, node variables such as ``$address`` are left for the driver to expand.
        Because the driver expands commands again, ``$$`` stays escaped in a command.
        """
        text = re.sub(r"\A\$\{([a-z][a-z0-9_-]*)\}\Z", r"$\1", text)
        full_match = _REFERENCE.fullmatch(text)
        parameter = full_match[3] if full_match else None  # group 3 is the name after the "$"
        if parameter is not None and parameter in self.values and text == f"${parameter}":
            return self._expand_lone_parameter(parameter, loc, in_command)

        def join_node_name(match: re.Match[str]) -> str:
            prefix, name = match[1], match[2] or match[3]
            if name not in self.values or prefix in self.values or prefix in self.command_names:
                return match[0]
            self._use(name, loc)
            return f"${prefix}{self._source_text(name)}" if type(self.values[name]) is int else match[0]

        text = _NUMBERED_NODE.sub(join_node_name, text)
        if lone := re.fullmatch(arithmetic.EXPRESSION, text):
            computed = self._substitute_arithmetic(lone["arithmetic"], loc, per_node, in_command)
            return int(computed) if computed.removeprefix("-").isdecimal() else computed

        def expand_token(match: re.Match[str]) -> str:
            # A token is "$(expression)", "$$", "${name}", "${", "$name" or a lone "$".
            expression, dollar, brace, name = match.groups()
            if expression is not None:
                return self._substitute_arithmetic(expression, loc, per_node, in_command)
            if dollar:
                return "$$" if in_command else "$"
            if brace:
                return self._expand_braces(match, loc, per_node, in_command)
            if not name:
                message = "'$' is not followed by a name: write $$ for a literal dollar sign"
                is_upper = text[match.end() : match.end() + 1].isupper()
                self.report.add(
                    loc, message + "; a parameter's name is in lower case" * is_upper, settle=True
                )
                return match[0]
            expanded = self._expand_reference(match[0], name, loc, per_node, in_command)
            is_joined = expanded == match[0] and re.match(r"\$\{[a-z]", text[match.end() :])
            return expanded + (NAME_END if is_joined else "")

        return _TOKEN.sub(expand_token, text)

    def _expand_braces(self, match: re.Match[str], loc: Loc, per_node: bool, in_command: bool) -> str:
        """Expand ``${name}`` like ``$name``, and keep the following text from extending the name."""
        inner, rest = match[0][2:-1], match.string[match.end() :]
        if match[0] == NAME_END and in_command:
            return NAME_END
        if not inner:
            text = "write $name or ${name} with a lowercase name, or $${ to leave a variable to the shell"
            self.report.add(loc, text + typo_hint(match.string[match.start() :][:80]), settle=True)
            return match[0]
        name = inner.partition(".")[0]
        expanded = self._expand_reference(f"${inner}", name, loc, per_node, in_command)
        if expanded != f"${inner}" or not re.match(r"[\w.-]|\$(?!\$)", rest):
            return expanded
        # These are expanded in a second pass, after the end of the name has been removed.
        if (name == "fact" and re.match(r"[a-z0-9_]", rest)) or (
            name in REQUEST_VARIABLES and rest.startswith(("_hex", "_base64"))
        ):
            self.report.add(loc, f"'{match[0]}' cannot be followed by '{rest[:8]}': put '-' between them")
        return expanded + NAME_END

    def _expand_lone_parameter(self, parameter: str, loc: Loc, in_command: bool) -> Any:
        """Return the value that replaces a string consisting only of ``$parameter``, and record its use.

        The value keeps its type. In a command, apart from a JSON payload, it becomes text with escaped dollar
        signs instead. Beyond the size limit, which is reported, the result is an empty string.
        """
        self._use(parameter, loc)
        self.came_from[loc] = parameter
        if not self._within_expansion_limit(parameter, loc):
            return ""
        value = self.values[parameter]
        if is_payload(loc) or _is_request_setting(loc):
            return value
        may_be_version = loc[:2] == ("network", "accept") or loc[-2:] == ("upgrade", "to") or is_version(loc)
        if may_be_version and isinstance(value, int | float):  # such as 1.10
            return self._source_text(parameter)
        return self._source_text(parameter).replace("$", "$$") if in_command else value

    def _substitute_arithmetic(self, expression: str, loc: Loc, per_node: bool, in_command: bool) -> str:
        """Substitute the parameters in ``$(expression)``.

        In a command of a ``per_node`` section, the result is computed later, for each node: if the parameter
        ``step`` is 4, ``$(step*index)`` becomes ``$(4*index)``. Anywhere else, it is computed at once. If the
        expression is invalid, report an error and return the text unchanged.
        """

        def expand_name(match: re.Match[str]) -> str:
            identifier = match[1]
            if identifier not in self.values:
                return identifier
            self._use(identifier, loc)
            if not self._within_expansion_limit(identifier, loc):
                return "1"  # the limit has been reported; any number avoids a second error about the syntax
            return self._source_text(identifier)

        text = re.sub(r"\$?\b([a-z][a-z0-9_]*)", expand_name, expression)  # a name's "$" is optional here
        tree = arithmetic.parse(text)
        if tree is None:
            message = "'$' is not followed by a name: write $$ for a literal dollar sign"
            hint = ", or integer arithmetic such as $(4*(index-1))" if per_node and in_command else ""
            if re.fullmatch(r"[a-z][a-z0-9_]*", expression):
                hint += f"; for the variable, write ${{{expression}}} in quotes"
            self.report.add(loc, message + hint, settle=True)
            return f"$({expression})"
        if not (per_node and in_command):
            try:
                return str(arithmetic.evaluate(tree, {}))
            except (KeyError, ValueError) as error:
                reason = f"{error} is not an integer parameter" if isinstance(error, KeyError) else error
                self.report.add(loc, f"cannot compute '$({expression})': {reason}", settle=True)
                return f"$({expression})"
        # The remaining names must be node variables. Expanding them reports any that are not.
        for name in arithmetic.variables(tree):
            self._expand_reference(f"${name}", name, loc, per_node, in_command)
        return f"$({text})"

    def _use(self, parameter: str, loc: Loc) -> None:
        """Record a parameter's use, and report it if a label would stand in for the value."""
        self.used.add(parameter)
        if parameter in self.labelled and loc[0] not in LABELS:
            text = f"'${parameter}' has labelled values, so it cannot be part of a text or of such a value"
            self.report.add(loc, f"{text}: write it alone, or list its values without labels", settle=True)

    def _within_expansion_limit(self, name: str, loc: Loc) -> bool:
        """Add a parameter's size to the total substituted so far; return whether that is within the limit.

        Only the first substitution that exceeds the limit is reported.
        """
        if self._expanded <= MAX_EXPANDED_BYTES:
            self._expanded += len(str(self.values[name]))
            if self._expanded <= MAX_EXPANDED_BYTES:
                return True
            text = f"parameters expand beyond the limit of {MAX_EXPANDED_BYTES >> 20} MiB: shorten '{name}'"
            self.report.add(loc, text, settle=True)
        return False

    def _source_text(self, name: str) -> str:
        """Return a parameter's value as the user wrote it, for use in a string.

        A number can lose its spelling when it is parsed: the version ``1.10`` would print as ``1.1``. Such a
        spelling is also saved in ``spellings``, so that the stored run keeps it.
        """
        value = self.values[name]
        text = value if isinstance(value, str) else self.texts.get(name) or format_scalar(value)
        # ``:g`` prints six significant digits, so the spelling of any longer float is saved too.
        short_text = f"{value:g}" if type(value) is float else format_scalar(value)
        if type(value) in (int, float) and text != short_text:
            self.spellings[name] = text
        return text

    def _expand_reference(self, reference: str, name: str, loc: Loc, per_node: bool, in_command: bool) -> str:
        """Return the text that replaces ``reference``, which is ``$name`` or ``$name.part`` in a string.

        A parameter is replaced by its value. In a command, which the driver expands once more, the value's
        dollar signs are escaped. In a ``per_node`` section, a node variable is left for the driver. Any other
        name is reported, without follow-on errors (``settle``).
        """
        suffix = reference[1 + len(name) :]  # the ".part" of "$name.part", if any
        parameter = self._parameter_prefix(name)
        if parameter in self.values:
            self._use(parameter, loc)
            self.came_from[loc] = parameter
            value_text = self._source_text(parameter) if self._within_expansion_limit(parameter, loc) else ""
            escaped = value_text.replace("$", "$$") if in_command else value_text
            return escaped + name.removeprefix(parameter) + suffix
        if per_node:
            self._check_node_variable(name, suffix, loc)
        else:
            self._report_unknown(f"there is no parameter '{name}'", name, list(self.values), loc)
        return reference

    def _parameter_prefix(self, name: str) -> str:
        """Remove hyphenated words from the end of ``name`` until it is a parameter or has no hyphen left.

        For example, ``$size-x`` may be the parameter ``size`` followed by the text ``-x``.
        """
        while name not in self.values and "-" in name:
            name = name.rpartition("-")[0]
        return name

    def _check_node_variable(self, name: str, suffix: str, loc: Loc) -> None:
        """Report ``$name`` as unknown, unless it is a variable that is filled in later for each node.

        The caller has already found that ``name`` is not a parameter. ``loc`` is the path of the string in
        the scenario. ``suffix`` is any dotted part after the name, such as ``.role`` in ``$fact.role``.
        """
        node_variables = {*self.command_names, *(REQUEST_VARIABLES if loc[0] == "workload" else ())}
        if name in node_variables or name.startswith("port_"):
            return
        # A variable may be followed by a hyphen and ordinary text, as in "$name-data".
        if any(name.startswith(f"{variable}-") for variable in self.command_names):
            return
        # ``$height`` and ``$fact.NAME`` are valid only in the queries of ``observe``.
        if (
            (name == "height" and "observe" in loc)
            or (_in_call(loc) and (name in _CALL_ARGUMENTS or (name == "arg" and suffix)))
            or (name == "http_status" and "facts" in loc)
            or (name == "fact" and suffix and _takes_facts(loc))
        ):
            return
        known = sorted({*self.values, *node_variables})
        self._report_unknown(f"'${name}' is neither a parameter nor a node variable", name, known, loc)

    def _report_unknown(self, message: str, name: str, known: list[str], loc: Loc) -> None:
        """Report the first use of an unknown name, and suppress the errors of the values that contain it."""
        if name in self.reported_names:
            self.report.settled.add(self.report.value_position(loc))
            self.report.document_paths.add(loc)
            return
        self.reported_names.add(name)
        remedy = f"declare it, as in 'parameters: {{{name}: VALUE}}'"
        if self.is_network_swapped and loc[0] in _PER_NODE_SECTIONS:
            remedy = f"pass --param {name}=VALUE"
        if loc[:2] == ("network", "nodes") and name in ("peers", "seeds", "bootnodes", "cluster", "nodes"):
            remedy = f"give the group 'lists: {{{name}: {{of: nodes, each: $address:7000}}}}', or {remedy}"
        if prefix := max(filter(name.startswith, known), key=len, default=""):
            message += f" (before other text, write ${{{prefix}}} in quotes)"
        closest = closest_name(name, known)
        similar = [closest] if is_typo(name, closest) else []
        unknown = UnknownName(message, name, similar, f": {remedy}{available(known)}")
        if self.is_network_swapped:  # '$state' is more likely a missing parameter than a misspelt '$stake'
            unknown = UnknownName(f"{message}: {remedy}", name, similar)
        declarations = ("parameters", *(_VARIABLE_DECLARATIONS if loc[0] in _PER_NODE_SECTIONS else ()))
        self.report.add(loc, unknown, settle=True, depends_on=declarations)


def is_version(loc: Loc) -> bool:
    """Return whether a path is that of a group's ``version``."""
    return tuple(part for part in loc if isinstance(part, str)) == ("network", "nodes", "version")


def recorded(values: Mapping[str, Any], spellings: Mapping[str, str]) -> dict[str, Any]:
    """Return the parameter entries for the metadata of a run's stored scenario.

    ``spellings`` has the source text of numbers that would print differently, such as ``1.10``. That text is
    stored under ``parameters``, and the numeric value under ``numbers``.
    """
    numbers = {name: values[name] for name in values if name in spellings}
    return {"parameters": {**values, **spellings}, **({"numbers": numbers} if numbers else {})}


def recorded_values(origin: Mapping[str, Any]) -> Any:
    """Return the parameter values, with their original types, from the metadata that ``recorded`` made."""
    written, numbers = origin.get("parameters", {}), origin.get("numbers")
    return {**written, **numbers} if isinstance(written, dict) and isinstance(numbers, dict) else written


def names_in_commands(network: Any) -> set[str]:
    """Return the names of the variables that commands may use, given the unvalidated ``network`` section.

    Besides the built-in variables, these are the participants' layers, the outputs that set-up steps
    ``save``, the groups' ``lists``, and the names of nodes.
    """
    names = set(NODE_VARIABLES)
    if not isinstance(network, dict):
        return names
    if "deploy" in network:
        names.add(DEPLOYMENT)
    if network.get("topology") is not None:
        names.add(topology.VARIABLE)
    if (layers := network.get("participants")) is not None:
        layer_names = ensure_list(layers.get("of") if isinstance(layers, dict) else layers)
        names.update(["participant", *(name for name in layer_names if isinstance(name, str))])
    for step in ensure_list(network.get("setup")):
        if isinstance(step, dict) and isinstance(step.get("save"), str):
            names.add(step["save"])
    return names | _names_from_groups(ensure_list(network.get("nodes")))


def _names_from_groups(groups: list[Any]) -> set[str]:
    """Return the variable names that unvalidated node groups define: their ``lists``, and their nodes.

    A group with a ``count`` has numbered nodes, such as ``n1``. Any other group contributes its own name.
    """
    names: set[str] = set()
    node_count = 0
    for group in groups:
        if not isinstance(group, dict):
            continue
        if isinstance(group.get("lists"), dict):
            names.update(group["lists"])
        count = group.get("count")
        prefix = group.get("names", "n")
        # ``count`` has not been validated yet, so the number of generated names is capped.
        if isinstance(count, int) and count > 0 and node_count <= MAX_NODES and isinstance(prefix, str):
            node_count += count
            names.update(f"{prefix}{i}" for i in range(1, min(count, MAX_NODES) + 1))
        elif isinstance(group.get("group"), str):
            names.add(group["group"])
    return names


_VERBATIM_KEYS = frozenset(
    {"run", "env", "files", "copy", "to", "each", "http", "log", "version"}
    | {"find", "data", "project", "context", "namespace", "agent", "up", "down", "logs"}
    | {"chart_version", "set", "accept", "snapshot"}
)
_VERBATIM_WORKLOAD_KEYS = frozenset({"command", "program", "env", "body"})
"""The string-valued keys of a workload. Its ``find`` is excluded because it has numeric fields."""


def with_verbatim_scalars(data: Any, loc: Loc, words: Mapping[Loc, str], inside: bool = False) -> Any:
    """Return a scenario section in which the values that must be text are exactly as the user wrote them.

    For example, YAML reads the command ``run: [node, --version, 1.10]`` with the number 1.1 in it. This
    function restores the string "1.10".

    ``data`` is the section, or a part of it during the recursion, and ``loc`` is its path in the scenario.
    ``words`` maps each scalar's path to its source text. ``inside`` is true below a key whose values must be
    text, such as ``run`` or ``env``.
    """
    text_keys = _VERBATIM_WORKLOAD_KEYS if loc[0] == "workload" else _VERBATIM_KEYS
    if loc[1:2] in (("operations",), ("calls",)):
        # In an admin operation or a call, only its own command and ``env`` are text, no key further down.
        is_operation = len(loc) == 3  # ("network", "operations", name)
        text_keys = frozenset({"command", "program", "env"} if is_operation else ())
    if is_payload(loc):  # numbers in a JSON payload keep their type
        return data
    if isinstance(data, dict):
        return {
            key: with_verbatim_scalars(child, (*loc, key), words, inside or key in text_keys)
            for key, child in data.items()
        }
    if isinstance(data, list):
        return [
            with_verbatim_scalars(child, (*loc, index), words, inside) for index, child in enumerate(data)
        ]
    if inside and isinstance(data, bool | int | float):
        return words.get(loc, format_scalar(data))
    return data


def ensure_list(value: Any) -> list[Any]:
    """Return the value as a list, wrapping a single item and treating None as empty."""
    if value is None:
        return []
    return value if isinstance(value, list) else [value]


def format_scalar(value: Any) -> str:
    """Format a scalar for use in a string."""
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, str):
        return value
    if not isinstance(value, float):
        return str(value)
    # 15 digits keep every written decimal, but drop the rounding error of a sum such as 0.1 + 0.2.
    short, precise = f"{value:g}", f"{value:.15g}"
    return short if float(short) == float(precise) else precise


def escape_dollars(data: Any, loc: Loc, command: bool = False) -> Any:
    """Escape ``$`` as ``$$`` in substituted data, so that loading it again yields the same values.

    ``loc`` is the path of ``data`` in the scenario, and ``command`` is true below a key that holds a command.
    Commands and admin requests are left unchanged, because substitution keeps them escaped. So are Chaos
    Toolkit sections, which are never substituted.
    """
    if is_toolkit_syntax(loc, data) or _in_request(loc):
        return data
    if isinstance(data, dict):
        per_node = loc[0] in _PER_NODE_SECTIONS
        return {
            key: escape_dollars(child, (*loc, key), command or (per_node and key in _COMMANDS))
            for key, child in data.items()
        }
    if isinstance(data, list):
        return [escape_dollars(child, (*loc, index), command) for index, child in enumerate(data)]
    if isinstance(data, str) and not command:
        return data.replace("$", "$$")
    return data
