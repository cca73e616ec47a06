"""The requests and responses of register workloads."""

import pytest

from faults.agent.workload.outcomes import ACKED, UNKNOWN
from faults.agent.workload.register_transports import Call, read_response
from faults.agent.workload.request_template import RandomWords, Template

CONSUL = {"value_path": [0, "Value"], "revision_path": [0, "ModifyIndex"], "coded": "base64"}


def test_request_template_is_filled_with_the_arguments_and_a_matching_content_length():
    post = {"k": "$key_base64", "if": "$expected", "v": "$value_hex", "literal": "\x02value"}
    template = Template("n1", {"port": 80, "path": "/$key?cas=$revision", "post": post}, 0, RandomWords(0))
    head, body = template.filled(Call("cas", "r0", "s1n20", "s0n3", "17").fill).split(b"\r\n\r\n")
    assert body == b'{"k": "cjA=", "if": "s0n3", "v": "73316e3230", "literal": "\\u0024value"}'
    assert head.startswith(b"POST /r0?cas=17 ")
    assert b"Content-Length: %d" % len(body) in head.split(b"\r\n")


@pytest.mark.parametrize(
    ("request_", "body", "expected"),
    [
        (CONSUL, b'[{"Value": "czBuMw==", "ModifyIndex": 17}]', (ACKED, "s0n3", "17")),
        (CONSUL, b"[]", (ACKED, None, "")),
        (CONSUL, b'[{"Value": "x", "ModifyIndex": 17}]', (ACKED, "x", "17")),
        (CONSUL, b'[{"Value": "czBuMw==", "ModifyIndex": "1\\r\\nHost: x"}]', (UNKNOWN, None, "")),
        (CONSUL, b'[{"Value": "czBuMw=="}]', (UNKNOWN, None, "")),
        (CONSUL, b"<html>", (UNKNOWN, None, "")),
        ({}, b'"s0n3"\n', (ACKED, "s0n3", "")),
        ({"coded": "hex"}, b"0x73306e33", (ACKED, "s0n3", "")),
    ],
)
def test_the_value_and_revision_of_a_read_are_extracted(request_, body, expected):
    response = read_response(request_, body)
    assert (response.outcome[0], response.value, response.revision) == expected
