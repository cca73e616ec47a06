"""Parsing of ``workload``, the client traffic of a run, and of workload presets.

This module has the cross-field checks; ``workload_fields`` defines the fields. The engine and its agents send
the requests.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import lru_cache
from pathlib import Path
from typing import Any

import runner.workload
from faults.fields import Duration, Targets
from runner.scenario.document.parameters import NODE_VARIABLES, ensure_list
from runner.scenario.document.parse_context import Context, collect
from runner.scenario.document.pydantic_errors import validate_model
from runner.scenario.document.verbatim_scalars import restore_source_text
from runner.scenario.files.preset_files import INSTALLED, PresetFile, is_external, read_external
from runner.scenario.observers.observe import apply_overrides
from runner.scenario.observers.observe_fields import check_headers, request_of
from runner.scenario.problems import Loc, UnknownName
from runner.scenario.workloads.workload_fields import (
    CasFields,
    LookupFields,
    ReadFields,
    RegisterFields,
    RegisterReadFields,
    RequestFields,
    SendFields,
    WorkloadFields,
)
from runner.scenario.workloads.workload_register import parse_register, reject_register_variables
from runner.scenario.workloads.workload_request import REQUEST_KINDS, parse_request, request_text
from runner.workload.config import EVM_KEY, REQUEST_VARIABLES, Register, RequestTemplate, Workload

PRESETS = Path(runner.workload.__file__).parent / "presets"
DEFAULT_RATE_HZ = 10.0
_BLOCK_TIMEOUT = Duration(30)
"""The default timeout of signed transactions, which are acknowledged only in a block."""
_PAYMENT_RATE_HZ = 2.0
"""The default rate of Spacemesh payments. The wallets to fund grow with the rate."""
_LAYERS_TIMEOUT = Duration(60)
"""The default ``timeout`` and ``find.within`` of Spacemesh payments: five layers of a test network."""
_RUNTIME_FIELDS = ("where", "pick", "by")
_REQUESTS: Mapping[str, type[RequestFields]] = {
    "send": SendFields,
    "find": LookupFields,
    "read": ReadFields,
}
"""The workload keys that hold a request, with their models."""
_REGISTER_REQUESTS: Mapping[str, type[RequestFields]] = {"read": RegisterReadFields, "cas": CasFields}
_OF_PRESETS = frozenset({"use", "http", "ports", "login", "token", "headers", "on", "tls", "key"})
"""The keys of ``send`` that are allowed with a preset."""
_NAMED = re.compile(r"\$([a-z][a-z0-9_]*)")


@dataclass(frozen=True)
class WorkloadPreset:
    """A preset's write and read-back requests. ``tried`` is a key of ``TEST_LEVELS``."""

    name: str
    about: str
    source: str
    tried: str
    send: RequestTemplate
    find: RequestTemplate | None
    read: RequestTemplate | None
    text: str
    ran_against: str = ""
    """The real programs and versions that the preset has written to; empty if none."""
    register: Register | None = None


def read_workload(raw: Any, loc: Loc, context: Context, known: Collection[str] = ()) -> tuple[Workload, ...]:
    """Return the valid workloads at ``loc``, and add problems to the context's report.

    ``known`` holds the names of the available per-node variables.
    """
    if raw is None:
        return ()
    if isinstance(raw, list) and not raw:
        context.report.add(loc, "'workload' is an empty list: add a workload, or remove 'workload'")
    workloads: list[Workload] = []
    for index, raw_workload in enumerate(ensure_list(raw)):
        workload_loc = (*loc, index) if isinstance(raw, list) else loc
        workload = _read_one_workload(raw_workload, workload_loc, context, known)
        if workload is None:
            continue
        # A duplicate name is an error if it is explicit. A default name gets a number instead.
        if any(workload.name == other.name for other in workloads):
            if isinstance(raw_workload, dict) and "name" in raw_workload:
                context.report.add(
                    (*workload_loc, "name"), f"there is already a workload named '{workload.name}'"
                )
                continue
            workload = replace(workload, name=f"{workload.name}-{index + 1}")
        workloads.append(workload)
    return tuple(workloads)


