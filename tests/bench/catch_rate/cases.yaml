# 'symptom' is searched in "TRIAL: CHECK: REASON" of each violated check, and 'log' in that trial's node logs.

# A planted bug declares its symptom in its own scenario. In the gate's scenarios, another check can report it first.
planted:
  refuses-newer: {symptom: '(mixed|upgrade).*: (connected|available): ', log: unsupported version}
  stalls-when-paused: {symptom: 'pause.*: (available|progress): .*finalized did not'}

# Each takes the network, parameters and workload of its file in scenarios/known-bugs, but not its faults or their deadline.
# 'fixed' is a release without any listed defect. 'idle' adds the waiver that the gate asks for if no height rises and no write is read back.
real:
  cometbft-blocksync: {symptom: '(available|progress): .*finalized did not', fixed: 0.38.26}
  consul-disk-stall: {symptom: 'stall.*: available: ', idle: true}
  consul-node-id: {symptom: 'no_crash: ', log: uuid string is wrong length, idle: true}
  etcd-alarm-list: {symptom: 'no_crash: ', log: failed to recover v3 backend from snapshot, idle: true, fixed: 3.5.30}
  etcd-compaction-kill: {symptom: 'never_back: ', log: 'store.index: compact', idle: true, fixed: 3.5.30}
  etcd-defrag-full: {symptom: 'no_crash: ', log: defrag, idle: true, fixed: 3.5.30}
  etcd-defrag-kill: {symptom: 'agree: ', log: defrag, idle: true, fixed: 3.5.30}
  etcd-early-ack: {symptom: 'nothing_lost: ', fixed: 3.5.30}
  etcd-lease-revoked: {symptom: '(stall|leader).*: (nothing_lost|progress|serves): ', log: lease not found, fixed: 3.5.30}
  etcd-removal-status: {symptom: 'no_crash: ', log: failed to find local ID in cluster members, idle: true}
  geth-clique-deadlock: {symptom: 'agree: head differs'}
  litecoin-settings: {symptom: '(no_crash|up): ', log: Unable to parse settings file}
  nats-blackout: {symptom: 'crash-all.*: (nothing_lost: .*missing at s1, s2, s3|serves: s1 0%.*s2 0%.*s3 0%)'}
  nats-catchup: {symptom: 'agree: .*behind the highest', log: Expected first catchup entry to be a snapshot}
  nats-deposed: {symptom: '(isolate|partition|long|pause).*: nothing_lost: '}
  pysyncobj-deposed: {symptom: '(isolate|partition|long).*: progress: .*height did not rise'}
  pysyncobj-forgotten-term: {symptom: '(crash|restart).*: (nothing_lost|linearizable): '}
  pysyncobj-snapshot: {symptom: '(isolate|partition|long).*: nothing_lost: .*missing at n1, n2, n3'}
  zookeeper-log-gap: {symptom: 'nothing_lost: ', log: Use txnlog and committedLog}
  zookeeper-snapshot: {symptom: 'no_crash: ', log: 'No snapshot found, but there are log entries', idle: true}

# Each mistake adds one option to the nodes' command, or one variable to their environment.
misconfigured:
  etcd:
    folder: known-bugs
    network: etcd.yaml
    parameters: {version: 3.5.30, flag: --logger=zap}
    workload: {send: etcd, rate: 20/s}
    mistakes:
      without-fsync: {option: --unsafe-no-fsync, symptom: 'power-loss: (nothing_lost|no_crash|up): '}
      force-new-cluster: {option: --force-new-cluster, symptom: '(nothing_lost|agree|connected|no_crash): ', log: forcing restart member}
      slow-election: {option: --election-timeout=50000, symptom: '(available|progress): '}
      tight-quota: {option: --quota-backend-bytes=1500000, symptom: '(overload|large-values): (available|progress|serves): ', log: 'etcdserver: no space'}
      small-quota: {option: --quota-backend-bytes=200000, symptom: '(available|progress|serves): ', log: 'etcdserver: no space'}
  cometbft:
    folder: cometbft
    network: network.yaml
    mistakes:
      in-memory: {option: --db_backend=memdb, symptom: '(never_back|nothing_lost|no_crash): |it is at 0, and had reached'}
      double-sign-check: {option: --consensus.double_sign_check_height=10, symptom: 'no_crash: ', log: found signature from the same key}
      slow-proposal: {env: {CMT_CONSENSUS_TIMEOUT_PROPOSE: 5m}, symptom: '(available|progress): '}
  redis:
    folder: redis
    network:  # one server, because a failover loses writes by design
      driver: local
      observe: {command: [redis-cli, info], facts: {role: role}}
      nodes: {count: 1, run: [redis-server, --dir, $data, --appendonly, 'yes', --appendfsync, always], ready: {port: 6379}}
    workload:
      send: {program: [python3, ./client.py]}
      find: {program: [python3, ./client.py], value: $number, within: 10s}
      rate: 30/s
    mistakes:
      without-fsync: {option: --appendfsync no, symptom: 'power-loss: nothing_lost: '}
      without-log: {option: --appendonly no, symptom: 'nothing_lost: '}
      fsync-each-second: {option: --appendfsync everysec, symptom: 'power-loss: nothing_lost: '}
