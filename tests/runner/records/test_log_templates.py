"""Log templates ignore variable parts and keep the message."""

import pytest

from runner.records.log_templates import log_template


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("08:46:47.30 [INF] 10.77.0.3:43000 - closed", "09:00:01.1 [INF] 10.0.0.12:6222 - closed"),
        ("imported hash=0xab12..ff  took=3.1ms peer=n1", "imported hash=0x99..ff took=12µs peer=n22"),
        ("block deadbeef, offset -3", "block 1234abcd, offset 4"),
        ('{"level":"info","msg":"term 2","peer":"ann"}', '{"level":"info","msg":"term 8","peer":"bob"}'),
    ],
)
def test_lines_from_the_same_log_statement_share_a_template(one, other):
    assert log_template(one) == log_template(other)


def test_different_messages_levels_and_errors_have_different_templates():
    lines = [
        "12:00:00 INFO peer n1 connected",
        "12:00:00 INFO peer n1 disconnected",
        "12:00:00 WARN peer n1 connected",
        '{"msg":"write failed","error":"no space left"}',
        '{"msg":"write failed","error":"timeout"}',
        '{"level":"info","event":"vote"}',
        '{"level":"info","event":"commit"}',
    ]
    assert len(set(map(log_template, lines))) == len(lines)
