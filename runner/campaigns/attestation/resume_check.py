"""Check a gate's existing manifest before a resume replaces it.

A resume adds trials and rewrites the reports, so the manifest is outdated until it ends. Only files that a
resume does not modify are compared.
"""

from __future__ import annotations

import hashlib
import os
from pathlib import Path

from runner.campaigns import trial_records
from runner.campaigns.attestation import manifest, signatures
from runner.campaigns.attestation.verification import Finding, compare_files
from runner.campaigns.gate import folder, state


def alterations(path: Path) -> list[str]:
    """Describe the result files that differ from the folder's manifest, if it has one."""
    if not any(os.path.lexists(path / name) for name in (manifest.FILE, manifest.SIGNATURE)):
        return []
    try:
        sealed, text = manifest.read(path)
        if (signature := manifest.read_bounded(path / manifest.SIGNATURE)) is not None:
            signatures.check(text, signature)
        return [
            str(f)
            for f in compare_files(sealed, manifest.scan_folder(path, sealed))
            if _matters(f, sealed, path)
        ]
    except signatures.SignatureError as error:
        return [f"{manifest.FILE}: {error}"]
    except manifest.ManifestError as error:
        return [str(error)]


def _matters(finding: Finding, sealed: manifest.Manifest, path: Path) -> bool:
    top, *rest = finding.file.split("/")
    if finding.what == "added":
        return len(rest) > 1 and rest[1] in (*manifest.RUN_FILES, "logs")  # within a trial that had ended
    if top == state.DEFINITION:
        earlier = (manifest.read_bounded(file) or b"" for file in path.glob(state.REPLACED.format("*")))
        return all(hashlib.sha256(text).hexdigest() != sealed.files[top] for text in earlier)
    if top == folder.FILE:
        return not (path / trial_records.FOLDER).is_dir()  # earlier versions kept their records in it
    if finding.what == "missing" and rest[1:] == ["report.html"]:
        return False  # it is generated again
    return top in (trial_records.FOLDER, trial_records.TRIALS)
