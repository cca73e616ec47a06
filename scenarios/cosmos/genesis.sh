#!/bin/sh
# genesis.sh PROGRAM FOLDER NAME...: create a home folder for each validator in FOLDER, with a common genesis.
set -eu
chain=$1 folder=$2
shift 2
first=$folder/$1
mkdir -p "$folder/gentx"
for name; do
  home=$folder/$name
  "$chain" init "$name" --chain-id trial --home "$home" 2>/dev/null
  "$chain" keys add validator --no-backup --keyring-backend test --home "$home"
  account=$("$chain" keys show validator --address --keyring-backend test --home "$home")
  "$chain" genesis add-genesis-account "$account" 2000000000stake --home "$first"
  [ "$home" = "$first" ] || cp "$first/config/genesis.json" "$home/config"
  "$chain" genesis gentx validator 1000000000stake --chain-id trial --keyring-backend test --home "$home" \
    --ip 127.0.0.1 --output-document "$folder/gentx/$name.json"
  sed -i 's/^timeout_commit = .*/timeout_commit = "1s"/' "$home/config/config.toml"
done
"$chain" genesis collect-gentxs --gentx-dir "$folder/gentx" --home "$first" 2>/dev/null
sed -i -e 's/"voting_period": "[^"]*"/"voting_period": "15s"/' \
  -e 's/"expedited_voting_period": "[^"]*"/"expedited_voting_period": "10s"/' "$first/config/genesis.json"
shift
for name; do cp "$first/config/genesis.json" "$folder/$name/config"; done
