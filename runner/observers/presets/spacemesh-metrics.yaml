about: >-
  go-spacemesh 1.7, through its metrics (--metrics). List it after 'spacemesh' or 'spacemesh-grpc'. 'verified' is the
  number of the last layer that Tortoise has verified, which the API's status VERIFIED does not show. 'finalized' is the
  same number, so that the standard checks require it to rise. Self-healing can still revert a verified layer.
source: tortoise/metrics.go in https://github.com/spacemeshos/go-spacemesh
tried: live
ran_against: go-spacemesh 1.7.6
observe:
  - prometheus: /metrics
    every: 2s
    timeout: 3s
    ports: {metrics: 1010}
    facts:
      verified: spacemesh_tortoise_state_layers{kind="verified"}
      finalized: spacemesh_tortoise_state_layers{kind="verified"}
