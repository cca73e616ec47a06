"cluster/test_container_failures.py::test_a_job_that_outlasts_the_run_blocks_the_launch_if_it_then_fails_or_hangs[fails]":
  [{verdict: inconclusive, gaps: [container]}]
"cluster/test_container_failures.py::test_a_job_that_outlasts_the_run_blocks_the_launch_if_it_then_fails_or_hangs[hangs]":
  [{verdict: inconclusive, gaps: [container]}]
"cluster/test_container_failures.py::test_any_failed_container_prevents_the_launch[deployment-exporter]":
  [{verdict: inconclusive, gaps: [container]}]
"cluster/test_container_failures.py::test_any_failed_container_prevents_the_launch[deployment-indexer]":
  [{verdict: inconclusive, gaps: [container]}]
"cluster/test_container_failures.py::test_any_failed_container_prevents_the_launch[deployment-proxy]":
  [{verdict: inconclusive, gaps: [container]}]
"cluster/test_container_failures.py::test_any_failed_container_prevents_the_launch[deployment-schema]":
  [{verdict: inconclusive, gaps: [container]}]
"cluster/test_container_failures.py::test_any_failed_container_prevents_the_launch[deployment-seed]":
  [{verdict: inconclusive, gaps: [container]}]
"cluster/test_container_failures.py::test_any_failed_container_prevents_the_launch[deployment-validator]":
  [{verdict: inconclusive, unknown: [always], gaps: [expectation]}]
"cluster/test_container_failures.py::test_any_failed_container_prevents_the_launch[upgrade-exporter]":
  [{verdict: inconclusive, gaps: [container]}]
"cluster/test_container_failures.py::test_any_failed_container_prevents_the_launch[upgrade-indexer]":
  [{verdict: inconclusive, gaps: [container]}]
"cluster/test_container_failures.py::test_any_failed_container_prevents_the_launch[upgrade-proxy]":
  [{verdict: inconclusive, gaps: [container]}]
"cluster/test_container_failures.py::test_any_failed_container_prevents_the_launch[upgrade-schema]":
  [{verdict: inconclusive, gaps: [container]}]
"cluster/test_container_failures.py::test_any_failed_container_prevents_the_launch[upgrade-seed]":
  [{verdict: inconclusive, gaps: [container]}]
"cluster/test_container_failures.py::test_any_failed_container_prevents_the_launch[upgrade-validator]":
  [{verdict: violated, violated: [always]}]
"cluster/test_deploy.py::test_a_crash_during_the_deployment_makes_the_run_inconclusive":
  [{verdict: inconclusive, unknown: [always], gaps: [expectation]}]
"cluster/test_deploy.py::test_a_restarted_container_does_not_hide_a_crash":
  [{verdict: violated, violated: [always]}]
"cluster/test_deploy.py::test_failure_to_deploy_exits_4_and_reports_its_cause[crash]":
  [{verdict: inconclusive, unknown: [before faults, during headless, after headless, always], gaps: [early_end, expectation]}]
"cluster/test_deploy.py::test_failure_to_deploy_exits_4_and_reports_its_cause[pull]":
  [{verdict: inconclusive, unknown: [before faults, during headless, after headless, always], gaps: [early_end, expectation]}]
"cluster/test_deploy.py::test_failure_to_deploy_exits_4_and_reports_its_cause[scheduling]":
  [{verdict: inconclusive, unknown: [before faults, during headless, after headless, always], gaps: [early_end, expectation]}]
"cluster/test_deploy.py::test_failure_to_deploy_exits_4_and_reports_its_cause[scope]":
  [{verdict: inconclusive, unknown: [before faults, during headless, after headless, always], gaps: [early_end, expectation]}]
"cluster/test_helm.py::test_a_failed_hook_fails_the_deployment_although_its_job_is_deleted[pre-install]":
  [{verdict: inconclusive, unknown: [always], gaps: [early_end, container, expectation]}]
"cluster/test_helm.py::test_a_hook_rendered_only_at_install_time_is_refused_if_it_has_a_fixed_namespace":
  [{verdict: inconclusive, unknown: [always], gaps: [early_end, expectation]}]
"cluster/test_helm.py::test_a_resumed_gate_installs_the_pinned_chart":
  [{verdict: inconclusive, unknown: [always], gaps: [early_end, expectation]}]
"cluster/test_helm.py::test_job_from_a_manifest_is_judged_by_its_exit_code_even_if_kubernetes_deletes_it_on_completion[3-4]":
  [{verdict: inconclusive, unknown: [always], gaps: [early_end, container, expectation]}]
"cluster/test_helm.py::test_nothing_remains_after_a_signal_during_the_installation[SIGINT]":
  [{verdict: inconclusive, unknown: [always], gaps: [early_end, expectation]}]
"cluster/test_incluster.py::test_trial_of_a_lost_pod_is_repeated_and_a_violation_fails_the_gate":
  [{verdict: violated, violated: [after split]}]
"cluster/test_kubernetes_gate.py::test_leftover_faults_of_a_killed_run_are_reported_and_healed":
  [{verdict: inconclusive, unknown: [before faults, after faults], gaps: [early_end, expectation]}]
"cluster/test_lost_hosts.py::test_lost_host_makes_the_run_inconclusive_and_is_named_in_the_reason[cable]":
  [{verdict: inconclusive, unknown: [after split, always], gaps: [host, fault, expectation]}]
"cluster/test_realistic_chart.py::test_the_chart_and_the_local_driver_agree_three_times_in_three[link]":
  [{verdict: inconclusive, unknown: [during hit, after hit], unverified: [hit], gaps: [early_end, fault, expectation]}]
