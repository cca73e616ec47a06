"""Manifest verification reports later changes to stored run folders."""

import json
import os

import pytest

from runner.campaigns.attestation import manifest, verification
from runner.records.compression import compress
from tests.runner.campaigns.builders import BAD, GOOD, put

pytestmark = pytest.mark.long


def test_unmodified_folder_verifies(folder, verify):
    code, output = verify(folder)
    assert (code, output[0].partition(";")[0]) == (0, "verified: do not launch"), output
    assert "2 runs, verdicts reproduced" in output[0]
    assert output[-1].startswith("not signed")


def test_compressed_journal_verifies_unless_it_is_truncated(folder, verify):
    compress(folder / GOOD / "journal.jsonl")
    code, output = verify(folder)
    assert (code, "2 runs, verdicts reproduced" in output[0]) == (0, True), output
    packed = folder / GOOD / "journal.jsonl.xz"
    os.truncate(packed, packed.stat().st_size - 9)
    assert verify(folder)[:1] == (1,)
    assert verify(folder)[1][0] == f"{GOOD}/journal.jsonl: changed: damaged or not a regular file"


@pytest.mark.parametrize("name", ["gate.json", "summary.md", *(f"{GOOD}/{n}" for n in manifest.RUN_FILES)])
def test_each_changed_or_deleted_file_is_reported(folder, verify, name):
    with (folder / name).open("a") as file:
        file.write("\n")
    code, output = verify(folder, "--no-judge")
    assert (code, output) == (1, [f"{name}: changed", "not verified: 1 finding"])
    (folder / name).unlink()
    assert verify(folder, "--no-judge")[1][0] == f"{name}: missing"


def test_verification_reports_each_added_or_removed_run_as_one_finding(folder, verify):
    (folder / BAD).rename(folder / "trials/better")
    assert verify(folder)[1][:2] == [
        f"{BAD}: missing",
        "trials/better: added: not listed in the manifest",
    ]


def test_forged_verdict_is_detected_from_the_journal_even_if_all_hashes_match(folder, verify):
    put(folder / BAD / "verdict.json", '"verdict": "violated"', '"verdict": "held"')
    put(folder / "gate.json", '"verdict": "violated"', '"verdict": "held"')
    put(folder / "gate.json", '"answer": "do not launch"', '"answer": "launch"')
    manifest.write_manifest(folder)
    code, output = verify(folder)
    assert code == 1
    assert output[0] == f"{BAD}/verdict.json: the verdict recomputed from the journal is violated, not held"
    assert verify(folder, "--no-judge")[0] == 0


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("old", "new", "found"),
    [
        (
            '"answer": "do not launch"',
            '"answer": "launch"',
            "the decision recomputed from the trials is 'do not launch'",
        ),
        (
            '"verdict": "violated"',
            '"verdict": "held"',
            f"bad 1 is violated in {BAD}, which does not match its entry",
        ),
        ('"run": "devnet-kill-f"', '"run": "../../elsewhere"', "refers to missing run"),
        ('"held": "1/2"', '"held": "many"', "not a valid gate result"),
    ],
)
def test_gate_result_that_contradicts_its_trials_fails_verification(folder, verify, old, new, found):
    put(folder / "gate.json", old, new)
    manifest.write_manifest(folder)
    code, output = verify(folder)
    assert code == 1
    assert any(line.startswith("gate.json: ") and found in line for line in output), output


def test_manifest_metadata_is_checked_against_the_files(folder, verify):
    put(folder / "evidence.json", '"name": "', '"name": "better ')
    assert verify(folder)[1][0] == "evidence.json: the manifest's 'scenarios' field does not match the files"


def test_single_run_can_be_verified_with_its_own_manifest(folder, verify):
    run = folder / GOOD
    assert verify(run) == (2, [f"seatrial: {run}/evidence.json: the manifest is missing: {manifest.REMEDY}"])
    manifest.write_manifest(run)
    assert verify(run / "evidence.json")[1][0].startswith("verified: held; 1 run")
    put(run / "verdict.json", '"held"', '"violated"')
    assert verify(run, "--no-judge")[1][0] == "verdict.json: changed"


def test_up_to_date_manifest_is_not_rewritten(folder):
    put(folder / "evidence.json", '"made": "2', '"made": "1')
    before = (folder / "evidence.json").read_text()
    manifest.write_manifest(folder)
    assert (folder / "evidence.json").read_text() == before
    (folder / "summary.md").write_text("")
    manifest.write_manifest(folder)
    assert (folder / "evidence.json").read_text() != before


