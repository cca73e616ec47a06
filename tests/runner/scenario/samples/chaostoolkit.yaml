seatrial: 2
about: Activities and probes of Chaos Toolkit. Their syntax is kept as it is, dollars and all.
parameters: {lasting: 5s, worker: worker-3, region: eu}
network: {driver: local, nodes: {count: 5, use: devnet}}
chaostoolkit:
  configuration:
    base: http://127.0.0.1:9090
    token: {type: env, key: API_TOKEN, default: "$none"}
  secrets: {cluster: {password: {type: env, key: PASSWORD}}}
  controls:
    - {name: traced, provider: {type: python, module: chaostracing.control}}
  rollbacks:
    - {name: uncordon, provider: {type: process, path: echo, arguments: "uncordon ${worker}"}}
    - {type: action, provider: {type: http, url: "${base}/reset", method: POST}}
define:
  answers: {probe: {name: api, tolerance: [200, 204], provider: {type: http, url: "${base}/health", timeout: 3}}}
timeline:
  - {at: 10s, for: $lasting, partition: halves, name: split}
  - at: split + 1s
    name: drain
    activity:
      provider:
        type: python
        module: chaosk8s.node.actions
        func: cordon_node
        arguments: {name: "${worker}", cost: "$$5 and $more", path: $.status.phase, none: null}
        secrets: [cluster]
        configuration: [region]
  - at: end of drain + 2s
    activity: {type: probe, name: pods, timeout: 5, provider: {type: process, path: echo}, pauses: {after: 1}}
  - {when: {probe: {name: ready, tolerance: true, provider: {type: python, module: os.path, func: exists}}}, within: 30s, kill: n1, for: 5s}
expect:
  - {before: faults, that: [connected, answers]}
  - after: split
    within: 10s
    that:
      - connected
      - probe:
          name: rate
          tolerance: {type: jsonpath, path: "$.data[*].value", count: 1}
          provider: {type: http, url: "http://127.0.0.1:9090/api/v1/query?query=up$"}
abort:
  - {when: {not: {probe: {name: budget, tolerance: {type: range, range: [0, 5]}, provider: {type: process, path: ./budget.sh}}}}}
