"""No file needs, by way of others, itself: neither across packages nor inside one, imports inside functions
included. Which package may need which is said by the contracts in ``pyproject.toml``.
"""

import grimp
import networkx as nx


def test_no_imports_go_in_a_circle():
    # Names that types alone need are never imported.
    found = grimp.build_graph("runner", "faults", exclude_type_checking_imports=True, cache_dir=None)
    graph = nx.DiGraph(
        (file, other) for file in found.modules for other in found.find_modules_directly_imported_by(file)
    )
    assert len(graph) > 400
    circles = [sorted(files) for files in nx.strongly_connected_components(graph) if len(files) > 1]
    assert circles == []