"cluster/test_realistic_chart.py::test_the_chart_and_the_local_driver_agree_three_times_in_three[partition]":
  [{verdict: violated, violated: [during hit]}, {verdict: violated, violated: [during hit]}, {verdict: violated, violated: [during hit]}, {verdict: violated, violated: [during hit]}]
"cluster/test_scenarios.py::test_network_that_does_not_reconnect_violates_the_halves_scenario":
  [{verdict: violated, violated: [after split]}]
"cluster/test_scenarios.py::test_partition_removed_externally_in_one_pod_makes_the_run_inconclusive":
  [{verdict: inconclusive, unknown: [during split], unverified: [split], gaps: [fault, expectation]}]
"docker/test_start_up_crashes.py::test_run_does_not_hold_if_a_restarted_container_crashes_once_while_starting[crash]":
  [{verdict: violated, violated: [always], unknown: [after faults]}]
"networks/test_cometbft.py::test_two_disjoint_chains_are_reported_as_conflicting":
  [{verdict: violated, violated: [met, meets, one_chain]}]
"networks/test_cometbft.py::test_unexpected_exit_of_a_validator_violates_the_agree_up_and_no_crash_predicates":
  [{verdict: violated, violated: [agrees, runs, stays]}]
"networks/test_cometbft.py::test_validator_that_loses_committed_blocks_violates_never_back[rolled-back]":
  [{verdict: violated, violated: [agrees, kept]}]
"networks/test_cometbft.py::test_validator_that_loses_committed_blocks_violates_never_back[wiped]":
  [{verdict: violated, violated: [kept]}]
"networks/test_etcd.py::test_stale_leader_does_not_satisfy_expectations_after_quorum_loss":
  [{verdict: violated, violated: [led, written], unknown: [agreed]}]
"networks/test_libp2p.py::test_a_network_that_never_reconnects_after_a_partition_violates_the_scenario":
  [{verdict: violated, violated: [after split]}]
"networks/test_nats.py::test_run_is_violated_exactly_when_the_stream_replicas_diverge":
  [{verdict: violated, violated: [always]}]
"networks/test_redis.py::test_isolated_primary_loses_acknowledged_writes":
  [{verdict: violated, violated: [always]}]
"networks/test_spacemesh.py::test_synthetic_recording_shows_a_conflict_a_reorg_and_recovery":
  [{verdict: violated, violated: [always, always 2]}]
"recorded/candidates::cometbft-with-unequal-power":
  [{verdict: held}]
"recorded/candidates::cosmos-resync-across-a-halt":
  [{verdict: held}]
"recorded/candidates::etcd-in-replaced-containers":
  [{verdict: held}]
"recorded/candidates::etcd-outside-its-volume":
  [{verdict: violated, violated: [no rollback], unknown: [full recovery (restart-all), no lost write, no stale read], unverified: [restart-all]}]
"recorded/candidates::etcd-silent-on-a-stalled-disk":
  [{verdict: held}]
"recorded/candidates::monero-without-its-chain":
  [{verdict: violated, violated: [no lost chain]}]
"recorded/runs::etcd-silent-without-peers":
  [{verdict: held}]
"recorded/runs::galera-crash-loop":
  [{verdict: inconclusive, unknown: [full recovery (migration), no lost write, no duplicate write], gaps: [expectation]}]
"recorded/runs::geth-amsterdam":
  [{verdict: held}]
"recorded/runs::geth-interrupted-confirmations":
  [{verdict: held}]
"recorded/runs::geth-power-loss":
  [{verdict: violated, violated: [no lost write]}]
"recorded/runs::geth-rollback-of-a-transaction-type":
  [{verdict: held}]
"recorded/runs::neo-go-blackout":
  [{verdict: violated, violated: [no conflict, no rollback], unknown: [full recovery (blackout)]}]
"recorded/runs::network-hangs-after-the-heal":
  [{verdict: violated, violated: [after split]}]
"recorded/runs::one-relayed-read-fails-in-an-election":
  [{verdict: held}]
"recorded/runs::rejects-and-shaped-ports":
  [{verdict: inconclusive, unverified: [link-5], gaps: [fault]}]
"recorded/runs::roll-with-slow-polls":
  [{verdict: violated, violated: [rare-behind, slow-behind, stopping], unknown: [not-polled, polled-too-rarely, out-of-phase]}]
"recorded/runs::spacemesh-upgrade-of-half":
  [{verdict: held, unverified: [reconnects.1, reconnects.2, reconnects.3, reconnects.4, reconnects.5, reconnects.6, reconnects.7, reconnects.8, reconnects.9, reconnects.10, reconnects.11, reconnects.12]}]
"system/test_attach.py::test_agent_disconnect_longer_than_the_lease_ends_the_run_with_the_reason":
  [{verdict: inconclusive, unverified: [split], gaps: [early_end, host, fault, expectation]}]
"system/test_attach.py::test_commands_up_exec_inject_and_down_work_on_an_attached_network":
  [{verdict: inconclusive, gaps: [expectation]}]
"system/test_attach.py::test_concurrent_run_is_refused_with_the_name_and_pid_of_the_lock_holder":
  [{verdict: inconclusive, unverified: [split], gaps: [early_end, fault, expectation]}, {verdict: inconclusive, gaps: [early_end, expectation]}]
"system/test_chain_observation.py::test_rewritten_blocks_are_detected_and_a_slow_node_is_still_observed":
  [{verdict: violated, violated: [rewritten]}]
"system/test_chaostoolkit.py::test_abort_fails_the_waiting_action_with_the_abort_reason":
  [{verdict: inconclusive, unknown: [during split, after split], unverified: [nap], gaps: [early_end, fault, expectation]}]
"system/test_chaostoolkit.py::test_chaos_toolkit_control_starts_a_network_and_judges_the_actions_of_the_experiment[false]":
  [{verdict: inconclusive, gaps: [early_end]}]