def _validate_workload_fields(raw: Any, loc: Loc, context: Context) -> WorkloadFields | None:
    """Validate the fields of the workload ``raw``, and report their problems. Return None if unusable."""
    with_source_text = _restore_arguments(raw, loc, context)
    with_parsed_requests = _validate_requests(with_source_text, loc, context)
    if with_parsed_requests is None:
        return None
    fields = validate_model(WorkloadFields, with_parsed_requests, loc, context.report, what="'workload'")
    if fields is None:
        return None
    # Record the nodes and facts that the fields refer to, which are checked later.
    collect(fields, with_source_text, loc, context)
    _check_static_selectors(raw, loc, context)
    return fields


def _read_one_workload(
    raw: Any, loc: Loc, context: Context, node_variables: Collection[str]
) -> Workload | None:
    """Parse one workload, and report its problems. Return None if it is unusable.

    Every workload writes with its ``send`` request. There are two kinds, which differ in how the writes are
    checked. A register workload reads and overwrites shared keys. Any other workload writes unique keys,
    which ``find`` reads back in the final audit, and ``read`` during the run.
    """
    fields = _validate_workload_fields(raw, loc, context)
    if fields is None:
        return None

    preset = None
    # ``send`` either names a preset or is a request of its own.
    if isinstance(fields.send, str) or fields.send.use is not None:
        preset = _preset_with_overrides(fields.send, raw, loc, context, node_variables)
        if preset is None:
            return None
        send: RequestTemplate | None = preset.send
    else:
        send = _read_custom_send(fields.send, raw["send"], (*loc, "send"), context)

    register = preset.register if preset else None
    find = read = None
    if fields.register_ or register:
        overrides = raw if isinstance(raw, dict) else {}
        if preset and not register:
            text = f"preset '{preset.name}' writes unique keys: use a register preset, or a request in 'send'"
            context.report.add((*loc, "register"), text, key=True)
            return None
        if send is not None:
            register = parse_register(
                fields.register_ or RegisterFields(), overrides, send, register, loc, context
            )
    else:
        find = _read_lookup("find", fields.find, preset.find if preset else None, raw, loc, context)
        read = _read_lookup("read", fields.read, preset.read if preset else None, raw, loc, context)
        reject_register_variables(filter(None, (send, find, read)), node_variables, loc, context)

    if send is None:
        return None
    if fields.contracts and not send.signs:
        text = "only the preset 'evm' runs contracts: remove 'contracts', or use that preset in 'send'"
        context.report.add((*loc, "contracts"), text, key=True)
    if send.pays and (send.ask.tls or send.ask.login or send.ask.token or send.ask.headers):
        text = "the preset 'spacemesh' uses plain HTTP: remove 'tls', 'login', 'token' and 'headers'"
        context.report.add((*loc, "send"), text, key=True)
    if preset is None and (find or read):
        _require_unique_writes(send, (*loc, "send"), context)
    return _build_workload(fields, preset, send=send, find=find, read=read, register=register)


def _read_custom_send(fields: SendFields, raw: Any, loc: Loc, context: Context) -> RequestTemplate | None:
    """Parse a ``send`` request that does not use a preset, and report any ``$height`` in it."""
    send = parse_request(fields, raw, loc, context)
    if send is not None and "$height" in str(send.ask):  # ``ask`` is the request's query
        context.report.add(loc, "'$height' reads a block, so it is allowed in 'find' but not in 'send'")
    if fields.key or (send is not None and send.signs):
        context.report.add(
            loc, "only the preset 'evm' signs transactions: write {use: evm, key: {env: NAME}}"
        )
    return send


def _require_unique_writes(send: RequestTemplate, loc: Loc, context: Context) -> None:
    """Report a ``send`` request that has no variable, because identical writes cannot be read back."""
    # A client program receives the keys on its input, so it needs no variable.
    if send.program == () and "$" not in request_text(send):
        text = "every request would be the same, so no write could be read back: put '$key' in the request"
        context.report.add(loc, text)


