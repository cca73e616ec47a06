"""``--evidence`` and ``--sign``: write and sign a folder's manifest."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from runner.cli.shared import console
from runner.reports.formatting import clean

if TYPE_CHECKING:
    pass


def validate_key(key: Path | None) -> None:
    """Exit before anything starts if the key cannot be used for signing."""
    from runner.campaigns.attestation import signatures

    try:
        if key is not None:
            signatures.sign(b"", key)
    except signatures.SignatureError as error:
        console.fail(f"--sign: {error}")


def write(folder: Path, key: Path | None) -> bool:
    """Write a folder's manifest of file hashes; report a failure and return whether it succeeded."""
    from runner.campaigns.attestation import manifest, signatures

    was_signed = (folder / manifest.SIGNATURE).exists()
    try:
        manifest.write_manifest(folder, key)
    except (manifest.ManifestError, signatures.SignatureError) as error:
        console.note(f"seatrial: evidence.json was not written: {clean(str(error))}")
        return False
    if was_signed and not (folder / manifest.SIGNATURE).exists():
        console.note("seatrial: the folder has changed, so its signature was removed; sign again with --sign")
    return True