"system/test_chaostoolkit.py::test_ctrl_c_interrupts_the_experiment_during_network_startup":
  [{verdict: inconclusive, unknown: [after split], gaps: [early_end, expectation]}]
"system/test_chaostoolkit.py::test_known_bug_marks_the_experiment_as_deviated_and_the_probe_output_gives_the_reason":
  [{verdict: violated, violated: [after split]}]
"system/test_chaostoolkit.py::test_signal_to_the_chaos_command_leaves_nothing_behind[SIGINT]":
  [{verdict: inconclusive, unknown: [after split], gaps: [early_end, expectation]}]
"system/test_chaostoolkit.py::test_signal_to_the_chaos_command_leaves_nothing_behind[SIGKILL]":
  [{verdict: inconclusive, unknown: [after split], gaps: [early_end, expectation]}]
"system/test_chaostoolkit.py::test_signal_to_the_chaos_command_leaves_nothing_behind[SIGTERM]":
  [{verdict: inconclusive, unknown: [after split], gaps: [early_end, expectation]}]
"system/test_chaostoolkit.py::test_sigterm_interrupts_the_experiment_while_an_action_waits":
  [{verdict: inconclusive, unknown: [after split], unverified: [split], gaps: [early_end, fault, expectation]}]
"system/test_chaostoolkit.py::test_violated_expectation_fails_the_experiment_even_if_the_hypothesis_strategy_is_during_method_only":
  [{verdict: violated, violated: [after split]}]
"system/test_chaostoolkit_activities.py::test_a_probe_that_raises_is_unknown_with_its_reason":
  [{verdict: inconclusive, unknown: [always], gaps: [expectation]}]
"system/test_chaostoolkit_activities.py::test_action_that_returns_false_is_unverified":
  [{verdict: inconclusive, unverified: [activity-1], gaps: [fault]}]
"system/test_chaostoolkit_activities.py::test_ctrl_c_during_activity_validation_exits_promptly_and_starts_nothing":
  [{verdict: inconclusive, gaps: [early_end, expectation]}]
"system/test_chaostoolkit_activities.py::test_ctrl_c_heals_faults_immediately_then_runs_rollbacks_and_leaves_no_process_behind":
  [{verdict: inconclusive, unverified: [stuck], gaps: [early_end, fault, expectation]}]
"system/test_chaostoolkit_activities.py::test_failed_rollback_exits_5_and_later_rollbacks_still_run":
  [{verdict: inconclusive, gaps: [heal, expectation]}]
"system/test_chaostoolkit_activities.py::test_hanging_activity_is_inconclusive_and_other_steps_stay_on_schedule":
  [{verdict: inconclusive, unverified: [stuck], gaps: [fault]}]
"system/test_chaostoolkit_activities.py::test_killing_the_worker_or_runner_leaves_no_activity_process[program]":
  [{verdict: inconclusive, unverified: [stuck], gaps: [fault]}]
"system/test_chaostoolkit_activities.py::test_probe_that_stops_responding_makes_the_run_inconclusive":
  [{verdict: inconclusive, unknown: [after split], gaps: [expectation]}]
"system/test_chaostoolkit_activities.py::test_probes_keep_running_while_the_final_heal_is_verified":
  [{verdict: inconclusive, unverified: [link-1], gaps: [fault]}]
"system/test_chaostoolkit_activities.py::test_third_party_extensions_work_as_steps_and_probes":
  [{verdict: violated, violated: [twice]}]
"system/test_churn_and_upgrade.py::test_upgrade_to_a_version_that_fails_to_start_is_unverified":
  [{verdict: inconclusive, unverified: [up], gaps: [command, fault]}]
"system/test_cloud_hosts.py::test_a_partition_bypassed_by_a_second_path_through_nat_is_not_verified[tcp-6s-ExternalDevnet]":
  [{verdict: inconclusive, unverified: [hit], gaps: [fault]}]
"system/test_cloud_hosts.py::test_a_partition_bypassed_by_a_second_path_through_nat_is_not_verified[tcp-900ms-ExternalDevnet]":
  [{verdict: inconclusive, unverified: [hit], gaps: [fault]}]
"system/test_cloud_hosts.py::test_a_partition_bypassed_by_a_second_path_through_nat_is_not_verified[udp-6s-ExternalDevnet]":
  [{verdict: inconclusive, unverified: [hit], gaps: [fault]}]
"system/test_cloud_hosts.py::test_a_partition_bypassed_by_short_connections_through_nat_is_not_verified[LoneDevnet]":
  [{verdict: inconclusive, unverified: [hit], gaps: [fault]}]
"system/test_cloud_hosts.py::test_a_partition_that_misses_the_public_addresses_is_not_verified":
  [{verdict: inconclusive, unverified: [hit], gaps: [fault]}]
"system/test_cloud_hosts.py::test_live_expectation_does_not_hold_until_a_nat_bypass_is_ruled_out[False]":
  [{verdict: inconclusive, unverified: [injected-1], gaps: [fault]}]