def _build_workload(
    fields: WorkloadFields,
    preset: WorkloadPreset | None,
    *,
    send: RequestTemplate,
    find: RequestTemplate | None,
    read: RequestTemplate | None,
    register: Register | None,
) -> Workload:
    """Combine a workload's parsed requests with its other fields, and fill in the defaults."""
    timeout, lookup = fields.timeout, fields.find or LookupFields()
    if send.confirms and "timeout" not in fields.model_fields_set:
        timeout = _LAYERS_TIMEOUT if send.pays else _BLOCK_TIMEOUT
    return Workload(
        name=fields.name or (preset.name if preset else "load"),
        send=send,
        find=find,
        rate_hz=fields.rate or (_PAYMENT_RATE_HZ if send.pays else DEFAULT_RATE_HZ),
        timeout=timeout,
        to=fields.to or Targets(),
        at=lookup.at or Targets(),
        within=_LAYERS_TIMEOUT if send.pays and "within" not in lookup.model_fields_set else lookup.within,
        preset=preset.name if preset else "",
        read=read,
        read_at=fields.read.at if fields.read else None,
        register=register,
        contracts=fields.contracts,
    )


def _preset_with_overrides(
    send: str | SendFields, raw: Any, loc: Loc, context: Context, node_variables: Collection[str]
) -> WorkloadPreset | None:
    """Return the named preset with the workload's overrides, or None if it does not exist.

    ``send`` is the preset's name, or has that name in ``use`` next to overrides such as ports.
    Report each variable that the preset needs and that is neither built in nor in ``node_variables``.
    """
    use = send if isinstance(send, str) else str(send.use)
    send_loc = (*loc, "send") if isinstance(raw, dict) else loc
    if not isinstance(send, str):
        _check_preset_overrides(send, send_loc, context)
        send_loc = (*send_loc, "use")
    preset = _find_preset(use, send_loc, context)
    if preset is None:
        return None
    available_variables = {*REQUEST_VARIABLES, *NODE_VARIABLES, *node_variables}
    for name in sorted(_variables_of(preset) - available_variables):
        text = f"preset '{use}' needs '${name}' for each node: add a network 'setup' step with 'save: {name}'"
        context.report.add(send_loc, text)
    key = None if isinstance(send, str) else send.key
    if preset.send.signs and key is None and not context.report.found_within((*loc, "send")):
        text = f"preset '{use}' needs the private key of a funded account"
        context.report.add(send_loc, f"{text}: write send: {{use: {use}, key: {{env: NAME}}}}")
    elif key is not None and not preset.send.signs:
        context.report.add(send_loc, f"preset '{use}' takes no key: remove 'key', or use the preset 'evm'")
    elif key is not None:
        query = replace(preset.send.ask, env={EVM_KEY: key.model_dump(exclude_none=True)})
        preset = replace(preset, send=replace(preset.send, ask=query))
    return preset if isinstance(send, str) else _override_requests(preset, send)


def _check_preset_overrides(send: SendFields, loc: Loc, context: Context) -> None:
    """Report the keys of ``send`` that cannot be combined with a preset, and any invalid headers."""
    for key in sorted(send.model_fields_set - _OF_PRESETS):
        text = f"'use' and '{key}' cannot be combined in 'send': a preset has its own request"
        context.report.add((*loc, key), text, key=True)

    def report_problem(message: str, *subkeys: str | int, key: bool = True) -> None:
        context.report.add((*loc, *subkeys), message, key=key)

    check_headers(send, report_problem)


def _variables_of(preset: WorkloadPreset) -> set[str]:
    """Return the variables that a preset's requests use, except ports."""
    register = preset.register
    register_requests = (register.read, register.cas) if register else ()
    templates = preset.send, preset.find, preset.read, *register_requests
    request_texts = " ".join(request_text(template) for template in templates if template)
    without_escapes = request_texts.replace("$$", "")  # ``$$`` is a literal dollar sign
    return {name for name in _NAMED.findall(without_escapes) if not name.startswith("port_")}


def _override_requests(preset: WorkloadPreset, send: SendFields) -> WorkloadPreset:
    """Apply the ports and credentials of ``send`` to each request of a preset."""
    overrides = request_of(send)
    register = preset.register

    def with_overrides(request: RequestTemplate) -> RequestTemplate:
        query = request.ask  # the part of the request that has its ports and credentials
        # Consider each request on its own, so that the ports of the preset's other requests do not matter.
        return replace(request, ask=apply_overrides(query, preset_queries=(query,), overrides=overrides))

    if register:
        register = replace(
            register,
            read=with_overrides(register.read),
            cas=with_overrides(register.cas) if register.cas else None,
        )
    find = with_overrides(preset.find) if preset.find else None
    read = with_overrides(preset.read) if preset.read else None
    return replace(preset, send=with_overrides(preset.send), find=find, read=read, register=register)


