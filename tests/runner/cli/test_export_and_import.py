"""``export`` and ``import``: output files, and notes on parts that cannot be converted."""

import json

import yaml

EXPERIMENT = {
    "title": "Poke it",
    "description": "And look.",
    "tags": ["x"],
    "method": [{"type": "action", "name": "poke", "provider": {"type": "process", "path": "true"}}],
}


def test_scenario_round_trips_through_export_and_import(call, folder):
    done = call("export", "good.yaml", "--output", "out.json", "--seed", 5, "--set", "network.nodes.count=6")
    assert (done.exit_code, done.stderr) == (0, "")
    assert done.stdout == "out.json written; to run it: chaos run out.json\n"
    carried = json.loads((folder / "out.json").read_text())["controls"][0]["provider"]["arguments"][
        "scenario"
    ]
    assert (carried["seed"], carried["network"]["nodes"]["count"]) == (5, 6)
    back = call("import", "out.json")
    assert "{at: 2s, for: 4s, partition: halves, name: split}" in back.stdout


def test_output_file_extension_selects_yaml(call, folder):
    assert call("export", "good.yaml", "-o", "out.yml").exit_code == 0
    written = (folder / "out.yml").read_text()
    assert not written.startswith("{")
    assert yaml.safe_load(written) == json.loads(call("export", "good.yaml").stdout)


def test_import_reports_the_unsupported_parts_of_an_experiment_on_stderr(call, folder):
    (folder / "poke.json").write_text(json.dumps(EXPERIMENT))
    done = call("import", "poke.json")
    assert done.exit_code == 0
    assert done.stderr == "left out: tags x: scenarios do not support tags\n"
    imported = json.loads(call("import", "poke.json", "--json").stdout)
    assert imported["left_out"] == [{"what": "tags x", "why": "scenarios do not support tags"}]
    assert imported["scenario"] == done.stdout


def test_import_notes_behaviour_that_differs_from_chaos_toolkit(call, folder):
    probe = {"type": "probe", "name": "api", "provider": {"type": "http", "url": "http://x"}}
    hypothesis = {"title": "x", "probes": [{**probe, "tolerance": 200}]}
    both = {"title": "x", "steady-state-hypothesis": hypothesis, "method": [probe]}
    differences = ("within 10s", "'deviated'", "only logs the failure")
    for experiment, fragments in ((both, differences), (EXPERIMENT, ())):
        (folder / "asks.json").write_text(json.dumps(experiment))
        done = call("import", "asks.json")
        notes = [line for line in done.stderr.splitlines() if line.startswith("note: ")]
        assert len(notes) == len(fragments)
        assert all(fragment in note for fragment, note in zip(fragments, notes, strict=True))
        assert all(f"# Note: {note[6:]}"[:80] in done.stdout for note in notes)
        imported = json.loads(call("import", "asks.json", "--json").stdout)
        assert [f"note: {n}" for n in imported.get("notes", [])] == notes


def test_import_does_not_overwrite_an_existing_scenario(call, folder):
    (folder / "poke.json").write_text(json.dumps(EXPERIMENT))
    before = (folder / "good.yaml").read_text()
    done = call("import", "poke.json", "-o", "good.yaml")
    assert done.exit_code == 2
    assert (folder / "good.yaml").read_text() == before


def test_network_path_is_written_relative_to_the_scenario(call, folder):
    (folder / "poke.json").write_text(json.dumps(EXPERIMENT))
    (folder / "net.yaml").write_text("driver: local\nnodes: {count: 3, use: devnet}\n")
    (folder / "deep").mkdir()
    done = call("import", "poke.json", "--network", "net.yaml", "-o", "deep/poke.yaml")
    assert done.exit_code == 0, done.output
    assert "\nnetwork: ../net.yaml\n" in (folder / "deep" / "poke.yaml").read_text()
    assert call("check", "deep/poke.yaml").exit_code == 0


def test_bad_input_exits_with_2_and_a_one_line_error(call, folder):
    (folder / "bad.json").write_text('{"title": ')
    (folder / "poke.json").write_text(json.dumps(EXPERIMENT))
    for arguments, message in (
        (("import", "bad.json"), "bad.json:1:11: not JSON: Expecting value"),
        (("import", "nowhere.json"), "nowhere.json: cannot be read: No such file or directory"),
        (("import", "good.yaml"), "good.yaml: this is already a scenario, not a Chaos Toolkit experiment"),
        (
            ("import", "poke.json", "--network", "no.yaml"),
            "'no.yaml' cannot be read: No such file or directory",
        ),
        (("import", "poke.json", "-o", "no/x.yaml"), "no/x.yaml: No such file or directory"),
        (("export", "good.yaml", "-o", "no/x.json"), "no/x.json: No such file or directory"),
    ):
        done = call(*arguments)
        assert (done.exit_code, done.stderr) == (2, f"seatrial: {message}\n")
    assert call("export", "bad.json").exit_code == 2


def test_import_copies_no_secret_and_names_the_variable_that_supplies_it(call, folder):
    experiment = {**EXPERIMENT, "secrets": {"door": {"pin": "sesame-90210"}}}
    (folder / "poke.json").write_text(json.dumps(experiment))
    done = call("import", "poke.json", "--json")
    assert done.exit_code == 0
    assert "sesame" not in done.output
    assert "SEATRIAL_SECRET_CHAOSTOOLKIT_SECRETS_DOOR_PIN" in json.loads(done.stdout)["scenario"]
