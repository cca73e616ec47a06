"""Usage: spacemesh_grpc.py ARCHIVE NAME FIRST LAST PEERS [DELAY]. Replay a node's samples over gRPC.

The schema has the names and types of the recorded fields. Peer lists were not sampled, so a node reports the
comma-separated multiaddrs PEERS. Playback advances from sample FIRST to LAST, one per layer query.
Each query takes DELAY seconds, except for reflection.
"""

import json
import sys
import tarfile
import time
from concurrent.futures import ThreadPoolExecutor

import grpc
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory
from grpc_reflection.v1alpha import reflection

V1, V2 = "spacemesh.v1", "spacemesh.v2alpha1"
ENUMS = {
    "SortOrder": ["ASC", "DESC"],
    "Sync": [f"SYNC_STATUS_{name}" for name in ("UNSPECIFIED", "OFFLINE", "SYNCING", "SYNCED")],
}
MESSAGES = {
    "Empty": "",
    "NodeStatus": "connected_peers:uint64 status:Sync applied_layer:uint32 current_layer:uint32",
    "LayerRequest": "limit:uint64 sort_order:SortOrder",
    "Layer": "number:uint32 state_hash:bytes cumulative_state_hash:bytes",
    "LayerList": "layers:Layer[]",
    "Connection": "address:string",
    "PeerInfo": "id:string connections:Connection[]",
}
METHODS = [
    (V2, "NodeService", "Status", "Empty", "NodeStatus"),
    (V2, "LayerService", "List", "LayerRequest", "LayerList"),
    (V1, "AdminService", "PeerInfoStream", "Empty", "PeerInfo"),
]
PORTS = {V2: 9092, V1: 9093}


def schema(package):
    file = descriptor_pb2.FileDescriptorProto(name=f"{package}.proto", package=package, syntax="proto3")
    for name, values in ENUMS.items():
        file.enum_type.add(name=name, value=[{"name": v, "number": n} for n, v in enumerate(values)])
    for name, fields in MESSAGES.items():
        message = file.message_type.add(name=name)
        for number, (key, kind) in enumerate((field.split(":") for field in fields.split()), 1):
            label = "LABEL_REPEATED" if kind.endswith("[]") else "LABEL_OPTIONAL"
            typed = {"type": f"TYPE_{kind.upper()}"}
            if not kind.islower():
                typed = {"type": "TYPE_ENUM" if kind in ENUMS else "TYPE_MESSAGE"}
                typed["type_name"] = f".{package}.{kind.removesuffix('[]')}"
            message.field.add(name=key, number=number, label=label, **typed)
    for _, service, method, request, response in (m for m in METHODS if m[0] == package):
        types = {"input_type": f".{package}.{request}", "output_type": f".{package}.{response}"}
        file.service.add(name=service).method.add(name=method, server_streaming=package == V1, **types)
    return file


def handler(method, respond):
    request, response = map(message_factory.GetMessageClass, (method.input_type, method.output_type))
    kind = (
        grpc.unary_stream_rpc_method_handler
        if method.server_streaming
        else grpc.unary_unary_rpc_method_handler
    )

    def serialize(body):
        return json_format.ParseDict(body, response(), ignore_unknown_fields=True).SerializeToString()

    return kind(lambda message, _: respond(message), request.FromString, serialize)


def serve(package, responders):
    pool = descriptor_pool.DescriptorPool()
    services = pool.AddSerializedFile(schema(package).SerializeToString()).services_by_name.values()
    server = grpc.server(ThreadPoolExecutor(4))
    for service in services:
        handlers = {m.name: handler(m, responders[m.name]) for m in service.methods}
        server.add_generic_rpc_handlers([grpc.method_handlers_generic_handler(service.full_name, handlers)])
    reflection.enable_server_reflection([s.full_name for s in services], server, pool)
    server.add_insecure_port(f"127.0.0.1:{PORTS[package]}")
    server.start()
    return server


def delayed(respond, delay_s):
    def respond_late(request):
        time.sleep(delay_s)
        return respond(request)

    return respond_late


def main(path, name, first, last, peers, delay_s="0"):
    with tarfile.open(path) as archive:
        lines = archive.extractfile(f"run1-{name}.jsonl").readlines()
    samples = [json.loads(line) for line in lines[int(first) : int(last) + 1]]

    def layers(request):
        sample = samples.pop(0) if len(samples) > 1 else samples[0]
        ordered = sorted(
            sample["layers"], key=lambda layer: layer["number"], reverse=bool(request.sort_order)
        )
        return {"layers": ordered[: request.limit]}

    responders = {
        "Status": lambda _: samples[0]["v2"],
        "List": layers,
        "PeerInfoStream": lambda _: ({"connections": [{"address": peer}]} for peer in peers.split(",")),
    }
    slowed = {method: delayed(respond, float(delay_s)) for method, respond in responders.items()}
    servers = [serve(package, slowed) for package in PORTS]
    servers[0].wait_for_termination()


if __name__ == "__main__":
    main(*sys.argv[1:])
