"""Which tests are not quick (the marker ``long``), and which of those only ``.ci/full`` runs (``full``).

Never add to ``FULL_ONLY`` a regression test for a wrong verdict, or the last whole trial of a driver or a
shipped network.
"""

import re
from collections.abc import Iterable


def variants(test: str, parameters: str) -> list[str]:
    """Return the IDs of a test's variants; ``parameters`` are separated by spaces."""
    return [f"{test}[{one}]" for one in parameters.split()]


def starting(file: str, prefixes: str) -> list[str]:
    """Return the patterns for a file's tests whose names begin with ``test_`` and one of the ``prefixes``."""
    return [f"{file}::test_{prefix}" for prefix in prefixes.split()]


def files(folder: str, names: str) -> list[str]:
    """Return the paths of a folder's test files; ``names`` lack ``test_`` and ``.py``."""
    return [f"{folder}/test_{name}.py" for name in names.split()]


def matcher(patterns: Iterable[str]) -> re.Pattern[str]:
    """Compile prefixes of test IDs below ``tests/``. Only ``*`` is special."""
    return re.compile("|".join("tests/" + re.escape(one).replace(r"\*", ".*") for one in patterns))


SLOW_FILES = (
    *files("ci", "policy"),
    *files("faults", "fault_algebra network_model"),
    *files("released", "campaigns released"),
    *files("runner/campaigns", "crash_and_resume explore scheduler trial_identity"),
    *files("runner/campaigns/attestation", "verification"),
    *files("runner/campaigns/gate", "commands coverage"),
    *files("runner/chaostoolkit", "activities chaostoolkit_extension chaostoolkit_import"),
    *files(
        "runner/cli", "doctor export_targets gate_in_cluster heal init_examples interactive_commands main run"
    ),
    *files("runner/devnet", "bugs frames mempool node simulation"),
    *files("runner/engine", "activity_process early_end"),
    *files(
        "runner/judge",
        "blind_spots host_stalls irregular_chains layers live_check proposals startup_grace windows",
    ),
    *files("runner/networks", "deploy_helm inventory_consul"),
    *files("runner/networks/agents", "deployment"),
    *files("runner/plan", "times"),
    *files("runner/predicates", "chain_history fork_detection linearizable probe workload"),
    *files("runner/records", "journal"),
    *files("runner/reports", "html_report"),
    *files("runner/scenario", "json_schema yaml_parser"),
    *files("runner/workload", "linearizability"),
    *files("truth", "claims truth"),
)
"""Files that need no live network, but too much CPU time for the quick tests. ``.ci/run`` runs them."""

