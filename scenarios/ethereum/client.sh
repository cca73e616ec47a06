#!/bin/sh
# Usage: client.sh cl|vc PARTICIPANT. Participant 4 runs Lodestar, and the others run Prysm.
set -eu
first=$((4 * ($2 - 1)))
case $1$2 in
cl4)
    exec lodestar beacon --paramsFile "$RUN/chain.yaml" --presetFile "$RUN/chain.yaml" --dataDir "$DATA" \
        --genesisStateFile "$RUN/genesis.ssz" --execution.urls "http://$EL:8551" --jwtSecret "$RUN/jwt" --eth1=false \
        --rest.address 0.0.0.0 --rest.port 5052 --listenAddress "$CL" --port 13000 --persistNetworkIdentity \
        --discv5=false --subscribeAllSubnets --network.allowPublishToZeroPeers --disableLightClientServer ;;
vc4)
    exec lodestar validator --paramsFile "$RUN/chain.yaml" --presetFile "$RUN/chain.yaml" --dataDir "$DATA" \
        --beaconNodes "http://$CL:5052" --interopIndexes "$first..$((first + 3))" ;;
cl*)
    exec beacon-chain --config-file beacon-chain.conf --chain-config-file "$RUN/chain.yaml" --datadir "$DATA" \
        --genesis-state "$RUN/genesis.ssz" --sync-from head --execution-endpoint "http://$EL:8551" --jwt-secret "$RUN/jwt" \
        --rpc-host "$CL" --p2p-priv-key "$DATA/node.key" --p2p-local-ip "$CL" --peer "$PEERS" --bootstrap-node= ;;
vc*)
    exec validator --config-file validator.conf --chain-config-file "$RUN/chain.yaml" --datadir "$DATA" \
        --beacon-rpc-provider "$CL:4000" --interop-num-validators 4 --interop-start-index "$first" ;;
esac