def _find_preset(use: str, loc: Loc, context: Context) -> WorkloadPreset | None:
    """Return a bundled, installed or file preset; report an unknown name and return None."""
    if use in presets():
        return load_preset(use)
    if is_external(use, context):
        return read_external(use, loc, context, _parse_preset)
    known_presets = [*presets(), *INSTALLED]
    message = UnknownName(
        f"'{use}' is not a workload preset ({', '.join(known_presets)})", use, known_presets
    )
    context.report.add(loc, INSTALLED.problem(use) or message)
    return None


def _read_lookup(
    key: str, fields: ReadFields | None, preset: RequestTemplate | None, raw: Any, loc: Loc, context: Context
) -> RequestTemplate | None:
    """Return the request that reads a workload's writes back. ``key`` selects ``find`` or ``read``.

    ``fields`` is the workload's section of that name, and ``preset`` is the preset's request; either may be
    None. A section that defines a request of its own replaces the preset's. Any other section may only adjust
    it: the nodes (``at``), the deadline (``within``) and the confirmation depth (``behind``). Of those, only
    ``behind`` is part of the request.
    """
    if fields is None:
        return preset
    # The workload has a request of its own if it uses one of the keys in ``REQUEST_KINDS``.
    if preset is None or raw[key].keys() & {*REQUEST_KINDS}:
        return _read_custom_lookup(key, fields, raw, loc, context) or preset
    for field in sorted(fields.model_fields_set - {"at", "within", "behind"}):
        text = f"'{field}' applies only to a custom request, which needs one of {', '.join(REQUEST_KINDS)}"
        context.report.add((*loc, key, field), text, key=True)
    if isinstance(fields, LookupFields) and "behind" in fields.model_fields_set:
        return replace(preset, behind=fields.behind)
    return preset


def _read_custom_lookup(
    key: str, fields: ReadFields, raw: Any, loc: Loc, context: Context
) -> RequestTemplate | None:
    """Parse a custom ``find`` or ``read``, and check its use of ``$key``, ``$hash`` and ``value``.

    ``key`` is ``find`` or ``read``.
    """
    request = parse_request(fields, raw[key], (*loc, key), context)
    if request is None:
        return None
    uses_hash_variable = "$hash" in request_text(request)
    has_hash_method = request.hash is not None
    if uses_hash_variable != has_hash_method:
        text = (
            "'$hash' and 'hash' must be used together: 'hash' names the RPC method that returns a block's "
            "hash, such as getblockhash"
        )
        context.report.add((*loc, key), text, key=True)
    if not request.program and "$key" not in request_text(request):
        if key == "read":
            context.report.add((*loc, key), "the 'read' request must contain '$key'", key=True)
        elif not request.by_height:
            text = "the 'find' request must contain '$key', or '$height' to read blocks"
            context.report.add((*loc, key), text, key=True)
    if request.by_height and not _has_valid_block_value(request):
        text = "in blocks, 'value' is the transaction's text from its key on: write $key or $key=$number"
        context.report.add((*loc, key, "value"), text)
    return request


def _has_valid_block_value(request: RequestTemplate) -> bool:
    """Return whether a request that reads blocks has no ``value``, or one that can be found in a block.

    Such a value has no JSON path, and begins with the plain ``$key`` rather than an encoded form of it.
    """
    value = request.value
    if value is None:
        return True
    return not value.json_path and bool(re.match(r"\$key(?!_base64|_hex)", value.text))


def _validate_requests(
    raw: Any, loc: Loc, context: Context, requests: Mapping[str, type[RequestFields]] = _REQUESTS
) -> Any:
    """Validate each request separately, so that union types do not duplicate its errors.

    Returns the workload with its requests parsed, or None if a request is unusable.
    """
    with_parsed_requests = raw
    # At the workload's top level, also validate the requests inside its ``register``.
    if requests is _REQUESTS and isinstance(raw, dict) and isinstance(raw.get("register"), dict):
        register = _validate_requests(raw["register"], (*loc, "register"), context, _REGISTER_REQUESTS)
        if register is None:
            return None
        with_parsed_requests = {**with_parsed_requests, "register": register}
    for key, fields_model in requests.items():
        if isinstance(raw, dict) and isinstance(raw.get(key), dict):
            validated = validate_model(fields_model, raw[key], (*loc, key), context.report, what=f"'{key}'")
            if validated is None:
                return None
            with_parsed_requests = {**with_parsed_requests, key: validated}
    return with_parsed_requests