"system/test_cloud_hosts.py::test_udp_through_an_unknown_address_makes_the_run_inconclusive_only_on_a_peer_port[True-ExternalDevnet]":
  [{verdict: inconclusive, unverified: [hit], gaps: [fault]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[helper-deployment]":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[helper-fault]":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[helper-upgrade]":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[init-deployment]":
  [{verdict: inconclusive, unknown: [always], gaps: [early_end, container, expectation]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[node-deployment]":
  [{verdict: inconclusive, unknown: [always], gaps: [early_end, expectation]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[node-fault]":
  [{verdict: violated, violated: [always], unverified: [upgrade-2]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[node-upgrade]":
  [{verdict: violated, violated: [always], unverified: [upgrade-2]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[one_shot-deployment]":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[one_shot-fault]":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[one_shot-upgrade]":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[post_start-deployment]":
  [{verdict: inconclusive, unknown: [always], gaps: [early_end, container, expectation]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[post_start-fault]":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[post_start-upgrade]":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[pre_start-deployment]":
  [{verdict: inconclusive, unknown: [always], gaps: [early_end, container, expectation]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[pre_start-fault]":
  [{verdict: inconclusive, unknown: [always], unhealed: [kill-1], gaps: [heal, command, container, expectation]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[pre_start-upgrade]":
  [{verdict: inconclusive, unknown: [always], unverified: [upgrade-2], gaps: [command, container, fault, expectation]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[sidecar-deployment]":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[sidecar-fault]":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_failures.py::test_a_failure_of_any_container_or_hook_prevents_the_launch[sidecar-upgrade]":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_failures.py::test_a_service_that_outlasts_the_run_makes_it_inconclusive_if_it_fails_or_is_a_hung_task[fails]":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_failures.py::test_a_service_that_outlasts_the_run_makes_it_inconclusive_if_it_fails_or_is_a_hung_task[hangs]":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_failures.py::test_an_optional_dependency_or_helper_that_fails_is_a_container_failure_not_a_node_crash":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_failures.py::test_stop_hooks_run_at_the_teardown[fails]":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_failures.py::test_the_run_waits_for_the_first_result_of_a_container_health_check[fails]":
  [{verdict: inconclusive, gaps: [container]}]
"system/test_compose_starts.py::test_a_partition_applies_to_a_replaced_node_from_its_first_packet":
  [{verdict: inconclusive, gaps: [early_end]}]
"system/test_dashboard.py::test_each_panel_shows_the_expected_series_and_each_fault_is_annotated":
  [{verdict: inconclusive, unknown: [before faults, after faults], gaps: [early_end, expectation]}]
"system/test_dashboard.py::test_prometheus_fires_the_manuals_alert_on_the_first_violation_under_watch":
  [{verdict: violated, violated: [during alone]}]
"system/test_deploy.py::test_a_crash_during_the_deployment_makes_the_run_inconclusive":
  [{verdict: inconclusive, unknown: [always], gaps: [expectation]}]
"system/test_deploy.py::test_a_failed_pull_is_reported":
  [{verdict: inconclusive, unknown: [always], gaps: [early_end, expectation]}]
"system/test_deploy.py::test_a_node_exit_right_after_a_restart_counts_as_a_crash_with_a_custom_up_command[always]":
  [{verdict: violated, violated: [always]}]
"system/test_deploy.py::test_a_node_exit_right_after_a_restart_counts_as_a_crash_with_a_custom_up_command[no]":
  [{verdict: violated, violated: [always]}]
"system/test_deploy.py::test_a_node_exit_right_after_an_upgrade_counts_as_a_crash":
  [{verdict: violated, violated: [always]}]
"system/test_deploy.py::test_a_restart_policy_does_not_hide_a_crash[restart]":
  [{verdict: violated, violated: [always]}]
"system/test_deploy.py::test_a_restart_policy_does_not_hide_a_crash[upgrade]":
  [{verdict: violated, violated: [always]}]
"system/test_deploy.py::test_ctrl_c_during_a_wipe_leaves_no_undo_record":
  [{verdict: inconclusive, unverified: [restart-1, restart-2], gaps: [early_end, fault]}]
"system/test_deploy.py::test_ctrl_c_while_a_node_is_down_leaves_no_fault":
  [{verdict: inconclusive, unknown: [always], unverified: [kill-1], gaps: [early_end, fault, expectation]}]
"system/test_deploy.py::test_node_crash_during_deployment_is_reported_and_the_failed_network_can_be_kept":
  [{verdict: inconclusive, unknown: [always], gaps: [early_end, expectation]}]
"system/test_deploy.py::test_nothing_remains_after_a_signal[deploying-SIGINT]":
  [{verdict: inconclusive, unknown: [always], gaps: [early_end, expectation]}]
"system/test_deploy.py::test_nothing_remains_after_a_signal[fault-SIGINT]":
  [{verdict: inconclusive, unknown: [always], unverified: [pause-1], gaps: [early_end, fault, expectation]}]
"system/test_deploy.py::test_the_shipped_gate_passes_for_a_good_image_and_fails_for_a_faulty_image[faulty]":
  [{verdict: violated, violated: [during headless]}, {verdict: violated, violated: [during headless]}, {verdict: violated, violated: [during headless]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[accepts-before-storing]":
  [{verdict: violated, violated: [always]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[accepts-the-future]":
  [{verdict: violated, violated: [always], unknown: [during ahead, after ahead]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[applies-twice]":
  [{verdict: violated, violated: [always]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[backs-off-too-far]":
  [{verdict: violated, violated: [after split]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[bans-for-ever]":
  [{verdict: violated, violated: [after faults]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[corrupts-its-state]":
  [{verdict: violated, violated: [after rolling]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[counts-only-the-present]":
  [{verdict: violated, violated: [always], unknown: [during three, after three]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[crashes-on-clock-jump]":
  [{verdict: violated, violated: [always], unknown: [during ahead, after ahead]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[finality-goes-back]":
  [{verdict: violated, violated: [always], unknown: [during too_many, after some, after too_many], unverified: [too_many]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[finalizes-without-quorum]":
  [{verdict: violated, violated: [always], unknown: [during split 2, after split]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[forgets-peers]":
  [{verdict: violated, violated: [after split]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[forks-for-ever]":
  [{verdict: violated, violated: [after split]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[hangs-after-heal]":
  [{verdict: violated, violated: [after split], unknown: [always]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[keeps-skewed-clock]":
  [{verdict: violated, violated: [after ahead]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[loses-its-disk]":
  [{verdict: violated, violated: [always]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[loses-transactions]":
  [{verdict: violated, violated: [always]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[never-syncs]":
  [{verdict: violated, violated: [after alone]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[refuses-newer]":
  [{verdict: violated, violated: [during upgrade]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[stalls-when-paused]":
  [{verdict: violated, violated: [after asleep]}]
"system/test_devnet_bugs.py::test_known_bug_is_caught_by_its_scenario_with_the_documented_reason[trusts-the-boot-node]":
  [{verdict: violated, violated: [during no_boot, after no_boot]}]
"system/test_early_end.py::test_run_ends_early_when_the_verdict_is_certain[arguments1-1-violated-conflict in]":
  [{verdict: violated, violated: [always], unknown: [after split]}]
"system/test_early_end.py::test_run_ends_early_when_the_verdict_is_certain[arguments2-1-violated-conflict in]":
  [{verdict: violated, violated: [always], unknown: [after split]}]
"system/test_evm_workload.py::test_chain_that_forgets_everything_loses_writes_but_serves_again":
  [{verdict: violated, violated: [always]}]
"system/test_exit_codes.py::test_held_exits_0_and_violated_exits_1[1]":
  [{verdict: violated, violated: [after crash]}]
"system/test_exit_codes.py::test_network_that_fails_to_start_exits_4[dead unasked]":
  [{verdict: inconclusive, unknown: [before faults], gaps: [early_end, expectation]}]
"system/test_exit_codes.py::test_network_that_fails_to_start_exits_4[ends at once]":
  [{verdict: inconclusive, unknown: [before faults], gaps: [early_end, expectation]}]
"system/test_exit_codes.py::test_network_that_fails_to_start_exits_4[error before usage]":
  [{verdict: inconclusive, unknown: [before faults], gaps: [early_end, expectation]}]
"system/test_exit_codes.py::test_network_that_fails_to_start_exits_4[never listens]":
  [{verdict: inconclusive, unknown: [before faults], gaps: [early_end, expectation]}]
"system/test_exit_codes.py::test_network_that_fails_to_start_exits_4[never logs]":
  [{verdict: inconclusive, unknown: [before faults], gaps: [early_end, expectation]}]
"system/test_exit_codes.py::test_network_that_fails_to_start_exits_4[no program]":
  [{verdict: inconclusive, unknown: [before faults], gaps: [early_end, expectation]}]
"system/test_exit_codes.py::test_run_of_several_scenarios_exits_with_the_worst_result":
  [{verdict: violated, violated: [always]}]
"system/test_exit_codes.py::test_unreached_steady_state_exits_3_without_injecting_faults":
  [{verdict: inconclusive, unknown: [before faults], gaps: [early_end, expectation]}]
"system/test_explore.py::test_a_failed_recovery_in_a_multi_round_trial_is_traced_to_its_schedule":
  [{verdict: violated, violated: [after faults]}, {verdict: violated, violated: [after faults]}, {verdict: violated, violated: [after faults]}, {verdict: violated, violated: [after faults]}, {verdict: violated, violated: [after faults]}]
"system/test_explore.py::test_known_bug_is_found_shrunk_and_confirmed":
  [{verdict: violated, violated: [after faults]}, {verdict: violated, violated: [after faults]}, {verdict: violated, violated: [after faults]}, {verdict: violated, violated: [after faults]}, {verdict: violated, violated: [after faults]}, {verdict: violated, violated: [after faults]}, {verdict: violated, violated: [after faults]}, {verdict: violated, violated: [after faults]}]
"system/test_fault_effects.py::test_a_twins_fault_is_verified_only_if_the_twin_reaches_the_nodes_on_its_side[peers1-3]":
  [{verdict: inconclusive, unverified: [double], gaps: [fault]}]
"system/test_fault_effects.py::test_fault_is_not_verified_if_it_affects_no_traffic_or_misses_its_planned_time":
  [{verdict: inconclusive, unverified: [only_listening, other_link, never_queried, past_epoch], gaps: [fault]}]
"system/test_faults_briefly_removed.py::test_briefly_disabled_partition_and_link_rules_are_detected":
  [{verdict: inconclusive, unverified: [apart, slow], gaps: [fault]}]
"system/test_faults_briefly_removed.py::test_briefly_flushed_rules_in_an_attached_node_namespace_are_detected":
  [{verdict: inconclusive, unverified: [apart, slow, names], gaps: [fault]}]
"system/test_faults_briefly_removed.py::test_briefly_lifted_cgroup_limits_are_detected":
  [{verdict: inconclusive, unverified: [weak, small], gaps: [fault]}]
"system/test_faults_briefly_removed.py::test_removed_nfqueue_rule_disproves_only_the_link_fault":
  [{verdict: inconclusive, unverified: [slow], gaps: [fault]}]
"system/test_faults_observed_externally.py::test_one_way_cut_blocks_only_one_direction":
  [{verdict: inconclusive, gaps: [early_end]}]
"system/test_faults_removed_externally.py::test_agent_killed_mid_run_is_inconclusive_and_leaves_nothing_behind[agent]":
  [{verdict: inconclusive, unknown: [after split], gaps: [early_end, fault, expectation]}]
"system/test_faults_removed_externally.py::test_agent_killed_mid_run_is_inconclusive_and_leaves_nothing_behind[outer]":
  [{verdict: inconclusive, unknown: [after split], gaps: [early_end, fault, expectation]}]
"system/test_faults_removed_externally.py::test_externally_flushed_rules_are_reported_with_the_time_range":
  [{verdict: inconclusive, unknown: [during split], unverified: [split], gaps: [fault, expectation]}]
"system/test_faults_removed_externally.py::test_externally_reverted_pause_kill_and_clock_skew_are_detected":
  [{verdict: inconclusive, unverified: [asleep, gone, ahead], gaps: [fault]}]
"system/test_faults_removed_externally.py::test_fault_is_unverified_if_the_monitor_process_is_killed":
  [{verdict: inconclusive, unknown: [after split], unverified: [split], gaps: [fault, expectation]}]
"system/test_faults_removed_externally.py::test_interruption_of_a_partition_is_reported_even_if_its_nftables_rules_are_restored":
  [{verdict: inconclusive, unverified: [split], gaps: [fault]}]
"system/test_faults_removed_externally.py::test_run_aborts_if_the_agents_send_no_samples_for_too_long":
  [{verdict: inconclusive, gaps: [early_end, fault]}]
"system/test_gate.py::test_gate_fails_on_a_bug_while_its_control_trials_hold":
  [{verdict: violated, violated: [after split]}]
"system/test_hostile_input.py::test_malicious_node_cannot_control_the_terminal_run_code_or_read_secrets":
  [{verdict: violated, violated: [always]}]
"system/test_interruption.py::test_ctrl_c_in_a_terminal_signals_only_the_runner":
  [{verdict: inconclusive, unknown: [during split, after split, always], gaps: [early_end, expectation]}]
"system/test_interruption.py::test_second_sigint_exits_promptly_and_leaves_nothing_behind":
  [{verdict: inconclusive, unknown: [during split, after split, always], unverified: [split, gone, asleep], gaps: [early_end, fault, expectation]}]
"system/test_interruption.py::test_sigint_before_the_steady_state_exits_cleanly":
  [{verdict: inconclusive, unknown: [before faults], gaps: [early_end, expectation]}]
"system/test_interruption.py::test_sigint_in_the_last_window_exits_4_and_keeps_the_fault_evidence":
  [{verdict: inconclusive, gaps: [early_end]}]
"system/test_interruption.py::test_sigkill_of_the_runner_or_an_agent_process_leaves_nothing_behind[agent]":
  [{verdict: inconclusive, unknown: [during split, after split, always], unverified: [split, gone, asleep], gaps: [early_end, fault, expectation]}]
"system/test_interruption.py::test_sigkill_of_the_runner_or_an_agent_process_leaves_nothing_behind[first]":
  [{verdict: inconclusive, unknown: [during split, after split, always], unverified: [split, gone, asleep], gaps: [early_end, fault, expectation]}]
"system/test_interruption.py::test_sigkill_of_the_runner_or_an_agent_process_leaves_nothing_behind[outer]":
  [{verdict: inconclusive, unknown: [during split, after split, always], unverified: [split, gone, asleep], gaps: [early_end, fault, expectation]}]
"system/test_interruption.py::test_signal_during_a_fault_heals_and_exits_cleanly[SIGHUP]":
  [{verdict: inconclusive, unknown: [during split, after split, always], gaps: [early_end, expectation]}]
"system/test_interruption.py::test_signal_during_a_fault_heals_and_exits_cleanly[SIGINT]":
  [{verdict: inconclusive, unknown: [during split, after split, always], gaps: [early_end, expectation]}]
"system/test_interruption.py::test_signal_during_a_fault_heals_and_exits_cleanly[SIGTERM]":
  [{verdict: inconclusive, unknown: [during split, after split, always], gaps: [early_end, expectation]}]
"system/test_interruption.py::test_sigterm_during_network_startup_exits_cleanly":
  [{verdict: inconclusive, unknown: [before faults], gaps: [early_end, expectation]}]
"system/test_interruption.py::test_sigterm_right_after_creating_the_run_directory_exits_4":
  [{verdict: inconclusive, unknown: [during split, after split, always], gaps: [early_end, expectation]}]
"system/test_interruption.py::test_stopped_runner_loses_its_lease_and_the_network_heals":
  [{verdict: inconclusive, unknown: [after split, always], gaps: [early_end, expectation]}]
"system/test_link_dns_and_resource_faults.py::test_connection_reset_is_verified_but_ineffective_dns_and_memory_faults_are_unverified":
  [{verdict: inconclusive, unverified: [names, small], gaps: [fault]}]
"system/test_link_dns_and_resource_faults.py::test_cpu_quota_on_an_idle_node_is_unverified":
  [{verdict: inconclusive, unverified: [idle], gaps: [fault]}]
"system/test_link_dns_and_resource_faults.py::test_flushed_link_rules_disprove_the_fault":
  [{verdict: inconclusive, unverified: [bad], gaps: [fault]}]
"system/test_link_dns_and_resource_faults.py::test_link_dns_and_reset_faults_apply_to_an_attached_network":
  [{verdict: inconclusive, unverified: [names], gaps: [fault]}]
"system/test_lying_agents.py::test_false_fault_report_never_yields_held[early]":
  [{verdict: inconclusive, unverified: [oneway, gone, asleep, ahead, fast, lossy, slow, narrow, names, full, small, weak, churn], unhealed: [asleep, up], gaps: [heal, fault]}]
"system/test_lying_agents.py::test_false_fault_report_never_yields_held[idle]":
  [{verdict: inconclusive, unverified: [oneway, gone, asleep, ahead, fast, lossy, slow, narrow, names, full, small, weak, up, churn, again, join], unhealed: [ahead, fast], gaps: [heal, fault]}]
"system/test_lying_agents.py::test_false_fault_report_never_yields_held[late]":
  [{verdict: inconclusive, unverified: [oneway, gone, asleep, ahead, fast, lossy, slow, narrow, names, full, small, weak, up, churn, again, join], unhealed: [gone, asleep, ahead, fast, lossy, slow, names, full, small, weak, up, churn], gaps: [heal, fault]}]
"system/test_lying_agents.py::test_false_fault_report_never_yields_held[stays]":
  [{verdict: inconclusive, unverified: [names, small, churn], unhealed: [oneway, gone, asleep, ahead, fast, lossy, slow, narrow, names, full, small, weak, up, churn], gaps: [heal, fault]}]
"system/test_lying_agents.py::test_false_fault_report_never_yields_held[wrong]":
  [{verdict: inconclusive, unverified: [oneway, gone, asleep, ahead, fast, lossy, slow, narrow, names, full, small, weak, up, churn, again, join], gaps: [fault]}]
"system/test_lying_agents.py::test_false_fault_report_on_a_blockchain_network_never_yields_held[idle]":
  [{verdict: inconclusive, unverified: [split, up, reset], gaps: [fault]}]
"system/test_lying_agents.py::test_false_fault_report_on_a_blockchain_network_never_yields_held[late]":
  [{verdict: inconclusive, unverified: [split, up, reset], unhealed: [up], gaps: [heal, fault]}]
"system/test_lying_agents.py::test_false_fault_report_on_a_blockchain_network_never_yields_held[wrong]":
  [{verdict: inconclusive, unverified: [split, up, reset], gaps: [fault]}]
"system/test_lying_agents.py::test_false_fault_report_on_attached_nodes_never_yields_held[early]":
  [{verdict: inconclusive, unverified: [oneway, gone, asleep, ahead, lossy, slow, names, small], unhealed: [asleep], gaps: [heal, fault]}]
"system/test_lying_agents.py::test_false_fault_report_on_attached_nodes_never_yields_held[idle]":
  [{verdict: inconclusive, unverified: [oneway, gone, asleep, ahead, lossy, slow, names, small, again, reset], unhealed: [ahead], gaps: [heal, fault]}]
"system/test_lying_agents.py::test_false_fault_report_on_attached_nodes_never_yields_held[late]":
  [{verdict: inconclusive, unverified: [oneway, gone, asleep, ahead, lossy, slow, names, small, again, reset], unhealed: [asleep], gaps: [heal, fault]}]
"system/test_lying_agents.py::test_false_fault_report_on_attached_nodes_never_yields_held[stays]":
  [{verdict: inconclusive, unverified: [names, small], unhealed: [oneway, gone, asleep, ahead, lossy, slow, names, small], gaps: [heal, fault]}]
"system/test_lying_agents.py::test_false_fault_report_on_attached_nodes_never_yields_held[wrong]":
  [{verdict: inconclusive, unverified: [oneway, gone, asleep, ahead, lossy, slow, names, small, again, reset], gaps: [fault]}]
"system/test_lying_agents.py::test_faults_of_an_honest_agent_are_verified":
  [{verdict: inconclusive, unverified: [names, small], gaps: [fault]}]
"system/test_lying_agents.py::test_faults_of_an_honest_agent_on_attached_nodes_are_verified":
  [{verdict: inconclusive, unverified: [names, small], gaps: [fault]}]
"system/test_lying_agents.py::test_samples_that_omit_half_of_the_nodes_never_yield_held":
  [{verdict: inconclusive, unknown: [always, after split], gaps: [expectation]}]
"system/test_lying_agents.py::test_stale_samples_do_not_count_as_agreement":
  [{verdict: inconclusive, unknown: [always, after split], gaps: [expectation]}]
"system/test_lying_agents.py::test_stale_samples_do_not_count_as_recovery":
  [{verdict: inconclusive, unknown: [always, after split], gaps: [expectation]}]
"system/test_manual_injection.py::test_kept_network_does_not_resume_the_timeline_of_an_aborted_run":
  [{verdict: inconclusive, unverified: [nap], gaps: [early_end, fault, expectation]}]
"system/test_manual_injection.py::test_network_of_a_violated_run_can_be_kept_running_until_a_signal":
  [{verdict: violated, violated: [always]}]
"system/test_network_setup.py::test_a_step_that_runs_out_of_time_shows_its_last_error[earlier error]":
  [{verdict: inconclusive, unknown: [before faults], gaps: [early_end, expectation]}]
"system/test_network_setup.py::test_a_step_that_runs_out_of_time_shows_its_last_error[no output]":
  [{verdict: inconclusive, unknown: [before faults], gaps: [early_end, expectation]}]
"system/test_network_setup.py::test_a_step_that_runs_out_of_time_shows_its_last_error[own output]":
  [{verdict: inconclusive, unknown: [before faults], gaps: [early_end, expectation]}]
"system/test_network_setup.py::test_failed_setup_step_ends_the_run_and_shows_its_last_output_line":
  [{verdict: inconclusive, unknown: [before faults], gaps: [early_end, expectation]}]
"system/test_network_setup.py::test_setup_step_is_retried_until_it_succeeds_or_times_out":
  [{verdict: inconclusive, unknown: [before faults], gaps: [early_end, expectation]}]
"system/test_python_api.py::test_failures_raise_typed_errors_and_a_caught_violation_stays_in_the_verdict":
  [{verdict: violated, violated: [expect-1]}]
"system/test_python_api.py::test_the_network_is_healed_when_the_caller_is_interrupted[killed]":
  [{verdict: inconclusive, unknown: [always], unverified: [injected-1], gaps: [early_end, fault, expectation]}]
"system/test_python_api.py::test_the_network_is_healed_when_the_caller_is_interrupted[network]":
  [{verdict: inconclusive, unknown: [always], unverified: [injected-1], gaps: [early_end, fault, expectation]}]
"system/test_python_api.py::test_the_network_is_healed_when_the_caller_is_interrupted[run]":
  [{verdict: inconclusive, unknown: [after split], gaps: [early_end, expectation]}]
"system/test_python_api.py::test_the_pytest_plug_in_fails_violated_and_inconclusive_runs":
  [{verdict: violated, violated: [always]}]
"system/test_readiness.py::test_failed_setup_of_a_wiped_node_ends_the_run":
  [{verdict: inconclusive, unknown: [after faults], unverified: [pause-2], gaps: [early_end, fault, expectation]}]
"system/test_register_workload.py::test_register_workload_through_a_client_program_detects_a_non_linearizable_store[a store per node]":
  [{verdict: violated, violated: [always]}]
"system/test_report_logs.py::test_a_panic_is_quoted_in_the_output_and_timestamped_in_the_report":
  [{verdict: violated, violated: [always, after crash]}]
"system/test_scenario_language.py::test_abort_condition_heals_immediately_and_exits_4":
  [{verdict: inconclusive, unknown: [after alone], gaps: [early_end, expectation]}]
"system/test_scenario_language.py::test_rolling_restart_stops_if_the_condition_for_the_next_node_is_not_met_in_time":
  [{verdict: inconclusive, gaps: [early_end]}]
"system/test_scenario_language.py::test_run_that_exceeds_its_time_limit_heals_and_exits_4[limits]":
  [{verdict: inconclusive, unknown: [after alone], gaps: [early_end, expectation]}]
"system/test_scenario_language.py::test_run_that_exceeds_its_time_limit_heals_and_exits_4[option]":
  [{verdict: inconclusive, unknown: [after alone], gaps: [early_end, expectation]}]
"system/test_scenario_language.py::test_supervisor_restarts_crashed_nodes_but_not_a_killed_node":
  [{verdict: violated, violated: [always]}]
"system/test_scenario_language.py::test_unmet_trigger_is_inconclusive_and_the_reason_names_the_condition":
  [{verdict: inconclusive, unknown: [after crash], gaps: [early_end, expectation]}]
"system/test_secret_redaction.py::test_no_output_has_any_part_of_a_credential":
  [{verdict: violated, violated: [always, always 2]}]
"system/test_ssh_host_failures.py::test_host_reboot_makes_the_run_inconclusive":
  [{verdict: inconclusive, unknown: [during split, during split 2, after split, always], unverified: [split], gaps: [host, fault, expectation]}]
"system/test_stops.py::test_a_program_under_a_wrapper_finishes_its_stop_although_the_kill_ends_first":
  [{verdict: violated, violated: [always], unverified: [kill-1]}]
"system/test_stops.py::test_an_interrupted_run_does_not_leave_an_existing_node_stopping":
  [{verdict: inconclusive, unverified: [kill-2], gaps: [early_end, fault]}]
"system/test_stops.py::test_stops_on_docker_use_the_grace_period_of_compose":
  [{verdict: violated, violated: [always]}]
"system/test_stops.py::test_stops_on_the_local_driver":
  [{verdict: violated, violated: [always]}]
"system/test_storage_faults.py::test_storage_fault_is_verified_only_if_the_node_triggers_it":
  [{verdict: inconclusive, unverified: [crash_point-10, crash_point-11, fsync-12, fsync-13], gaps: [fault]}]
"system/test_supervised.py::test_a_start_that_fails_between_two_polls_prevents_a_held_verdict[kill-crashes once]":
  [{verdict: violated, violated: [always]}]
"system/test_supervised.py::test_a_start_that_fails_between_two_polls_prevents_a_held_verdict[restart-crashes once]":
  [{verdict: violated, violated: [always]}]
"system/test_systemd.py::test_a_stop_has_the_timeout_of_its_unit_and_reports_a_fatal_signal":
  [{verdict: violated, violated: [always]}]
"system/test_systemd.py::test_a_unit_that_crashes_at_its_start_prevents_a_held_verdict[and fails the start command]":
  [{verdict: violated, violated: [always], unknown: [after crash]}]
"system/test_systemd.py::test_a_unit_that_crashes_at_its_start_prevents_a_held_verdict[once after a restart]":
  [{verdict: violated, violated: [always], unknown: [after crash]}]
"system/test_systemd.py::test_a_unit_that_crashes_at_its_start_prevents_a_held_verdict[once]":
  [{verdict: violated, violated: [always], unknown: [after crash]}]
"system/test_timeline.py::test_every_change_is_requested_at_its_planned_time":
  [{verdict: inconclusive, unverified: [f1], gaps: [fault]}]
"system/test_timeline.py::test_slow_fault_does_not_delay_later_faults":
  [{verdict: inconclusive, gaps: [forced_stop]}]
"system/test_two_hosts.py::test_active_faults_are_reapplied_to_a_node_that_moves_mid_run":
  [{verdict: inconclusive, unverified: [still], gaps: [early_end, fault, expectation]}]
"system/test_unresponsive_nodes.py::test_nodes_stopped_externally_with_sigstop_violate_recovery":
  [{verdict: violated, violated: [after split]}]
"system/test_watch.py::test_watch_command_injects_no_fault_into_an_unhealthy_network_heals_on_sigterm_and_can_be_resumed":
  [{verdict: inconclusive, unknown: [before faults, after apart], gaps: [early_end, expectation]}, {verdict: inconclusive, unknown: [before faults, after apart], gaps: [early_end, expectation]}]
"system/test_workload.py::test_lost_writes_and_corrupted_values_are_violations[corrupt@n2:restart-another value at n2]":
  [{verdict: violated, violated: [always, always 2]}]
"system/test_workload.py::test_lost_writes_and_corrupted_values_are_violations[lose:restart-is missing at n1]":
  [{verdict: violated, violated: [always, always 2]}]
