"""No log with a credential stays in a run directory."""

import errno

from runner.redaction import log_files, register

TOKEN = "Zq7Kp2Xw9Lm4Vt8Rb3Nc6Yd1Hf5Gj0Ss"


def test_log_that_cannot_be_read_is_deleted_and_the_others_are_redacted(tmp_path, monkeypatch):
    register(TOKEN)
    for name in ("n1.log", "n2.log"):
        (tmp_path / name).write_text(f"token {TOKEN}\n")
    blocks = log_files._blocks

    def fail_for_n1(path):  # file modes do not stop root
        if path.name == "n1.log":
            raise OSError(errno.EACCES, "Permission denied")
        return blocks(path)

    monkeypatch.setattr(log_files, "_blocks", fail_for_n1)
    log_files.redact_logs(tmp_path)
    assert {path.name: path.read_text() for path in tmp_path.iterdir()} == {"n2.log": "token ***\n"}
