"""Secrets become placeholders when a scenario is loaded; all other values stay as they are."""

import hashlib
import json
from dataclasses import replace

import pytest

from runner.chaostoolkit.translation.exporter import export
from runner.redaction import REGISTRY, placeholders, redact_log
from runner.scenario import load
from runner.scenario.document.secrets import conceal_params, conceal_sets, file_hash, resupplied

SECRET = "q7Xz2wLm9Pk4Rt"


def document(nodes=None, **more):
    group = {"count": 1, "run": ["node"], **(nodes or {})}
    return {"seatrial": 2, "network": {"driver": "local", "nodes": group}, **more}


def loaded(data, **options):
    result = load(data, **options)
    assert result.scenario, result.problems
    return result.scenario


def with_parameter(name, text):
    return loaded(document({"env": {"X": f"${name}"}}, parameters={name: "none"}), params={name: text})


@pytest.mark.parametrize(
    ("name", "text", "value"),
    [
        *((name, SECRET, SECRET) for name in ("password", "db-pass", "jwt_secret", "token", "signer_key")),
        *((name, "sesame", "sesame") for name in ("rpcpassword", "api_key", "private_key_hex", "password_b")),
        *(("password", text, text) for text in ("0123456", "a: b #c", "pa$sword", "*x{[", "/Ab3+x/Y9")),
        ("password", "'quoted: 1'", "quoted: 1"),
        ("password", "two$$s", "two$s"),
        ("mnemonic", "test test test junk", "test test test junk"),
    ],
)
def test_a_secret_parameter_reaches_only_the_node(name, text, value):
    scenario = with_parameter(name, text)
    assert placeholders.reveal(scenario.network.groups[0].env) == {"X": value}
    assert value not in str(scenario) + str(conceal_params({name: text}))
    assert value not in redact_log(f"logged {value} here")


@pytest.mark.parametrize(
    ("name", "text"),
    [
        *(("public_key", SECRET), ("pubkey", SECRET), ("key", "ed25519"), ("key_count", "4000")),
        *(("token", "1000000uatom"), ("token", "uatom"), ("token", "0x" + "a1" * 20), ("tokens", "1000000")),
        *(("password_file", "pw"), ("jwt_secret", "./jwt"), ("private_key", "keys/n1.pem")),
        *(("secret_shares", "5"), ("secret_name", "db-login-2"), ("password", "none"), ("bypass", SECRET)),
        *(("peer", "enode://ab12cd34ef56ab12@10.0.0.1:30303"), ("url", "http://host:80/a@b?key=name")),
        *(("peer", "tcp://ab12cd34ef56ab12@10.0.0.1:26656"), ("args", "--user=postgres:postgres")),
    ],
)
def test_other_parameters_stay_visible(name, text):
    scenario = with_parameter(name, text)
    assert (scenario.secrets, scenario.network.groups[0].env) == ({}, {"X": text})
    assert conceal_params({name: text}) == {name: text}


@pytest.mark.parametrize(
    "argument",
    [
        *("http://me:S@host/", "https://S@host/x", "redis://:S@$address:1", "ws://h/?a=1&apikey=S&b=2"),
        *("--rpc=http://me:S@host", "--password=S", "--mnemonic=S S", "-Ddb.password=S", "a=1,token=S,b=2"),
        *("PGPASSWORD=S psql; true", "run --requirepass 'S' $$HOME", '{"password": "S"}', "X-Api-Key: S"),
        *(
            "nats://S@host:4222",
            "--dsn=root:S@tcp(db:3306)/app",
            "--user=root:S",
            "https://rpc.test/v3/S123456",
        ),
    ],
)
def test_secrets_within_an_argument_are_concealed_once(argument):
    argument = argument.replace("PGPASSWORD", "pgpassword").replace("S", SECRET)
    scenario = loaded(document({"run": ["node", argument]}))
    assert SECRET not in str(scenario)
    assert placeholders.reveal(scenario.network.groups[0].run) == ["node", argument]
    assert loaded(scenario.resolved).resolved["network"] == scenario.resolved["network"]


def test_a_secret_is_also_concealed_where_it_is_repeated_without_its_name():
    scenario = loaded(document({"run": ["cli", "-a", SECRET, f"-p{SECRET}"], "env": {"PASSWORD": SECRET}}))
    assert SECRET not in str(scenario)
    assert list(scenario.secrets.values()) == [SECRET]