def _restore_arguments(raw: Any, loc: Loc, context: Context) -> Any:
    """Restore the requests' command arguments, environment and body to their source text.

    YAML would otherwise turn an unquoted argument into a number or a boolean, and lose its spelling. Return a
    copy of the workload ``raw``, including its ``register``.
    """
    if not isinstance(raw, dict):
        return raw
    if "register" in raw:
        raw = {**raw, "register": _restore_arguments(raw["register"], (*loc, "register"), context)}
    return {
        key: restore_source_text(value, (*loc, key), ("command", "program", "env", "body"), context)
        if (key in _REQUESTS or key in _REGISTER_REQUESTS) and isinstance(value, dict)
        else value
        for key, value in raw.items()
    }


def _check_static_selectors(raw: Any, loc: Loc, context: Context) -> None:
    """Report node selectors of a workload that depend on facts or on the seed."""
    fields = raw if isinstance(raw, dict) else {}
    lookups = [key for key in ("find", "read") if isinstance(fields.get(key), dict)]
    # Each selector with its position: ``to`` selects the nodes to write to, and ``at`` those to read from.
    selectors = [
        ((*loc, "to"), fields.get("to")),
        *(((*loc, key, "at"), fields[key].get("at")) for key in lookups),
    ]
    for selector_loc, selector in selectors:
        if not isinstance(selector, dict):
            continue
        for key in selector:
            if key in _RUNTIME_FIELDS:
                text = (
                    f"'{key}' is not allowed in a workload, which uses a fixed set of nodes: select them by "
                    "name, zone, host or label"
                )
                context.report.add((*selector_loc, key), text, key=True)


def presets() -> Sequence[str]:
    """Return the names of all workload presets."""
    return sorted(path.stem for path in PRESETS.glob("*.yaml"))


@lru_cache(maxsize=64)
def load_preset(name: str) -> WorkloadPreset:
    """Load a preset with the scenario parser. Raises ValueError if its file is invalid."""
    return PresetFile(name, (PRESETS / f"{name}.yaml").read_text()).parse(_parse_preset)


def _parse_preset(file: PresetFile) -> WorkloadPreset | None:
    """Parse a workload preset file, adding any problems to the file's report.

    A preset needs ``send``, and a way to check its writes: ``register`` or else ``find``. Return None if one
    of those is missing or unusable. ``read`` is optional.
    """
    if not file.has("send", "register" if "register" in file.data else "find"):
        return None
    sections = _restore_arguments(file.data, loc=(), context=file.context)
    requests = {key: _preset_request(file, sections, key) for key in _REQUESTS}
    send, find = requests["send"], requests["find"]
    register = _preset_register(file, sections, send) if send and "register" in sections else None
    if send is None or not (find or register):
        return None
    name = Path(file.name).stem
    return WorkloadPreset(
        name=name,
        about=file.about,
        source=file.source,
        tried=file.tried,
        send=send,
        find=find,
        read=requests["read"],
        text=file.text,
        ran_against=file.ran_against,
        register=register,
    )


def _preset_request(file: PresetFile, sections: Any, key: str) -> RequestTemplate | None:
    """Parse the ``send``, ``find`` or ``read`` section of a preset file; None if it is absent or invalid."""
    if key not in sections:
        return None
    fields = validate_model(_REQUESTS[key], sections[key], (key,), file.report)
    if fields is None:
        return None
    if isinstance(fields, ReadFields):  # ``find`` or ``read``, which need further checks
        return _read_custom_lookup(key, fields, sections, loc=(), context=file.context)
    return parse_request(fields, sections[key], (key,), file.context)


def _preset_register(file: PresetFile, data: Any, send: RequestTemplate) -> Register | None:
    """Parse the ``register`` section of a preset file; None if it is invalid."""
    with_parsed_requests = _validate_requests(
        data["register"], ("register",), file.context, _REGISTER_REQUESTS
    )
    fields = (
        None
        if with_parsed_requests is None
        else validate_model(RegisterFields, with_parsed_requests, ("register",), file.report)
    )
    if fields is None:
        return None
    return parse_register(fields, data, send, preset=None, loc=(), context=file.context)