def test_manifest_lists_the_node_programs_and_machines_recorded_in_the_journals(folder):
    journal = folder / GOOD / "journal.jsonl"
    first, rest = journal.read_text().split("\n", 1)
    machine = {"name": "here", "kernel": "Linux 6", "architecture": "x86_64", "processors": 2}
    programs = [{"group": "nodes", "program": "/bin/node", "sha256": "a" * 64}]
    entry = {"t": 1.0, "wall": "", "event": "programs", "programs": programs}
    first = json.dumps({**json.loads(first), "machine": machine}, separators=(",", ":"))
    journal.write_text("\n".join([first, json.dumps(entry, separators=(",", ":")), rest]))
    manifest.write_manifest(folder)
    found, _ = manifest.read(folder)
    assert [(p.name, p.sha256, p.runs) for p in found.programs] == [("/bin/node", "a" * 64, 1)]
    assert [(m.name, m.processor) for m in found.machines] == [("here", "x86_64")]


# --- what others may send


@pytest.mark.parametrize(
    "name", ["../outside", "/etc/hostname", "trials/../gate.json", "trials//n1.log", "a\x1b[2J"]
)
def test_unsafe_paths_in_a_manifest_are_rejected(folder, verify, name):
    data = json.loads((folder / "evidence.json").read_text())
    data["files"][name] = "0" * 64
    (folder / "evidence.json").write_text(json.dumps(data))
    code, output = verify(folder)
    assert (code, len(output)) == (2, 1)
    assert "invalid manifest entry" in output[0]
    assert "\x1b" not in output[0]


@pytest.mark.parametrize(
    "text", ["", "[]", "{", "[" * 100_000, '{"schema": 7}', '{"schema": 0, "files": 3}', "\x00\xff"]
)
def test_malformed_manifest_gives_one_short_error(folder, verify, text):
    (folder / "evidence.json").write_text(text, encoding="latin-1")
    code, output = verify(folder)
    assert (code, len(output)) == (2, 1)
    assert "invalid manifest" in output[0]
    assert len(output[0]) < 500


def test_oversized_manifest_is_rejected(folder, verify):
    os.truncate(folder / "evidence.json", 1 << 40)
    assert verify(folder) == (2, [f"seatrial: {folder}/evidence.json: the file is larger than 64 MiB"])


def test_verification_does_not_follow_symlinks(folder, verify, tmp_path):
    (folder / GOOD).rename(tmp_path / "elsewhere")
    (folder / GOOD).symlink_to(tmp_path / "elsewhere")
    plan = folder / BAD / "plan.json"
    plan.rename(tmp_path / "plan.json")
    plan.symlink_to(tmp_path / "plan.json")
    output = verify(folder)[1]
    assert f"{GOOD}: missing" in output
    assert f"{BAD}/plan.json: changed: damaged or not a regular file" in output


def test_run_whose_scenario_refers_to_an_external_file_is_not_judged_again(folder, verify, tmp_path):
    (tmp_path / "network.yaml").write_text("driver: local\nnodes: {count: 4, use: devnet}\n")
    text = "seatrial: 2\nname: x\nnetwork: ../../../network.yaml\ntimeline: []\nexpect: []\n"
    (folder / GOOD / "scenario.yaml").write_text(text)
    manifest.write_manifest(folder)
    output = verify(folder)[1][0]
    assert output == (
        f"{GOOD}/verdict.json: the run cannot be judged again: scenario.yaml has no inline network definition"
    )


def test_oversized_verdict_file_is_reported(folder, verify):
    os.truncate(folder / GOOD / "verdict.json", 65 << 20)
    output = verify(folder)[1]
    assert f"{GOOD}/verdict.json: changed" in output
    assert f"{GOOD}/verdict.json: the run cannot be judged again: " in "\n".join(output)


@pytest.mark.parametrize(("version", "count"), [(None, 1), ("9.0.0", 0)])
def test_another_version_may_judge_a_result_differently(folder, monkeypatch, version, count):
    run = folder / GOOD
    verdict = json.loads((run / "verdict.json").read_text())
    verdict["expectations"][0]["recovery_s"] = 77.0
    (run / "verdict.json").write_text(json.dumps(verdict))
    (run / "inputs.json").touch()
    monkeypatch.setattr(verification, "__version__", version or verdict["seatrial"])
    findings = verification.verify_results(manifest.scan_folder(run), (), [])
    assert len(list(findings)) == count


def test_comparison_that_the_journal_does_not_give_is_reported(folder):
    file, notes = folder / GOOD / "verdict.json", []
    comparison = {
        "design": "halves",
        "previous": "1",
        "candidate": "2",
        "figures": [],
        "changes": [],
        "examined": [],
    }
    file.write_text(json.dumps({**json.loads(file.read_text()), "comparison": comparison}))
    assert not list(verification.verify_results(manifest.scan_folder(folder), (), notes))
    assert [note.split()[0] for note in notes] == [f"{GOOD}/verdict.json"]  # a note, because the run is older