FULL_ONLY = (
    # Further scenarios of networks that have a whole trial in .ci/run.
    *variants("networks/test_cometbft.py::test_shipped_scenario_holds", "f f-plus-one clock split wiped"),
    *variants("networks/test_etcd.py::test_power_loss_scenario*", "default no-fsync"),
    *variants("networks/test_etcd.py::test_shipped_scenario_holds", "halves f f-plus-one clock"),
    "networks/test_cometbft.py::test_every_preset_fact_tracks_changes_in_the_network",
    "networks/test_reported_peers.py::test_peer_lists_follow",
    "networks/test_cometbft.py::test_twins",
    "networks/test_cometbft.py::test_shipped_operations",
    "networks/test_etcd.py::test_shipped_operations",
    "networks/test_etcd.py::test_shipped_study",
    "networks/test_known_bugs.py",
    "networks/test_upgrades.py",
    "networks/test_registers.py",
    "runner/workload/test_linearizability.py::test_linearizability_checker_agrees_with_porcupine*[many]",
    "networks/test_tls_and_grpc.py::test_blocks_are_compared",
    "networks/test_geth.py::test_shipped",
    "networks/test_geth.py::test_unlocked_accounts",
    "networks/test_geth.py::test_accepted_transactions_are_included_once_unless_the_chain_is_stuck",
    "networks/test_geth.py::test_every_preset_fact_tracks_changes_in_the_network",
    "networks/test_litecoin.py::test_shipped_scenario_holds",
    "networks/test_litecoin.py::test_a_node_without_a_chain",
    "networks/test_spacemesh.py::test_recording_of_real_nodes_shows_a_conflict_a_reorg_and_recovery",
    *variants(
        "system/test_scenarios.py::test_bundled_scenario_holds_unmodified",
        "alone boot-loss bridge churn-in-partition clock-slight clock-strobe crash-loop eclipse explore "
        "flapping join-in-partition lopsided lossy one-way ring rolling slow-link slow-nodes starved swizzle "
        "thirds upgrade upgrade-in-partition ../halves ../gossip blackout clock-far pause wan "
        "churn kill-f",
    ),
    "system/test_examples.py",
    "system/test_compose_on_ci.py",
    "docker/test_start_up_crashes.py",
    "cluster/test_stops.py",
    "cluster/test_realistic_chart.py",
    "system/test_dashboard.py::test_prometheus_fires",
    "system/test_cloud_hosts.py::test_a_link_fault",
    "system/test_systemd.py::test_a_restart_by_the_watchdog",
    "system/test_compose_starts.py::test_a_sidecar_follows",
    "system/test_stops.py::test_an_interrupted",
    "system/test_systemd.py::test_a_stop_has",
    "cluster/test_deploy.py::test_no_secret_is_uploaded",
    "cluster/test_scenarios.py::test_heal_of_one_dead_run",
    *variants("system/test_systemd.py::test_a_unit_that_crashes*", "never"),
    "system/test_supervised.py::test_a_start_that_fails*[kill-starts]",
    "system/test_supervised.py::test_a_start_that_fails*[restart-crashes once]",
    *variants("system/test_python_api.py::test_the_network_is_healed*", "run killed"),
    "system/test_deploy.py::test_the_shipped_gate",
    *variants("system/test_deploy.py::test_nothing_remains_after_a_signal", "fault-SIGINT deploying-SIGKILL"),
    *variants(
        "system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch",
        "node-* helper-* init-* pre_start-* post_start-deployment post_start-fault one_shot-deployment "
        "one_shot-upgrade sidecar-deployment sidecar-fault",
    ),
    "system/test_compose_failures.py::test_an_allowed",
    "system/test_compose_failures.py::test_stop_hooks*[passes]",
    "system/test_compose_failures.py::test_the_run_waits*[passes]",
    "system/test_compose_failures.py::test_a_service_that_outlasts",
    "system/test_compose_failures.py::test_an_optional",
    "system/test_compose_starts.py::test_a_partition",
    "system/test_compose_starts.py::test_a_replaced_node",
    "system/test_compose_starts.py::test_hooks_run",
    "system/test_docker.py::test_the_shipped_scenario",
    "cluster/test_scenarios.py::test_shipped_kubernetes_scenarios_hold",
    # Combinations of drivers, faults and signals that are each covered separately.
    *variants(
        "conformance/test_queries.py::*", "attach docker kubernetes two-hosts containers-over-ssh cloud"
    ),
    *variants("conformance/test_contract.py::*", "two-hosts containers-over-ssh cloud"),
    *variants("networks/test_etcd_on_cloud_hosts.py::*", "process remapped"),
    "system/test_cloud_hosts.py::test_a_blocked_port",
    "system/test_cloud_hosts.py::test_udp_through",
    *(f"agent/test_every_fault.py::*-{number}-found]" for number in range(1, 8)),
    *variants(
        "chaos/test_chaos.py::test_disrupting_seatrial_during_a_run_leaves_nothing_behind",
        "local-agent local-anything local-clock local-disk local-interrupt local-runner "
        "attach-anything attach-pipe_long attach-pipe_short",
    ),
    "system/test_chaostoolkit.py::test_signal_*[SIGTERM]",
    "system/test_manual_injection.py::test_fault_injected_while*[up-",
    "system/test_ssh_host_failures.py::test_fault_is_verified_despite_an_sshd_restart_that_drops_sessions",
    "system/test_ssh_host_failures.py::test_run_holds_if_only_the_sshd_listener_stops",
    "system/test_ssh_host_failures.py::test_runner_reconnects_after_ssh_sessions_are_dropped",
    *variants("system/test_systemd.py::*", "loop restart"),
    # Slow Kubernetes variants, and tests of the test cluster itself.
    "cluster/test_cluster.py",
    *(
        f"cluster/test_deploy.py::test_{name}_"
        for name in ("gate", "heal_removes", "failure", "helm", "in_cluster")
    ),
    *(
        f"cluster/test_helm.py::test_{name}_"
        for name in ("a_failed_delete", "a_resumed", "job_from_a_manifest", "nothing", "in_cluster")
    ),
    "cluster/test_helm.py::*[post-install]",
    *variants(
        "cluster/test_container_failures.py::*",
        "restart "
        "deployment-validator deployment-exporter deployment-proxy deployment-indexer deployment-schema "
        "fault-validator fault-exporter fault-proxy fault-indexer fault-schema fault-seed "
        "upgrade-exporter upgrade-proxy upgrade-indexer upgrade-schema upgrade-seed",
    ),
    "cluster/test_container_failures.py::test_an_",
    "cluster/test_container_failures.py::test_a_job_that_outlasts",
    "cluster/test_container_failures.py::test_a_pod_that_never",
    "cluster/test_incluster.py::test_gate_runs_in_several_pods_and_resumes_after_an_interruption",
    "cluster/test_kubernetes_gate.py::test_same_pod_can_be_killed_in_consecutive_trials_without_being",
    "cluster/test_kubernetes_gate.py::test_a_rollout_resets",
    "cluster/test_lost_hosts.py::*[power]",
    "cluster/test_devnet_manifest.py",
    "cluster/test_scenarios.py::test_restart_mode_pod_replaces_only_the_target_pod",
    "cluster/test_chaos_mesh.py",
    # Features whose main path has a trial in .ci/run, which must also fit the limit on a slow machine.
    *variants("conformance/test_contract.py::*", "docker kubernetes ssh"),
    "uml/",
    "agent/discovery/test_random_faults.py",
    *(f"agent/test_overlapping_faults.py::test_kernel_state*-{number}]" for number in range(2, 6)),
    "agent/test_in_container.py::test_faults_apply",
    "system/test_attestation.py",
    "system/test_explore.py::test_known_bug_is_found",
    "system/test_scenarios.py::test_blind_spots_of_a_large_run",
    "agent/host/test_crash_cleanup.py::test_killing_agent_processes_at_random_times",
    "cluster/test_incluster.py::test_in_cluster_trial_continues",
    "fuzz/test_fuzz.py::test_seeded_fuzzing",
    "runner/devnet/test_simulation.py::test_random_faults_never_finalize_conflicts",
    *starting("cluster/test_driver.py", "agent_pod_starts cluster_is_restored"),
    "cluster/test_kubernetes_gate.py::test_leftover_faults",
    "cluster/test_scenarios.py::test_heal_does_not_disturb",
    "networks/test_cometbft.py::test_shipped_scenario_holds",
    "networks/test_litecoin.py::test_disk_loss_scenario",
    "networks/test_tls_and_grpc.py::test_etcd_with_client_certificates",
    "system/test_alertmanager.py",
    "system/test_custom_node_programs.py",
    "system/test_dashboard.py",
    "system/test_network_setup.py",
    *starting(
        "system/test_attach.py",
        "next_run_heals heal_reports concurrent_run agent_disconnect killed_node commands_up_exec",
    ),
    *starting(
        "system/test_chaostoolkit.py",
        "dry_run violated_expectation_fails signal_ abort_fails sigterm_ chaos_toolkit_control_starts "
        "steps_with_the_same_start step_that_matches handwritten",
    ),
    *starting(
        "system/test_chaostoolkit_activities.py",
        "ctrl_c failed_rollback service_started unrunnable missing_chaoslib killing_the_worker modules_and",
    ),
    *starting(
        "system/test_churn_and_upgrade.py",
        "rolling_upgrade_advances node_ successive partial departed joining churn_rate",
    ),
    *starting("system/test_cloud_hosts.py", "pause_and_kill heal_uses doctor"),
    *starting("system/test_deploy.py", "ctrl_c restart_fault_stops a_failed_pull the_down_command"),
    "system/test_deploy.py::test_containers_that_exit_by_plan",
    *starting("system/test_docker.py", "faults_heal containerised_agent killed_container"),
    *starting("system/test_interruption.py", "sigterm_ sigint_before second_sigint sigkill_of_both"),
    *starting(
        "system/test_manual_injection.py",
        "exec_ invalid_inject injected_step await_request up_command concurrent_networks a_run_that_held",
    ),
    *starting(
        "system/test_scenario_language.py",
        "rolling_ fault_ends gradual_onset a_flap standby supervisor kill_with_wipe nodes_can_use_list "
        "leader_filter",
    ),
    "system/test_ssh_host_failures.py::test_heal_restores",
    *starting("system/test_unprivileged_user.py", "custom_node activities checkout"),
    # Planted bugs that tests/runner/devnet also catches in simulation.
    *variants(
        "system/test_devnet_bugs.py::test_known_bug_is_caught*",
        "accepts-before-storing backs-off-too-far bans-for-ever corrupts-its-state keeps-skewed-clock "
        "loses-its-disk never-syncs refuses-newer stalls-when-paused trusts-the-boot-node",
    ),
    "system/test_devnet_bugs.py::test_custom_bug",
    # Long trials of conveniences and of further transports, which decide no verdict of their own.
    *variants("chaos/test_chaos.py::*", "attach-agent attach-clock attach-disk attach-runner"),
    *variants("conformance/test_over_ssh.py::test_heal_removes*", "Greeted Strict Csh Behind"),
    "cluster/test_deploy.py::test_one_trial_records",
    "networks/test_litecoin.py::test_long_partition",
    "system/test_attach.py::test_attached_network_is_restored",
    "system/test_chaostoolkit_activities.py::test_third_party",
    "system/test_compose_starts.py::test_configs_secrets",
    "system/test_explore.py::test_a_failed_recovery",
    "system/test_gate.py::test_interrupted_gate",
    "system/test_heal_one_run.py",
    "system/test_link_dns_and_resource_faults.py::test_link_dns_and_reset",
    "system/test_notebook.py",
    "system/test_python_api.py::test_the_documented_examples",
    "system/test_sweep.py::test_sweep_runs",
    "system/test_unprivileged_user.py::test_first_scenario",
    "system/test_watch.py",
    # CPU emulation, guided fuzzing, large third-party servers and benchmarks.
    "emulated/",
    "fuzz/test_fuzz.py::test_coverage_guided_fuzzing_finds_no_failure",
    "runner/exporters/test_opensearch.py",
    "runner/exporters/test_otlp.py::test_real_collector_accepts_every_signal_it_has_a_pipeline_for",
    "bench/test_smoke.py::test_each_benchmark_exits_0",
)
