"""The runner's part of gRPC observation: it loads types beside the samples, and never loses a response."""

import json
from base64 import b64decode, b64encode
from types import SimpleNamespace

import pytest
from google.protobuf import any_pb2, descriptor_pb2, text_format
from grpc_reflection.v1alpha import reflection_pb2

from faults.agent.queries.model import INVALID_CALL, SCHEMA_PENDING
from runner.networks.agents.grpc_client import translator
from tests.runner.networks.agents.test_grpc_schema import ANY, KEYS, PACKED, SERVICE

ENTRY = {"node": "n1", "port": 1, "grpc": "chain.Node/Get", "post": {"height": 3}}


def serialized(text):
    return text_format.Parse(text, descriptor_pb2.FileDescriptorProto()).SerializeToString()


def body(*messages):
    return json.dumps([b64encode(message).decode() for message in messages])


class Agent:
    """Answers reflection requests, and holds the translator's threads back until ``load``."""

    def __init__(self, monkeypatch, **fields):
        self.requests, self.threads, self.failure = [], [], None
        self.service = SERVICE.replace("KEY_TYPE", ANY)
        threads = SimpleNamespace(Thread=self._thread, Lock=translator.threading.Lock)
        monkeypatch.setattr(translator, "threading", threads)
        self.grpc = translator.GrpcTranslator(self._send)
        self.grpc.request("observe", {"fetch": [ENTRY | fields]}, 1)

    def _thread(self, target, args, **_):
        return SimpleNamespace(start=lambda: self.threads.append(lambda: target(*args)))

    def _send(self, do, fields, within_s):
        if do != "fetch":
            return self.requests.append((do, fields))
        request = reflection_pb2.ServerReflectionRequest.FromString(b64decode(fields["gets"][0]["message"]))
        text = {"chain.Node": self.service, "crypto.Key": KEYS}.get(request.file_containing_symbol)
        reply = reflection_pb2.ServerReflectionResponse()
        files = reply.file_descriptor_response.file_descriptor_proto
        files.append(serialized(text) if text else any_pb2.DESCRIPTOR.serialized_pb)
        return {"n1": self.failure or {"status": 200, "body": body(reply.SerializeToString())}}

    def load(self):
        while self.threads:
            self.threads.pop()()
        return self

    def sample(self, outcome=True, message=None, **more):
        """Return the outcome and the new document, if any."""
        bodies = {} if message is None else {"n1": body(message)}
        sample = self.grpc.decode({"answers": {"n1": outcome}, "bodies": bodies, **more})
        return sample["answers"]["n1"], json.loads(sample["bodies"].get("n1") or "null")

    def ready(self):
        assert self.sample(SCHEMA_PENDING) == (SCHEMA_PENDING, None)
        return self.load()


def test_serialized_request_is_sent_to_the_agent_only_once(monkeypatch):
    agent = Agent(monkeypatch).ready()
    assert agent.requests[0][1]["fetch"][0]["message"] is None
    assert agent.requests[1:] == [("amend", {"of": {"n1": {"message": "CAM=", "stream": False}}})]
    assert [agent.sample(message=bytes([8, h])) for h in (1, 2)] == [(True, {"height": h}) for h in (1, 2)]
    assert agent.sample() == (True, None)
    assert (len(agent.requests), agent.threads) == (2, [])


def test_response_is_decoded_once_its_missing_type_has_been_loaded(monkeypatch):
    agent = Agent(monkeypatch).ready()
    assert agent.sample(message=bytes([18, len(PACKED)]) + PACKED) == (SCHEMA_PENDING, None)
    assert agent.load().sample() == (True, {"height": 0, "key": {"@type": "/crypto.Key", "id": 5}})


def test_types_are_reloaded_after_a_node_restart_without_losing_a_sample(monkeypatch):
    agent = Agent(monkeypatch).ready()
    agent.service = agent.service.replace('"height" number: 1', '"height" number: 3')
    assert agent.sample(message=bytes([24, 7]), born={"n1": 1.0})[0] is True
    assert agent.load().sample() == (True, {"height": 7})


@pytest.mark.parametrize(
    ("failure", "outcome"),
    [
        ({"status": 501, "why": ""}, INVALID_CALL),
        ({"status": 401, "why": "UNAUTHENTICATED: no"}, "status 401"),
        ({"status": 0, "why": "timeout"}, SCHEMA_PENDING),
    ],
)
def test_a_failed_reflection_is_reported_and_tried_again(monkeypatch, failure, outcome):
    agent = Agent(monkeypatch)
    agent.failure = failure
    assert agent.ready().sample(SCHEMA_PENDING)[0].startswith(outcome)
    agent.failure = None
    assert agent.load().requests[-1][1]["of"]["n1"]["message"] == "CAM="


def test_changed_heights_and_parameters_are_serialized_into_the_grpc_request(monkeypatch):
    agent = Agent(monkeypatch, post={"height": "$height"}).ready()
    agent.grpc.request("heights", {"of": {"n1": 3}}, 1)
    assert agent.requests[-1][1]["calls"]["n1"]["message"] == "CAM="
    agent.grpc.request("amend", {"of": {"n1": {"post": {"height": 4}}}}, 1)
    assert agent.requests[-1][1]["of"]["n1"]["message"] == "CAQ="


def test_invalid_parameters_or_undecodable_messages_are_not_blamed_on_the_node(monkeypatch):
    assert Agent(monkeypatch, post={"heigth": 1}).ready().sample(SCHEMA_PENDING)[0] != SCHEMA_PENDING
    outcome, document = Agent(monkeypatch).ready().sample(message=b"\xff")
    assert outcome.startswith(INVALID_CALL)
    assert document is None


def test_response_that_provided_parameters_is_still_decoded_for_its_sample(monkeypatch):
    agent = Agent(monkeypatch).ready()
    assert agent.sample(message=bytes([8, 1]), tickets={}) == agent.sample() == (True, {"height": 1})
