"""The user's template for runner pods: resources, tolerations, pull secrets, volumes and the like."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from runner import input_files, yaml_size
from runner.limits import MAX_INVENTORY_BYTES
from runner.networks.kubernetes.api_client import Json

_RESERVED = {
    "image": "pass --image instead",
    "command": "Seatrial sets the command",
    "args": "Seatrial sets the command",
}


def read(file: Path) -> Json:
    """Read a Pod, a PodTemplate or their ``metadata`` and ``spec``. Raises ValueError."""
    import yaml

    try:
        text = input_files.read_text(file, MAX_INVENTORY_BYTES)
        yaml_size.check(text)
        data = yaml.safe_load(text)
    except OSError as error:
        raise ValueError(f"{file}: {error.strerror}") from None
    except (yaml.YAMLError, yaml_size.TooLarge, ValueError) as error:
        raise ValueError(f"{file}: invalid YAML: {' '.join(str(error).split())}") from None
    if isinstance(data, dict) and data.get("kind") == "PodTemplate":
        data = data.get("template")
    problem = next(_problems(data), None)  # only the first problem is reported
    if problem is not None:
        raise ValueError(f"{file}: {problem}")
    metadata = {
        key: value for key, value in data.get("metadata", {}).items() if key in ("labels", "annotations")
    }
    return {"metadata": metadata, "spec": data.get("spec", {})}


def _problems(data: Any) -> Iterator[str]:
    """Yield what would break the merge or the runner; the API server validates the rest."""
    example = "write a pod's 'metadata' and 'spec', such as spec: {tolerations: [{operator: Exists}]}"
    if not isinstance(data, dict) or data.get("kind", "Pod") != "Pod":
        yield f"not a pod template: {example}"
    elif unknown := data.keys() - {"apiVersion", "kind", "metadata", "spec"}:
        yield f"unknown key '{min(map(str, unknown))}': {example}"
    elif not all(isinstance(data.get(key, {}), dict) for key in ("metadata", "spec")):
        yield f"'metadata' and 'spec' must be mappings: {example}"
    else:
        match data.get("spec", {}).get("containers", [{}]):
            case [dict() as container]:
                for key in sorted(container.keys() & _RESERVED.keys()):
                    yield f"remove spec.containers[0].{key}: {_RESERVED[key]}"
            case _:
                yield "spec.containers must list one container, the runner; put sidecars in initContainers"


def merged(base: Any, overrides: Any) -> Any:
    """Merge mappings recursively and concatenate lists; for other values, ``overrides`` wins."""
    if isinstance(base, Mapping) and isinstance(overrides, Mapping):
        return {**base, **{key: merged(base.get(key), value) for key, value in overrides.items()}}
    if isinstance(base, list) and isinstance(overrides, list):
        return [*base, *overrides]
    return overrides
