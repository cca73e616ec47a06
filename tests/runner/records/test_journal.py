"""The journal is written in complete lines, and a truncated journal remains readable."""

import contextlib
import json
import math
import threading

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from runner.records.journal import JournalError, Reader, Writer, encode

pytestmark = pytest.mark.long

HEAD = {"t": 0.0, "event": "run", "schema": 0, "nodes": []}


def write_journal(path, *events):
    with Writer(path) as journal:
        for event in (HEAD, *events):
            journal.write(event)
    return path


def test_written_events_are_read_back_in_order(tmp_path):
    path = write_journal(
        tmp_path / "j", {"t": 1.5, "event": "sample", "nodes": {"n1": {"facts": {"height": 3}}}}
    )
    assert [e["event"] for e in Reader(path).events()] == ["run", "sample"]


def test_reader_in_brief_mode_drops_the_node_facts_of_a_sample_unless_they_include_a_version(tmp_path):
    silent = {"t": 1.0, "event": "sample", "n": 1, "nodes": {"n1": {"facts": {"height": 3}}}, "swept": 0.9}
    with_facts = {**silent, "nodes": {"n1": {"facts": {"version": "v2"}}}}
    path = write_journal(tmp_path / "j", silent, with_facts, {**silent, "event": "other"})
    head, *every = Reader(path).events()
    assert list(Reader(path).events(brief=lambda: False)) == [head, *every]
    assert list(Reader(path).events(brief=lambda: True)) == [head, {**every[0], "nodes": {}}, *every[1:]]


def test_identical_node_reports_in_a_sample_share_one_parsed_object(tmp_path, monkeypatch):
    same, other = ({"facts": {"head": [height, "a"], "text": 'a "b" \\'}} for height in (3, 4))
    event = {"t": 1.0, "event": "sample", "n": 1, "nodes": {"n1": same, "n2": other, "n3": same}}
    path = write_journal(tmp_path / "j", event, {**event, "nodes": None}, {"t": 2.0, "event": "sample"})
    _, first, *rest = every = list(Reader(path))
    assert first["nodes"] == event["nodes"]
    assert first["nodes"]["n1"] is first["nodes"]["n3"]
    assert [e.get("nodes", "none") for e in rest] == [None, "none"]
    monkeypatch.setattr("runner.records.journal.sample", lambda line, *, brief: None)  # as any other line
    assert list(Reader(path)) == every


def test_event_can_be_written_as_a_name_and_keyword_fields(tmp_path):
    with Writer(tmp_path / "j") as journal:
        journal.write("run", t=0.0, schema=0)
    assert next(Reader(tmp_path / "j").events())["schema"] == 0


def test_time_and_event_keys_come_first_and_nan_is_written_as_null(tmp_path):
    path = write_journal(
        tmp_path / "j", {"event": "x", "b": math.nan, "c": {1.0, 2.0}, "t": 1.0, "d": math.inf}
    )
    line = path.read_text().splitlines()[1]
    assert line == '{"t":1.0,"wall":null,"event":"x","b":null,"c":[1.0,2.0],"d":null}'


def test_concurrent_writes_do_not_interleave_lines(tmp_path):
    with Writer(tmp_path / "j") as journal:
        journal.write(HEAD)

        def work(i):
            for k in range(100):
                journal.write("x", t=float(k), who=i, text="y" * 500)

        threads = [threading.Thread(target=work, args=(i,)) for i in range(6)]
        for t in threads:
            t.start()
        for t in threads:
            t.join()
    assert len(list(Reader(tmp_path / "j").events())) == 601


def test_truncated_last_line_is_skipped(tmp_path):
    path = write_journal(tmp_path / "j", {"t": 1.0, "event": "x"})
    path.write_bytes(path.read_bytes() + b'{"t":2.0,"wall":nul')
    reader = Reader(path)
    assert len(list(reader.events())) == 2
    assert reader.torn


def test_corrupt_line_is_reported_with_its_line_number(tmp_path):
    path = write_journal(tmp_path / "j", {"t": 1.0, "event": "x"})
    lines = path.read_text().splitlines()
    path.write_text("\n".join([lines[0], lines[1][:10], lines[1]]) + "\n")
    with pytest.raises(JournalError, match=r"j:2: the journal is damaged here: the line is not JSON"):
        list(Reader(path).events())


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "the journal is empty"),
        ("hello\n", "j:1: not a journal: the line is not JSON"),
        ("[1]\n", "j:1: not a journal: the line is not a JSON object with an 'event' name"),
        ('{"t": 0, "event": "sample"}\n', "it begins with 'sample' instead of 'run'"),
        (
            '{"t": 0, "event": "run", "schema": 9}\n',
            "has schema 9, but this version of Seatrial reads schema 0",
        ),
        ('{"t": "x", "event": "run", "schema": 0}\n', "no time 't'"),
    ],
)
def test_file_that_is_not_a_journal_is_rejected_with_a_specific_error(tmp_path, text, message):
    (tmp_path / "j").write_text(text)
    with pytest.raises(JournalError) as error:
        list(Reader(tmp_path / "j").events())
    assert message in str(error.value)


def test_unwritable_or_unreadable_path_raises_a_journal_error(tmp_path):
    with pytest.raises(JournalError, match="cannot be written: No such file"):
        Writer(tmp_path / "none" / "j")
    with pytest.raises(JournalError, match="cannot be read"):
        list(Reader(tmp_path / "none").events())


def test_writing_after_close_is_refused(tmp_path):
    journal = Writer(tmp_path / "j")
    journal.close()
    journal.close()
    with pytest.raises(JournalError, match="closed"):
        journal.write("x", t=0.0)


PLAIN = st.recursive(
    st.none() | st.booleans() | st.integers() | st.floats() | st.text(),
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(), inner, max_size=4),
    max_leaves=8,
)


@given(PLAIN)
def test_any_value_is_encoded_as_one_line_of_strict_json(value):
    line = encode({"t": 0.0, "event": "x", "value": value})
    assert "\n" not in line
    json.loads(line, parse_constant=lambda c: pytest.fail(c))


@settings(max_examples=60, deadline=None)
@given(cut=st.integers(1, 400), flip=st.integers(0, 400), byte=st.integers(0, 255))
def test_no_torn_or_damaged_journal_crashes_the_reader(tmp_path_factory, cut, flip, byte):
    path = write_journal(
        tmp_path_factory.mktemp("j") / "j", *({"t": float(i), "event": "x", "text": "é"} for i in range(5))
    )
    data = bytearray(path.read_bytes())
    torn = bytes(data[:cut])
    path.write_bytes(torn)
    whole = torn.decode(errors="ignore").splitlines()
    expected = [
        json.loads(line) for line in whole if line.endswith("}") and line.count("{") == line.count("}")
    ]
    if expected:
        assert list(Reader(path).events()) == expected
    else:
        with pytest.raises(JournalError, match="empty"):
            list(Reader(path).events())
    data[min(flip, len(data) - 1)] = byte
    path.write_bytes(data)
    with contextlib.suppress(JournalError):
        list(Reader(path).events())


@pytest.mark.parametrize(
    ("lines", "number"),
    [([HEAD, "", "", "damaged", HEAD], 4), (["", "damaged", HEAD], 2), (["", {**HEAD, "schema": 99}], 2)],
)
def test_line_number_of_an_error_counts_blank_lines(tmp_path, lines, number):
    path = tmp_path / "j"
    path.write_text("".join(f"{line if isinstance(line, str) else json.dumps(line)}\n" for line in lines))
    with pytest.raises(JournalError) as error:
        list(Reader(path))
    assert str(error.value).startswith(f"{path}:{number}: ")
