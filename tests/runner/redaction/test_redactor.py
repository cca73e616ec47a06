"""Redaction of secrets in any encoding."""

from __future__ import annotations

import base64
import html
import json
import time
from urllib.parse import quote, quote_plus

import pytest

from runner.redaction import Redactor

SECRETS = [
    "hunter2-Tok/en+7",
    'open "sesame" & go/7',
    'C:\\new\\\\door\'s "key"',
    "smörgås \U0001f511 bord",
    "a\tb  c\nd",
]
WRITTEN = {
    "as it is": str,
    "JSON": json.dumps,
    "JSON in JSON": lambda s: json.dumps({"body": json.dumps({"password": s})}),
    "JSON in JSON in Python": lambda s: repr({"body": json.dumps(json.dumps([s], ensure_ascii=False))}),
    "JSON of Go": lambda s: json.dumps(s).replace("&", "\\u0026"),
    "Python": lambda s: repr([s + "'"]),
    "bytes": lambda s: repr(s.encode()),
    "one line": lambda s: " ".join(s.split()),
    "HTML": html.escape,
    "an address": lambda s: f"http://x/?q={quote(s, safe='')}",
    "a form": quote_plus,
    "an address in an address": lambda s: quote(quote(s)),
    "base64": lambda s: base64.b64encode(s.encode()).decode(),
    "base64 for addresses": lambda s: base64.urlsafe_b64encode(s.encode()).decode(),
    "basic authentication": lambda s: base64.b64encode(f"user:{s}".encode()).decode(),
    "basic authentication of others": lambda s: base64.b64encode(f"admin:{s}\n".encode()).decode(),
    "base64 in the middle": lambda s: base64.b64encode(f"me:{s};x".encode()).decode(),
}


@pytest.mark.parametrize("how", WRITTEN)
@pytest.mark.parametrize("secret", SECRETS)
def test_secret_is_redacted_in_every_encoding(secret, how):
    written = WRITTEN[how]
    found = Redactor({"door": {"key": secret}}).text(f"before {written(secret)} after")
    assert found.startswith("before ")
    assert found.endswith(" after")
    assert found.count("***") == 1
    around = len(f"before {written('')} after***")
    assert len(found) <= around + 6, f"something of it is left: {found}"


@pytest.mark.parametrize("how", WRITTEN)
@pytest.mark.parametrize("secret", [*SECRETS, "q7Xz2w", "q7Xz2wLm9Pk4Rt"])
def test_a_log_is_redacted_like_any_text(secret, how):
    written, redactor = WRITTEN[how](secret), Redactor(secret)
    parts = [written, *(written[start : start + 9] for start in range(8))]
    text = "".join(f"nothing here\nline {part} end\n" for part in parts) + written
    assert redactor.log(text) == redactor.text(text) != text


def test_text_without_secrets_is_unchanged():
    text = json.dumps({"a": "hunter2", "b": ["Tok/en", 'x "y"', "\\"]})
    assert Redactor({"k": SECRETS[0], "no": None, "flag": True, "empty": " "}).text(text) == text


def test_redacted_json_is_still_valid_json():
    for secret in SECRETS:
        text = json.dumps({"a": f"\\{secret}\\", "b": [secret, "c"]})
        assert json.loads(Redactor([secret]).text(text))["b"] == ["***", "c"]


def test_long_run_of_backslashes_is_processed_quickly():
    since = time.monotonic()
    Redactor(['\\"x', "\\\\ y", '"z', "'"]).text("\\" * 16_000)
    assert time.monotonic() - since < 2


def test_hex_key_is_redacted_in_the_encodings_of_its_bytes():
    key = bytes(range(101, 133))
    redactor = Redactor(f"0x{key.hex()}")
    for form in (key.hex().upper(), base64.b64encode(key).decode()):
        assert redactor.log(f"key {form} loaded") == "key *** loaded"
