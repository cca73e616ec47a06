"""Whole runs over mutual TLS and gRPC, against etcd and a grpcio server."""

import sys

import pytest
from google.protobuf import descriptor_pb2, text_format

from tests.builders import grpc_node
from tests.builders.certificates import make_certificates
from tests.networks.conftest import needs

pytestmark = [pytest.mark.system, pytest.mark.lab, pytest.mark.timeout(240)]
TLS = "{ca: ca.pem, cert: client.pem, key: client.key}"
ETCD_STATUS = """
file {name: "status.proto" package: "etcdserverpb" syntax: "proto3"
  message_type {name: "Status" field {name: "index" number: 5 type: TYPE_UINT64 label: LABEL_OPTIONAL}}
  service {name: "Maintenance"
    method {name: "Status" input_type: ".etcdserverpb.Status" output_type: ".etcdserverpb.Status"}}}
"""


@pytest.mark.thirdparty
@needs("etcd")
def test_etcd_with_client_certificates_recovers_from_a_crash(trial, tmp_path):
    make_certificates(tmp_path)
    descriptors = text_format.Parse(ETCD_STATUS, descriptor_pb2.FileDescriptorSet())
    (tmp_path / "etcd.pb").write_bytes(descriptors.SerializeToString())
    (tmp_path / "secure.yaml").write_text(f"""
seatrial: 1
network:
  driver: local
  nodes:
    count: 1
    run: [etcd, --data-dir, $data, --client-cert-auth, --trusted-ca-file, {tmp_path}/ca.pem,
          --cert-file, {tmp_path}/node.pem, --key-file, {tmp_path}/node.key,
          --listen-client-urls, "https://127.0.0.1:2379", --advertise-client-urls, "https://127.0.0.1:2379"]
    ports: {{client: 2379}}
    ready: {{http: "https://127.0.0.1:2379/health", tls: {TLS}}}
  observe:
    - {{use: etcd, tls: {TLS}}}
    - {{grpc: etcdserverpb.Maintenance/Status, descriptors: etcd.pb, tls: {TLS}, facts: {{entries: index}}}}
workload: {{rate: 20/s, send: {{use: etcd, tls: {TLS}}}}}
limits: {{lose_quorum: true, hit: 100%}}
timeline:
  - {{at: 1s, request: {{of: n1, http: /version, ports: {{client: 2379}}, tls: {TLS}}}, name: admin}}
  - {{at: 1s, request: {{of: n1, grpc: etcdserverpb.Maintenance/Status, descriptors: etcd.pb,
                       ports: {{client: 2379}}, tls: {TLS}}}}}
  - {{at: end of admin + 1s, for: 1s, kill: n1, name: crash}}
expect:
  - {{after: crash, within: 30s, hold: 1s, that: [{{progress: height}}, {{progress: entries}}]}}
  - {{always: nothing_lost}}
""")
    live = trial(tmp_path / "secure.yaml")
    ended = live.end(180)
    assert ended.code == 0, str(ended)
    keys = [(tmp_path / name).read_bytes().splitlines()[2] for name in ("client.key", "node.key")]
    stored = [path.read_bytes() for path in live.directory.rglob("*") if path.is_file()]
    assert stored
    assert not any(key in content for content in stored for key in keys)


@pytest.mark.parametrize(("prefix", "code"), [("same", 0), ("$name", 1)], ids=["agree", "fork"])
def test_blocks_are_compared_by_height_over_grpc(trial, tmp_path, prefix, code):
    (tmp_path / "chain.yaml").write_text(f"""
seatrial: 1
network:
  driver: local
  nodes:
    count: 2
    run: [{sys.executable}, {grpc_node.__file__}, {make_certificates(tmp_path)}, {prefix}]
    ports: {{grpc: {grpc_node.PLAIN}}}
    ready: {{log: listening}}
  observe:
    - {{grpc: test.Chain/Tip, facts: {{height: height}}}}
    - {{grpc: test.Chain/Get, params: {{height: $height}}, facts: {{finalized: [height, block_hash]}}}}
limits: {{lose_quorum: true, hit: 100%}}
timeline:
  - {{at: 0s, request: {{grpc: test.Chain/List, params: {{height: 2}}, ports: {{grpc: 1}}}}, name: call}}
  - {{at: end of call + 1s, for: 2s, pause: n1, name: frozen}}
expect:
  - {{after: frozen, within: 20s, hold: 1s, that: {{progress: height}}}}
  - {{always: {{no_conflict: finalized}}}}
""")
    ended = trial(tmp_path / "chain.yaml").end(180)
    assert ended.code == code, str(ended)
