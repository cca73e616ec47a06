"""A chain node with a grpcio server and an HTTPS echo server: ``grpc_node.py CERTIFICATES [HASH_PREFIX]``."""

import ssl
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, text_format
from grpc_reflection.v1alpha import reflection

PLAIN, SECURE, NO_REFLECTION, HTTPS = 9090, 9091, 9092, 9443
DESCRIPTORS = text_format.Parse(
    """
    file {name: "block.proto" package: "test" syntax: "proto3" message_type {name: "Block"
      field {name: "height" number: 1 type: TYPE_UINT64 label: LABEL_OPTIONAL}
      field {name: "block_hash" number: 2 type: TYPE_STRING label: LABEL_OPTIONAL}}}
    file {name: "chain.proto" package: "test" syntax: "proto3" dependency: "block.proto"
      service {name: "Chain"
        method {name: "Tip" input_type: ".test.Block" output_type: ".test.Block"}
        method {name: "Get" input_type: ".test.Block" output_type: ".test.Block"}
        method {name: "List" input_type: ".test.Block" output_type: ".test.Block" server_streaming: true}}}
    """,
    descriptor_pb2.FileDescriptorSet(),
)
POOL = descriptor_pool.DescriptorPool()
for _file in DESCRIPTORS.file:
    POOL.Add(_file)
Block = message_factory.GetMessageClass(POOL.FindMessageTypeByName("test.Block"))


def _misbehave(request, context):
    """Hang, or fail with a status code, as the request's ``block_hash`` specifies."""
    while request.block_hash == "hang" and context.is_active():
        time.sleep(0.05)
    if request.block_hash.isupper():
        context.abort(
            grpc.StatusCode[request.block_hash], dict(context.invocation_metadata()).get("x-tag", "")
        )


def _get(request, context):
    _misbehave(request, context)
    prefix = "x" * request.height if request.block_hash == "pad" else "".join(sys.argv[2:])
    return Block(height=request.height, block_hash=f"{prefix}h{request.height}")


def _list(request, context):
    yield from (Block(height=height) for height in range(request.height))
    _misbehave(request, context)


class Echo(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        self.send_response(200)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def serve(folder):
    codec = Block.FromString, Block.SerializeToString
    methods = {
        "Tip": grpc.unary_unary_rpc_method_handler(
            lambda *_: Block(height=int(time.monotonic() * 2)), *codec
        ),
        "Get": grpc.unary_unary_rpc_method_handler(_get, *codec),
        "List": grpc.unary_stream_rpc_method_handler(_list, *codec),
    }
    handlers = [grpc.method_handlers_generic_handler("test.Chain", methods)]
    server, bare = (grpc.server(ThreadPoolExecutor(32), handlers) for _ in range(2))
    reflection.enable_server_reflection(["test.Chain"], server, POOL)
    key, cert, ca = ((folder / name).read_bytes() for name in ("node.key", "node.pem", "ca.pem"))
    server.add_secure_port(f"127.0.0.1:{SECURE}", grpc.ssl_server_credentials([(key, cert)], ca, True))
    server.add_insecure_port(f"127.0.0.1:{PLAIN}")
    bare.add_insecure_port(f"127.0.0.1:{NO_REFLECTION}")
    server.start()
    bare.start()
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(folder / "node.pem", folder / "node.key")
    context.load_verify_locations(folder / "ca.pem")
    context.verify_mode = ssl.CERT_REQUIRED
    https = ThreadingHTTPServer(("127.0.0.1", HTTPS), Echo)
    https.socket = context.wrap_socket(https.socket, server_side=True)
    print("listening", flush=True)
    https.serve_forever()


if __name__ == "__main__":
    serve(Path(sys.argv[1]))
