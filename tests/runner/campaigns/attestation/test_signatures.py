"""Signing manifests with real OpenSSH keys."""

import shutil
import subprocess

import pytest

from runner.api import manifest
from runner.campaigns.attestation import manifest as evidence
from runner.campaigns.attestation.signatures import SignatureError, sign
from tests.runner.campaigns.builders import GOOD, put

pytestmark = pytest.mark.skipif(
    shutil.which("ssh-keygen") is None, reason="ssh-keygen is missing (Debian: openssh-client)"
)


def key(file, passphrase=""):
    argv = ["ssh-keygen", "-q", "-t", "ed25519", "-N", passphrase, "-C", "", "-f", str(file)]
    subprocess.run(argv, check=True)
    return file


@pytest.fixture
def signers(tmp_path):
    """A list with one signer, whose key is ``mine``."""
    public = key(tmp_path / "mine").with_suffix(".pub").read_text()
    (tmp_path / "signers").write_text(f"release@example.org {public}")
    return tmp_path / "signers"


@pytest.fixture
def run(folder):
    return folder / GOOD


def test_signer_is_named_only_if_an_allowed_signers_file_lists_the_key(run, signers, verify):
    evidence.write_manifest(run, signers.with_name("mine"))
    code, output = verify(run, "--no-judge", "--signers", signers)
    assert (code, output[-1].partition(" with ED25519 key SHA256:")[0]) == (
        0,
        "signed by release@example.org",
    )
    code, output = verify(run, "--no-judge")
    assert (code, "signer not verified" in output[-1]) == (0, True)


def test_unsigned_manifest_or_unlisted_signer_fails_verification(run, signers, verify, tmp_path):
    evidence.write_manifest(run)
    arguments = (run, "--no-judge", "--signers", signers)
    assert verify(*arguments) == (
        1,
        ["evidence.json.sig: missing: the manifest is not signed", "not verified: 1 finding"],
    )
    evidence.write_manifest(run, key(tmp_path / "other"))
    code, output = verify(*arguments)
    assert code == 1
    assert f"which {signers} does not allow" in output[0]


def test_manifest_regenerated_after_tampering_does_not_match_the_signature(run, signers, verify):
    evidence.write_manifest(run, signers.with_name("mine"))
    signature = (run / "evidence.json.sig").read_bytes()
    put(run / "verdict.json", '"held"', '"violated"')
    evidence.write_manifest(run)
    assert not (run / "evidence.json.sig").exists()
    (run / "evidence.json.sig").write_bytes(signature)
    code, output = verify(run, "--no-judge")
    assert code == 1
    assert output[0].startswith("evidence.json.sig: the signature does not match")


def test_manifest_signed_directly_with_ssh_keygen_verifies(run, signers, verify):
    evidence.write_manifest(run)
    mine = str(signers.with_name("mine"))
    subprocess.run(
        ["ssh-keygen", "-q", "-Y", "sign", "-f", mine, "-n", "seatrial", run / "evidence.json"], check=True
    )
    assert verify(run, "--no-judge", "--signers", signers)[0] == 0


def test_locked_or_missing_signing_key_is_reported_up_front(tmp_path):
    locked = key(tmp_path / "locked", "secret")
    with pytest.raises(SignatureError, match=f"the key has a passphrase: .* 'ssh-add {locked}'"):
        sign(b"", locked)
    with pytest.raises(Exception) as ended:
        manifest.validate_key(tmp_path / "none")
    assert ended.value.exit_code == 2
    assert "none: signing key not found" in str(ended.value)


def test_missing_openssh_is_reported_with_the_fix(run, signers, verify, monkeypatch):
    evidence.write_manifest(run, signers.with_name("mine"))
    monkeypatch.setenv("PATH", "/nowhere")
    code, output = verify(run, "--no-judge")
    assert (code, len(output)) == (2, 1)
    assert "install OpenSSH's client" in output[0]
