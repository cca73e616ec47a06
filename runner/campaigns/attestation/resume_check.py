"""Check a gate's existing manifest before a resume replaces it.

A resume adds trials and rewrites the reports, so the manifest is outdated until it ends. Only files that a
resume does not modify are compared.
"""

from __future__ import annotations

import hashlib
import os
from pathlib import Path

from runner.campaigns.attestation import manifest, signatures
from runner.campaigns.attestation.verification import Finding, compare_files
from runner.campaigns.gate import folder, state
from runner.campaigns.trials import trial_records
from runner.records.migration.attempts import are_rebuilt


def alterations(path: Path) -> list[str]:
    """Describe the result files that differ from the folder's manifest, if it has one."""
    if not any(os.path.lexists(path / name) for name in (manifest.FILE, manifest.SIGNATURE)):
        return []
    try:
        stored_manifest, manifest_bytes = manifest.read(path)
        if (signature := manifest.read_bounded(path / manifest.SIGNATURE)) is not None:
            signatures.check(manifest_bytes, signature)
        return [
            str(finding)
            for finding in compare_files(stored_manifest, manifest.scan_folder(path, stored_manifest))
            if _blocks_resume(finding, stored_manifest, path)
        ]
    except signatures.SignatureError as error:
        return [f"{manifest.FILE}: {error}"]
    except manifest.ManifestError as error:
        return [str(error)]


def _blocks_resume(finding: Finding, stored_manifest: manifest.Manifest, path: Path) -> bool:
    """Return whether a file that differs from the manifest forbids resuming the gate in the folder ``path``.

    A resume writes a new manifest, which would hide any tampering with the earlier results. But not every
    difference is tampering: an earlier resume that was interrupted leaves some too, such as new trials.
    Return False for those, and for files that hold no results.
    """
    # For a file of a trial, ``rest`` is the trial's folder, followed by the path within that folder.
    top_name, *rest = finding.file.split("/")
    if finding.what == "added":
        # Block only a run file or log that was added to the folder of a trial that had ended.
        return len(rest) > 1 and rest[1] in (*manifest.RUN_FILES, "logs")
    if top_name == state.DEFINITION:
        # A resume may replace the gate's definition, but then keeps a copy of the one in the manifest.
        for file in path.glob(state.REPLACED.format("*")):
            old_definition = manifest.read_bounded(file) or b""
            if hashlib.sha256(old_definition).hexdigest() == stored_manifest.files[top_name]:
                return False
        return True
    if top_name == folder.FILE:
        return are_rebuilt(
            path
        )  # a resume rewrites this file, so it matters only if the records come from it
    if finding.what == "missing" and rest[1:] == ["report.html"]:
        return False  # it is generated again
    return top_name in (trial_records.FOLDER, trial_records.TRIALS)
