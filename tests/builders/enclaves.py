"""Containers with the names and labels that Kurtosis gives the services of ethereum-package."""

from hashlib import sha256

CUSTOM = "com.kurtosistech.custom.ethereum-package."
CLIENT_TYPES = {"el": "execution", "cl": "beacon", "vc": "validator"}


def service(enclave: str, name: str, index: int | None = None, ports: str = "") -> tuple[str, dict[str, str]]:
    """Return a service's container name and labels. ``index`` is the ``node-index`` of a client."""
    uuid = sha256(f"{enclave}/{name}".encode()).hexdigest()[:32]
    labels = {
        "com.kurtosistech.app-id": "kurtosis",
        "com.kurtosistech.container-type": "user-service",
        "com.kurtosistech.enclave-name": enclave,
        "com.kurtosistech.id": name,
        "com.kurtosistech.guid": uuid,
        "com.kurtosistech.ports": ports,
        "kurtosis_service_uuid": uuid,
        "traefik.enable": "true",
    }
    if index is not None:
        labels |= {CUSTOM + "client-type": CLIENT_TYPES[name[:2]], CUSTOM + "node-index": str(index)}
    return f"{name}--{uuid}", labels


def participants(enclave: str, beacons: list[str]) -> list[tuple[str, dict[str, str]]]:
    """Return the services of one participant per beacon client. Teku has no separate validator client."""
    result, validators = [], 0
    for number, beacon in enumerate(beacons, 1):
        padded = str(number).zfill(len(str(len(beacons))))
        api = "http:3500/TCP/http,rpc:4000/TCP" if beacon == "prysm" else "http:4000/TCP/http"
        result += [
            service(enclave, f"el-{padded}-geth-{beacon}", number, "rpc:8545/TCP,engine-rpc:8551/TCP"),
            service(enclave, f"cl-{padded}-{beacon}-geth", number, f"{api},udp-discovery:9000/UDP"),
        ]
        if beacon != "teku":
            validators += 1
            result.append(service(enclave, f"vc-{padded}-geth-{beacon}", validators, "metrics:8080/TCP/http"))
    return result
