"""Removal of a dead agent's traffic shaping from a namespace, using only its undo record."""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import Any

from faults.agent.conditions.links.classifier import TABLE
from faults.agent.conditions.links.qdiscs import delete_root
from faults.agent.discovery.location import in_namespace, namespace_of
from faults.agent.kernel import nft
from faults.agent.kernel.netlink import Netlink


def undo_shape(record: Mapping[str, Any]) -> str | None:
    """Remove the traffic shaping table and root qdiscs that an undo record describes.

    The record has the namespace's inode (``netns``), the table's ownership comment (``note``) and ``family``,
    and the interface indices (``links``).

    Returns None on success, otherwise a description of what remains. Namespace inodes are reused, so if the
    table has another owner's comment, the root qdiscs are treated as that owner's too.
    """
    namespace = namespace_of(int(record["netns"]))
    if namespace is None:
        return None  # its tables and qdiscs were destroyed with it
    try:
        with in_namespace(namespace):
            nft_client, netlink_client = nft.Nft(), Netlink(buffer=1 << 20)
    finally:
        os.close(namespace)
    family = int(record["family"])
    try:
        owner = nft_client.table_comment(TABLE, family=family)
        if owner not in (None, record["note"]):
            return None
        if owner is not None:
            nft_client.commit([nft.delete_table(TABLE, family=family)])
        errors = [delete_root(netlink_client, int(link)) for link in record["links"]]
    finally:
        nft_client.close()
        netlink_client.close()
    return "; ".join(error for error in errors if error) or None
