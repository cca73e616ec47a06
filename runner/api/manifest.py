"""``--evidence`` and ``--sign``: write and sign a folder's manifest."""

from __future__ import annotations

from pathlib import Path

from runner.api.errors import InputError
from runner.api.output import warn


def validate_key(key: Path | None) -> None:
    """Raise InputError if the key cannot be used for signing."""
    from runner.campaigns.attestation import signatures

    try:
        if key is not None:
            signatures.sign(b"", key)  # a test signature, which is discarded
    except signatures.SignatureError as error:
        raise InputError(f"--sign: {error}") from None


def write(folder: Path, key: Path | None) -> bool:
    """Write a folder's manifest of file hashes; report a failure and return whether it succeeded."""
    from runner.campaigns.attestation import manifest, signatures

    was_signed = (folder / manifest.SIGNATURE).exists()
    try:
        manifest.write_manifest(folder, key)
    except (manifest.ManifestError, signatures.SignatureError) as error:
        warn(f"evidence.json was not written: {error}")
        return False
    if was_signed and not (folder / manifest.SIGNATURE).exists():
        warn("the folder has changed, so its signature was removed; sign again with --sign")
    return True
