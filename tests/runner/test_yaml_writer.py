"""Generated YAML parses back to the original data."""

from hypothesis import example, given
from hypothesis import strategies as st

from runner import yaml_writer
from runner.scenario.document.yaml_parser import read

words = st.one_of(
    st.text(st.characters(exclude_categories=["Cs"]), max_size=12),
    st.text("ab1 -:#,'\"?!|>%@`&*{}[]$~=<.\n\t\\", max_size=8),
    st.sampled_from(["yes", "1.10", "0x1F", "null", "12:30", "1_000", "- a", "a: b", "a #b", "http://x:1/y"]),
)
prose = st.lists(words, min_size=12, max_size=40).map(" ".join)
numbers = st.integers(-(10**16), 10**17) | st.floats(allow_nan=False, allow_infinity=False)
keys = words.filter(lambda text: text != "<<")  # a merge, which scenarios have not
values = st.recursive(
    words | prose | numbers | st.booleans() | st.none(),
    lambda inner: st.lists(inner, max_size=5) | st.dictionaries(keys, inner, max_size=5),
    max_leaves=25,
)


@given(keys, values)
@example("0:?", "")
def test_generated_yaml_round_trips(key, value):
    for text in (
        "\n".join(yaml_writer.lines(key, value)),
        "\n".join(yaml_writer.items("top", [value, {key: value}])),
    ):
        document = read(text + "\n", "x")
        assert document.problems == []
        assert document.data in ({key: value}, {"top": [value, {key: value}]})


def test_short_items_use_flow_style_and_long_items_use_block_style():
    step = {"at": "end of split + 5s", "clock": {"of": "split.a", "offset": "+30s"}, "name": "skew"}
    assert yaml_writer.items("timeline", [step]) == [
        "timeline:",
        "  - {at: end of split + 5s, clock: {of: split.a, offset: +30s}, name: skew}",
    ]
    long = {"provider": {"type": "http", "url": "http://localhost/" + "x" * 60, "headers": {"a": "b" * 40}}}
    assert yaml_writer.items("timeline", [{"at": "0s", "activity": long}]) == [
        "timeline:",
        "  - at: 0s",
        "    activity:",
        "      provider:",
        "        type: http",
        f"        url: http://localhost/{'x' * 60}",
        f"        headers: {{a: {'b' * 40}}}",
    ]