def test_a_password_that_is_also_an_ordinary_word_of_the_scenario_leaves_responses_alone():
    loaded(document({"run": ["node", "--role", "leader"], "env": {"PASSWORD": "leader"}}))
    assert REGISTRY.document('{"role": "leader"}') == '{"role": "leader"}'


def test_a_key_that_may_be_public_stays_in_responses():
    with_parameter("validator_key", SECRET)
    assert REGISTRY.document(f'{{"id": "{SECRET}"}}') == f'{{"id": "{SECRET}"}}'


def test_a_check_never_compares_with_a_placeholder():
    def check(name):
        return load(document(parameters={name: SECRET}, expect=[{"always": {"not": {"log": f"${name}"}}}]))

    assert check("token").scenario.resolved["expect"] == [{"always": {"not": {"log": SECRET}}}]
    refused = check("password")
    assert refused.scenario is None
    assert SECRET not in str(refused.problems)


def test_a_stored_scenario_loads_without_its_secrets_and_takes_them_again(monkeypatch):
    stored = with_parameter("password", SECRET).resolved
    placeholders.VALUES.clear()
    assert loaded(stored).secrets == {"password": None}
    assert loaded(stored, params={"password": "given"}).secrets == {"password": "given"}
    placeholders.VALUES.clear()
    monkeypatch.setenv("SEATRIAL_SECRET_PASSWORD", "exported")
    assert loaded(stored).secrets == {"password": "exported"}


def test_a_resumed_campaign_takes_secrets_but_no_other_change():
    params = {"password": SECRET, "url": f"http://me:{SECRET}@a/", "size": "4"}
    stored = conceal_params(params)
    placeholders.VALUES.clear()
    assert placeholders.unknown_in(resupplied(stored, {})[0]) == ["password", "url_password"]
    resumed, changed = resupplied(stored, params)
    assert (placeholders.reveal(resumed), changed) == (params, [])
    assert resupplied(stored, {"size": "5", "url": f"http://me:{SECRET}@b/"})[1] == ["size", "url"]


def test_overrides_are_concealed_for_storage():
    sets = {"network.nodes.env.PASSWORD": SECRET, "network.nodes.env": f"{{API_KEY: {SECRET}}}", "seed": "1"}
    concealed = conceal_sets(sets)
    assert SECRET not in str(concealed)
    scenario = loaded(document(), sets=[f"{path}={text}" for path, text in concealed.items()])
    assert placeholders.reveal(scenario.network.groups[0].env) == {"API_KEY": SECRET}


def test_the_hash_of_a_file_does_not_depend_on_its_secrets():
    one, other, plain = (
        json.dumps(document({"env": env})).encode()
        for env in ({"PASSWORD": "abcd"}, {"PASSWORD": "efgh"}, {"MODE": "fast"})
    )
    assert loaded(one).sha256 == loaded(other).sha256 == file_hash(one)
    assert loaded(plain).sha256 == file_hash(plain) == hashlib.sha256(plain).hexdigest()


def test_the_stored_copy_of_a_preset_has_placeholders(tmp_path):
    preset = {
        "observe": [
            {"http": f"/status?apikey={SECRET}", "ports": {"api": 8000}, "facts": {"height": "height"}}
        ]
    }
    (tmp_path / "mine.yaml").write_text(json.dumps(preset))
    data = document()
    data["network"]["observe"] = {"use": str(tmp_path / "mine.yaml")}
    scenario = loaded(data)
    assert SECRET not in str(scenario)
    assert list(scenario.secrets.values()) == [SECRET]
    placeholders.VALUES.clear()
    assert loaded(scenario.resolved).secrets == dict.fromkeys(scenario.secrets)


def test_an_exported_experiment_reads_its_secrets_from_the_environment():
    provider = {"type": "process", "path": "curl", "arguments": [f"http://me:{SECRET}@host/"]}
    data = document(timeline=[{"at": "0s", "activity": {"name": "get", "provider": provider}}])
    scenario = loaded({**data, "chaostoolkit": {"secrets": {"db": {"pin": "sesame"}}}})
    experiment = export(replace(scenario, seed=1)).experiment
    assert experiment["secrets"]["db"]["pin"]["type"] == "env"
    ((name, source),) = experiment["configuration"].items()
    assert placeholders.environment()[source["key"]] == SECRET
    assert f"http://me:${{{name}}}@host/" in str(experiment["method"])
    assert SECRET not in str(experiment)


@pytest.mark.parametrize("source", [{"env": "A", "file": "b"}, {"vault": "a"}, {}])
def test_a_node_secret_needs_one_source(source):
    assert len(load(document({"env": {"X": source}})).problems) == 1
