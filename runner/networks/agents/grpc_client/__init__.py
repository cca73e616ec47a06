"""The runner's side of gRPC queries. It needs the `grpc` extra, and is imported on first use."""

import os

# grpcio reads these on import. Its logs would garble the progress output, and children only ever exec.
os.environ.setdefault("GRPC_VERBOSITY", "NONE")
os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")
