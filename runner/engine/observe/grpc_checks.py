"""Checks of gRPC queries that can run before the network starts."""

from __future__ import annotations

from collections.abc import Iterable
from pathlib import Path

from runner.redaction.placeholders import reveal
from runner.scenario.model import Observe


def grpc_problems(queries: Iterable[Observe], folder: Path, label: str = "observe") -> list[str]:
    """Return the gRPC queries' problems: a missing package, or a mismatch with their descriptor sets.

    The paths of descriptor sets are relative to ``folder``. ``label`` is the scenario key that messages cite.
    """
    # Check identical calls only once.
    calls = {(query.grpc, query.descriptors, str(query.params)): query for query in queries if query.grpc}
    if not calls:
        return []
    try:
        # This module is imported only to check that its dependencies are installed.
        import runner.networks.agents.grpc_client.translator  # noqa: F401
        from runner.networks.agents.grpc_client.schema import InvalidQuery, Method, Schema
    except ImportError as error:
        return [
            f"gRPC queries need the module '{error.name}': install Seatrial with its extra, seatrial[grpc]"
        ]
    problems = []
    for (name, descriptors, params), query in calls.items():
        try:
            if descriptors:
                method = Method(Schema.from_file(folder / descriptors), name)
                # With variables in the parameters, only the method can be checked in advance.
                method.encode({} if "$" in params else reveal(query.params))
        except InvalidQuery as error:
            problems.append(f"'{label}': {error}")
    return list(dict.fromkeys(problems))
