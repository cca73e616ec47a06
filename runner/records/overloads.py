"""The results of ``overload`` steps in words."""

from __future__ import annotations

from runner.records.events.workloads import OverloadResult

GENERATOR_LIMITS = {
    "cpu": "Seatrial's load generator was short of CPU",
    "window": "Seatrial's load generator reached its limit of requests in flight",
}


def format_size(size: int) -> str:
    """Format a power of two of bytes."""
    return next(
        f"{size >> shift} {unit}" for shift, unit in ((20, "MiB"), (10, "KiB"), (0, "bytes")) if size >> shift
    )


def describe(result: OverloadResult) -> str:
    """Sum up one workload's writes, or the read calls."""
    noun = f"writes of {result['load']}" if result["load"] else "reads"
    if "untried" in result:
        return f"no {noun}, because {result['untried']}"
    if peak := result.get("peak"):
        text = f"{peak['rate']:.0f} {noun} a second"
        text += "" if peak["limit"] == "node" else f" or more ({GENERATOR_LIMITS[peak['limit']]})"
    else:
        stored = result["stored"]
        text = f"{noun} stored up to {format_size(stored[-1])}" if stored else f"no large {noun} stored"
    failed = result["requests"]["failed"]
    return text + (f", {sum(failed.values())} failed (mostly {next(iter(failed))})" if failed else "")
