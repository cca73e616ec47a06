"""``seatrial verify``: checks a directory against its manifest."""

from __future__ import annotations

import json as jsonlib
import re
from dataclasses import asdict
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from runner.cli.shared import console
from runner.cli.shared.options import AllowPredicateFiles, JsonFlag
from runner.records import exit_codes
from runner.reports.formatting import clean, count

if TYPE_CHECKING:
    from runner.campaigns.attestation.manifest import Manifest
    from runner.campaigns.attestation.signatures import Signer
    from runner.campaigns.attestation.verification import Finding

EPILOG = (
    "\b\nExamples:\n"
    "  seatrial verify runs/20261221-101500-launch\n"
    "  seatrial verify runs/20261221-101500-launch --signers allowed_signers\n\n"
    "\b\nExit codes: 0 verified, 1 verification failed, 2 the manifest is missing or unreadable."
)


def register(app: typer.Typer) -> None:
    """Add the command."""
    app.command(epilog=EPILOG, short_help="Verify a gate's or run's files against their manifest.")(verify)


def verify(
    folder: Annotated[
        Path, typer.Argument(metavar="FOLDER", help="The folder of a gate or a run.", show_default=False)
    ],
    signers: Annotated[
        Path | None,
        typer.Option(
            "--signers",
            metavar="FILE",
            help="Require a signature from a key in this OpenSSH allowed_signers file.",
            show_default=False,
        ),
    ] = None,
    no_judge: Annotated[
        bool, typer.Option("--no-judge", help="Skip recomputing the verdicts, which is faster.")
    ] = False,
    allow_exec: AllowPredicateFiles = False,
    json: JsonFlag = False,
) -> None:
    """Verify a folder against its manifest (evidence.json): the SHA-256 hashes and the signature.

    Verdicts and the gate's decision are recomputed from the journals, and must match the stored results.

    A manifest of schema 0 does not cover HTML reports and logs. If a verdict of another version differs from
    today's, that is only a note, unless the old verdict missed a violation.
    """
    from runner.campaigns.attestation import manifest, signatures, verification

    folder = folder.parent if folder.name == manifest.FILE else folder
    try:
        stored_manifest, raw = manifest.read(folder)
        content = manifest.scan_folder(folder, stored_manifest)
        signer, findings = _signer(folder, raw, signers)
    except (manifest.ManifestError, signatures.SignatureError) as error:
        console.fail(str(error))
    findings += verification.compare_files(stored_manifest, content)
    omitted = sorted(verification.omitted_files(stored_manifest, content))
    notes: list[str] = []
    if not no_judge:
        changed = {finding.file for finding in findings}
        # Code from a folder whose hashes or signature do not match is never executed.
        findings += verification.verify_results(
            content, changed, notes, allow_exec=allow_exec and not findings
        )
    if json:
        data = {
            "verified": not findings,
            "findings": [asdict(finding) for finding in findings],
            "uncovered": content.uncovered,
            "omitted": omitted,
            "notes": notes,
            "signed": asdict(signer) if signer else None,
            "judged": not no_judge,
            "evidence": stored_manifest.model_dump(by_alias=True),
        }
        console.out(jsonlib.dumps(data, indent=2, ensure_ascii=False))
    else:
        footnotes = [
            *(f"note: {note}" for note in notes),
            *_listed("not covered by the manifest", content.uncovered),
            *_listed("omitted from this copy, and not verified", omitted),
        ]
        verdict_status = _verdict_status(is_judged=not no_judge, has_notes=bool(notes))
        summary = _format_result(stored_manifest, signer, findings, verdict_status, footnotes)
        for line in (*map(str, findings), *summary):
            console.out(clean(line))
    raise typer.Exit(exit_codes.VIOLATED if findings else exit_codes.HELD)


def _signer(folder: Path, raw: bytes, signers: Path | None) -> tuple[Signer | None, list[Finding]]:
    """Verify the signature of the manifest's bytes (``raw``); return the signer and any findings.

    A missing signature is a finding only if a file of allowed ``signers`` is given.
    """
    from runner.campaigns.attestation import signatures
    from runner.campaigns.attestation.manifest import SIGNATURE, read_bounded
    from runner.campaigns.attestation.verification import Finding

    signature = read_bounded(folder / SIGNATURE)
    if signature is None:
        return None, [Finding(SIGNATURE, "missing", "missing: the manifest is not signed")] if signers else []
    try:
        return signatures.check(raw, signature, signers), []
    except signatures.InvalidSignature as error:
        return None, [Finding(SIGNATURE, "untrue", str(error))]


def _verdict_status(*, is_judged: bool, has_notes: bool) -> str:
    """Describe how far the stored verdicts were checked. With notes, they may not have matched exactly."""
    if not is_judged:
        return "verdicts not checked"
    return "verdicts recomputed" if has_notes else "verdicts reproduced"


def _listed(label: str, names: list[str]) -> list[str]:
    """Return one line that lists files after a label, or no line if there are none.

    Files that differ only in their trial's folder become ``trials/*/NAME``, and all logs become ``logs/``.
    """
    patterns: list[str] = []
    for name in names:
        in_any_trial = re.sub(r"^trials/[^/]+/", "trials/*/", name)
        patterns.append(re.sub(r"logs/.+", "logs/", in_any_trial))
    return [f"{label}: {', '.join(dict.fromkeys(patterns))}"] if names else []


def _format_result(
    stored_manifest: Manifest,
    signer: Signer | None,
    findings: list[Finding],
    verdict_status: str,
    footnotes: list[str],
) -> list[str]:
    """Format the verification result and the signer."""
    if findings:
        return [f"not verified: {count(len(findings), 'finding')}"]
    runs = sum(name.endswith("journal.jsonl") for name in stored_manifest.files)
    lines = [
        f"verified: {stored_manifest.answer or 'no decision'}; {count(runs, 'run')}, {verdict_status}; "
        f"created {stored_manifest.made}"
    ]
    rows = [("scenario", one, "") for one in stored_manifest.scenarios]
    for one in stored_manifest.programs:
        versions = ", ".join(version or "the initial version" for version in one.ran_as)
        rows.append(("program", one, versions and f", as {versions}"))
    for label, row, ran_as in rows:
        sha256 = row.sha256 or "(hash unknown)"
        lines.append(f"  {label} {row.name}  {sha256}  {count(row.runs, 'run')}{ran_as}")
    for waiver in stored_manifest.accepted:
        name = f"{waiver.difference} of {waiver.of}" if waiver.of else waiver.difference
        lines.append(f"  accepted {name} against {waiver.previous} ({waiver.found}): {waiver.reason}")
    lines += footnotes
    if signer is None:
        return [*lines, "not signed: anyone who can modify the folder can also modify its manifest"]
    if not signer.name:
        return [*lines, f"signed with {signer.key}; signer not verified: pass --signers FILE"]
    return [*lines, f"signed by {signer.name} with {signer.key}"]
