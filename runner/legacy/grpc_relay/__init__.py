"""The relay through which the runner executed gRPC queries."""

import runner.networks.agents.grpc_client  # noqa: F401 - configures grpcio before it is imported
