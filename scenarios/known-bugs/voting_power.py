"""Sets the first validator's voting power in a CometBFT genesis file: voting_power.py GENESIS POWER."""

import json
import sys
from pathlib import Path

file = Path(sys.argv[1])
genesis = json.loads(file.read_text())
genesis["validators"][0]["power"] = sys.argv[2]
file.write_text(json.dumps(genesis))
