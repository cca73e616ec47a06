"""Redaction precedes truncation, and never changes the data that verdicts depend on."""

import json
import random
import string

import pytest

from faults.agent.protocol.excerpt import excerpt
from runner.networks.agents import redaction
from runner.redaction import Redactor, redact, register

TOKEN = "Zq7Kp2Xw9Lm4Vt8Rb3Nc6Yd1Hf5Gj0Ss"


def received(message):
    return redaction.parse(json.dumps(message).encode())


@pytest.mark.parametrize("kept", [1, 3, 7, 20])
def test_secret_split_by_truncation_is_fully_redacted(kept):
    register(TOKEN)
    assert received({"why": f"({excerpt(f'bad {TOKEN} and more', 4 + kept)})"}) == {"why": "(bad ***)"}


def test_excerpt_is_truncated_when_no_secret_is_registered():
    assert received({"text": excerpt("x" * 900, 80)}) == {"text": "x" * 80}


def test_reasons_that_become_equal_after_redaction_stay_separate_entries():
    register(TOKEN)
    reasons = received({"refused": {TOKEN[:10]: "1-3", TOKEN: "4"}})["refused"]
    assert reasons == {"***": "1-3", "*** (2)": "4"}


def test_node_name_that_is_part_of_a_secret_is_not_redacted():
    name = "testnet-validator-0"
    register(f"https://{name}/{TOKEN}")
    message = {"node": name, "answers": {name: True}}
    assert received(message) == message


def test_secret_fragment_of_eight_characters_is_redacted_at_any_offset():
    register(TOKEN)
    for start in range(len(TOKEN) - 7):
        for padding in ("", ".", "..", "..."):
            assert redact(padding + TOKEN[start : start + 8]) == f"{padding}***"


@pytest.mark.parametrize("password", ["height", "1234", "12345678", "true", "beef", "validator-pass-7"])
def test_redacting_a_weak_password_does_not_change_facts(password):
    register(f"user:{password}")
    status = {"height": 1234, "n": "12345678", "ok": True, "role": "validator", "hash": "12345678beef" * 5}
    sample = {"bodies": {"height": json.dumps(status), "n2": "height 1234\nchain_height 12345678\n"}}
    assert received(sample) == sample
    assert received({"body": json.dumps({"e": f"bad {password}"})}) == {"body": '{"e": "bad ***"}'}


def test_random_secrets_are_redacted_and_the_json_stays_valid():
    rng = random.Random(1)
    alphabet = string.ascii_letters + string.digits + string.punctuation + " é\\\\%%"
    for _ in range(300):
        secret = f"Q{''.join(rng.choices(alphabet, k=rng.randint(6, 30)))}7"
        text = json.dumps({"a": f"\n{secret}\t", "b": [f"é {secret}"]})
        assert json.loads(Redactor(secret).document(text)) == {"a": "\n***\t", "b": ["é ***"]}, secret


def test_last_words_that_begin_with_a_path_are_redacted():
    register(TOKEN)
    assert received({"last_words": f"/bin/node: bad {TOKEN}"}) == {"last_words": "/bin/node: bad ***"}
