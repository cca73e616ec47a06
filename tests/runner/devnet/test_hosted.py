"""Containerized devnet nodes derive their identity from DNS."""

from __future__ import annotations

from runner.devnet import hosted


def test_range_in_a_host_name_is_expanded():
    assert hosted.expand_ranges(["boot", "n-{9..11}.chain"]) == [
        "boot",
        "n-9.chain",
        "n-10.chain",
        "n-11.chain",
    ]


def test_node_identifies_itself_by_the_name_that_resolves_to_a_local_address(monkeypatch):
    known = {"a.chain": "192.0.2.1", "b.chain": "127.0.0.7"}
    monkeypatch.setattr(hosted, "address_of", known.get)
    monkeypatch.setattr(hosted, "PEER_DNS_WAIT_S", 0.0)
    own, found = hosted.resolve_hosts(["a.chain", "b.chain", "c.chain"])
    assert own == "b.chain"
    assert found == known


def test_stale_dns_record_is_resolved_again(monkeypatch):
    addresses = iter(["192.0.2.1", "192.0.2.1", "127.0.0.7"])
    monkeypatch.setattr(hosted, "address_of", lambda _: next(addresses))
    monkeypatch.setattr(hosted, "PAUSE_S", 0.0)
    assert hosted.resolve_hosts(["a.chain"]) == ("a.chain", {"a.chain": "127.0.0.7"})


def test_startup_fails_if_no_name_resolves_to_this_host(monkeypatch, capsys):
    monkeypatch.setattr(hosted, "OWN_DNS_TIMEOUT_S", 0.0)
    monkeypatch.setattr(hosted, "address_of", lambda _: "192.0.2.1")
    monkeypatch.setattr(hosted, "exit_on_signal", lambda: None)
    assert hosted.main(["a", "b"]) == 2
    assert "none of a, b resolves to this host" in capsys.readouterr().err
