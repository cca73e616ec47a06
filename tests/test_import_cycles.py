"""No module imports itself through other modules, counting imports in functions and type-only imports.

The contracts in ``pyproject.toml`` define which package may import which.
"""

import grimp
import networkx as nx


def test_there_are_no_import_cycles():
    imports = grimp.build_graph("runner", "faults", cache_dir=None)
    graph = nx.DiGraph(
        (module, other)
        for module in imports.modules
        for other in imports.find_modules_directly_imported_by(module)
    )
    assert len(graph) > 400
    assert [sorted(cycle) for cycle in nx.strongly_connected_components(graph) if len(cycle) > 1] == []
