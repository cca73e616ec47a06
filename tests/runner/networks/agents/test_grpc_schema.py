"""Decoding of gRPC responses whose types reflection describes only in part."""

import pytest
from google.protobuf import any_pb2, descriptor_pb2, text_format

from runner.networks.agents.grpc_client.schema import InvalidQuery, Method, Schema

SERVICE = """
name: "node.proto" package: "chain" syntax: "proto3" dependency: "google/protobuf/any.proto"
message_type {name: "Status"
  field {name: "height" number: 1 type: TYPE_INT32 label: LABEL_OPTIONAL}
  field {name: "key" number: 2 type: TYPE_MESSAGE label: LABEL_OPTIONAL type_name: "KEY_TYPE"}}
service {name: "Node" method {name: "Get" input_type: ".chain.Status" output_type: ".chain.Status"}}
"""
KEYS = """
name: "keys.proto" package: "crypto" syntax: "proto3"
message_type {name: "Key" field {name: "id" number: 1 type: TYPE_INT32 label: LABEL_OPTIONAL}}
"""
ANY, KEY = ".google.protobuf.Any", b"\x08\x05"
PACKED = any_pb2.Any(type_url="/crypto.Key", value=KEY).SerializeToString()


def method(key_type: str, *, described: bool) -> Method:
    texts = {"chain.Node": SERVICE.replace("KEY_TYPE", key_type)} | (
        {"crypto.Key": KEYS} if described else {}
    )
    files = {
        name: [text_format.Parse(text, descriptor_pb2.FileDescriptorProto()).SerializeToString()]
        for name, text in texts.items()
    } | {any_pb2.DESCRIPTOR.name: [any_pb2.DESCRIPTOR.serialized_pb]}
    return Method(Schema(lambda **request: files.get(*request.values(), ())), "chain.Node/Get")


@pytest.mark.parametrize(
    ("key_type", "value", "described", "decoded"),
    [
        (ANY, PACKED, True, {"key": {"@type": "/crypto.Key", "id": 5}}),
        (ANY, PACKED, False, {"key": {"@type": "/crypto.Key"}}),
        (".crypto.Key", KEY, True, {"key": {"id": 5}}),
        (".crypto.Key", KEY, False, {}),
    ],
)
def test_an_unknown_or_unimported_type_does_not_hide_the_other_fields(key_type, value, described, decoded):
    response = bytes([8, 7, 18, len(value)]) + value
    assert method(key_type, described=described).decode(response) == {"height": 7, **decoded}


def test_a_request_with_an_unknown_type_is_invalid():
    with pytest.raises(InvalidQuery):
        method(ANY, described=False).encode({"key": {"@type": "/crypto.Key"}})
