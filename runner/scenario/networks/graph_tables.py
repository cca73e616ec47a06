"""Graphs in lines of text: edge lists, with or without a header, and adjacency lists. Pure.

The readers of networkx skip or misread what they do not expect, such as a header, so lines are split here.
Errors are ``ValueError``.
"""

from __future__ import annotations

import csv
import re
import unicodedata
from collections.abc import Collection, Iterator, Sequence
from decimal import Decimal
from typing import NamedTuple

Edges = dict[str, list[str]]

NUMBER = re.compile(r"[-+]?(\d{1,40}([.,]\d{0,40})?|\.\d{1,40})([eE][-+]?\d{1,3})?", re.ASCII)
_SOURCE = re.compile(r"(source|src|from|start|head)(node|vertex)?(id)?|(node|vertex|peer|id|v)[1a]|u")
_TARGET = re.compile(
    r"(target|dst|dest|destination|to|end|tail)(node|vertex)?(id)?|(node|vertex|peer|id|v)[2b]|v"
)
_QUOTED = re.compile(r'"[^"]*"')
_ARROWS = frozenset({"--", "->", "<->", "-"})
_SPREADSHEET_ERROR = re.compile(r"(?:^|[\s,;])(#(?:N/A|(?:REF|VALUE|DIV/0|NUM|NULL)!|NAME\?))(?=[\s,;]|$)")
_FLOAT_SPELLING = re.compile(r"\d+(\.0|(\.\d+)?[eE][-+]\d+)?")
_NAME_COLUMNS = "begin the file with a header that has the columns 'source' and 'target'"


class _Row(NamedTuple):
    line: int
    cells: list[str]
    has_colon: bool


def parse_table(text: str, names: Collection[str]) -> Edges:
    """Return the edges, with every vertex as a key. ``names`` are the nodes that the graph is for."""
    rows = list(_rows(unicodedata.normalize("NFC", text), names))
    # Lines of the form "VERTEX: NEIGHBOURS".
    if any(row.has_colon for row in rows):
        return _edges(rows)
    if cause := _other_layout([row.cells for row in rows], names):
        raise ValueError(f"{cause}, {_NAME_COLUMNS}")
    if rows and (columns := _header_columns(rows, names)):
        return _edges([_endpoint_cells(row, columns) for row in rows[1:]])
    if _is_adjacency_list(rows, names):
        return _edges(rows)
    # An edge list without a header has its source and target in the first two columns.
    return _edges([_endpoint_cells(row, (0, 1)) for row in rows])


def _rows(text: str, names: Collection[str]) -> Iterator[_Row]:
    """Split the text into rows of cells, skipping comments and arrows such as ``->``."""
    for line_number, line in enumerate(text.split("\n"), 1):
        # Mask quoted text, so that delimiters and comment marks inside it are not seen.
        masked = _QUOTED.sub(lambda quoted: "_" * len(quoted[0]), line)
        _reject_spreadsheet_error(masked, line_number)
        # Cut off a comment, or the attributes that networkx writes in braces.
        masked = re.split("[#{]", masked, maxsplit=1)[0].rstrip()
        # Skip other styles of comment, and the "sep=" line of Excel.
        if masked.lstrip().startswith(("%", "//")) or re.fullmatch("sep=.?", masked):
            continue
        cells, has_colon = _cells(line, masked, names, line_number)
        if vertices := [cell for cell in cells if cell not in _ARROWS]:
            yield _Row(line_number, vertices, has_colon)
        elif cells:  # the line has only arrows
            raise _not_an_edge(line_number)


def _reject_spreadsheet_error(masked: str, line_number: int) -> None:
    """Raise ValueError if a line's first ``#`` begins a spreadsheet error, such as ``#N/A``.

    The error would pass for a comment, and the rest of the line would be lost. ``masked`` is the line with
    its quoted text masked.
    """
    error = _SPREADSHEET_ERROR.search(masked)
    if error and error.start(1) == masked.index("#"):
        raise ValueError(
            f"line {line_number} of the file has the spreadsheet error {error[1]}: correct that cell"
        )


def _cells(line: str, masked: str, names: Collection[str], line_number: int) -> tuple[list[str], bool]:
    """Split a line into cells. Return them, and whether the line has the form "VERTEX: NEIGHBOURS".

    For example, ``a: b c`` gives ``(["a", "b", "c"], True)``. Trailing empty cells are dropped.

    ``masked`` is a copy of the line with quoted text replaced by underscores, and any comment cut off.
    ``names`` are the node names. Raises ValueError.
    """
    vertex_prefix = re.match(r"\s*[^\s,;]+ ?:(?=\s|$)", masked)  # "VERTEX:"
    start = vertex_prefix.end() if vertex_prefix else 0
    end = len(masked)  # before any comment
    try:
        cells = _split(line[start:end], masked[start:], names)
    except csv.Error:
        raise ValueError(f"line {line_number} of the file has an unclosed or misplaced quote") from None
    if vertex_prefix:
        before_colon = line[: start - 1]
        cells = [before_colon.strip().strip('"'), *cells]
    while cells and not cells[-1]:
        cells.pop()
    return cells, bool(vertex_prefix)


def _split(line: str, masked: str, names: Collection[str]) -> list[str]:
    """Split a line into cells, guessing its delimiter: a semicolon, a tab, a comma, or else a space.

    ``masked`` is the line with its quoted text masked, and ``names`` are the node names.
    """
    delimiter = next((candidate for candidate in ";\t," if candidate in masked), " ")
    # The guess is wrong if the first cell would contain several vertices, as in "n1 n2 0,5". Spaces separate
    # the cells of such a line.
    first_cell, _, _ = masked.partition(delimiter)
    words = first_cell.split()
    if len(words) > 1 and all(word in names or word in _ARROWS or NUMBER.fullmatch(word) for word in words):
        line = re.sub(r"[;\t]|,(?!\d)", " ", line)  # a comma before a digit may be a decimal comma
        delimiter = " "
    reader = csv.reader([line.strip(" ")], delimiter=delimiter, skipinitialspace=True, strict=True)
    return [cell.strip().strip("'") for cell in next(reader, [])]


def _header_columns(rows: Sequence[_Row], names: Collection[str]) -> tuple[int, int] | None:
    """Return the indexes of the source and target columns if the first row is a header, otherwise None.

    Look for known titles, such as "source" and "target". A header without them has the endpoints in its first
    two columns, after any index column. ``names`` are the node names. Raises ValueError if the row could be a
    header or an edge.
    """
    header, body = rows[0].cells, [row.cells for row in rows[1:]]
    endpoints = {cell for cells in body for cell in cells[:2]}
    # Normalize the possible column titles. A cell that is a vertex or a node name is not a title.
    titles = [
        "" if cell in endpoints or cell in names else re.sub(r"[\W_]", "", cell.lower()) for cell in header
    ]
    source = next((index for index, title in enumerate(titles) if _SOURCE.fullmatch(title)), None)
    target = next((index for index, title in enumerate(titles) if _TARGET.fullmatch(title)), None)
    if source is not None and target is not None:
        # R writes a first column of row names without a title, which shifts the other columns by one.
        has_row_names = bool(body) and all(len(cells) == len(header) + 1 for cells in body)
        shift = 1 if has_row_names else 0
        return source + shift, target + shift
    if not header[0] and len(header) == 3:  # the index column of pandas and R
        return 1, 2
    return (0, 1) if _is_unknown_header(rows[0], body, endpoints, names) else None


def _is_unknown_header(
    first_row: _Row, body: Sequence[Sequence[str]], endpoints: Collection[str], names: Collection[str]
) -> bool:
    """Guess whether a first row without known column titles is a header rather than an edge.

    It is a header if it has two cells, of another kind than the vertices below them. For example, "left
    right" above "1 2" is a header. Raises ValueError if the row could be either, as with "left right" above
    "a b".

    ``body`` has the other rows, ``endpoints`` the cells of their first two columns, and ``names`` the node
    names.
    """
    leading_cells = first_row.cells[:2]
    body_cells = {cell for cells in body for cell in cells}
    # A first row that names a vertex or a node is an edge.
    if not body or any(cell in body_cells or cell in names for cell in leading_cells):
        return False
    kinds = {_cell_kind(cell, names) for cell in leading_cells}
    has_same_kind = not kinds.isdisjoint(_cell_kind(cell, names) for cell in endpoints)
    if has_same_kind and kinds != {"text"}:  # text could be a title as well as a vertex
        return False
    if has_same_kind or len(first_row.cells) != 2:
        raise ValueError(f"cannot tell whether line {first_row.line} of the file is an edge: {_NAME_COLUMNS}")
    return True


def _other_layout(rows: Sequence[Sequence[str]], names: Collection[str]) -> str:
    """Detect a table that is not an edge list but would be misread as one, such as an adjacency matrix.

    Return the first half of an error message, or "" if the table looks fine. The caller completes the
    sentence with the advice to add a header. ``names`` are the node names.
    """
    # The matrix may have a row and a column of labels.
    if _is_matrix(rows) or _is_matrix([cells[1:] for cells in rows[1:]]):
        return "the file looks like an adjacency matrix; if it is an edge list"
    vertices = {cell for cells in rows[1:] for cell in cells[:2]}
    vertex_and_edge_counts = [str(len(vertices)), str(len(rows) - 1)]
    if len(rows) > 2 and list(rows[0]) == vertex_and_edge_counts:
        return "the first line may count the vertices and edges; remove it or, if it is an edge"
    if _has_relation_column(rows, names):
        return "the second column looks like a relation, as in SIF; to name the columns"
    return ""


def _has_relation_column(rows: Sequence[Sequence[str]], names: Collection[str]) -> bool:
    """Return whether the rows look like "SOURCE RELATION TARGET". ``names`` are the node names.

    The middle column must have recurring words that are not vertices, and the outer columns a common vertex.
    """
    if not rows or any(len(cells) <= 2 for cells in rows):
        return False
    sources = {cells[0] for cells in rows}
    relations = {cells[1] for cells in rows}
    targets = {cells[2] for cells in rows}
    relation_kinds = {_cell_kind(cell, names) for cell in relations}
    are_words = relations.isdisjoint(sources | targets) and relation_kinds == {"text"}
    words_recur = len(relations) < len(rows)
    return are_words and words_recur and not sources.isdisjoint(targets)


def _is_matrix(rows: Sequence[Sequence[str]]) -> bool:
    """Return whether the rows form a square of at least 3×3 cells with zeros on its diagonal."""
    is_square = len(rows) > 2 and all(len(cells) == len(rows) for cells in rows)
    return is_square and all(re.fullmatch(r"0([.,]0*)?(e\+0+)?", cells[i]) for i, cells in enumerate(rows))


def _cell_kind(cell: str, names: Collection[str]) -> str:
    """Classify a cell as a node name, an integer, another number or text."""
    if cell in names:
        return "node"
    if cell.isdecimal():
        return "integer"
    return "number" if NUMBER.fullmatch(cell) else "text"


def _is_adjacency_list(rows: Sequence[_Row], names: Collection[str]) -> bool:
    """Guess whether the rows are "VERTEX NEIGHBOUR NEIGHBOUR …" rather than "SOURCE TARGET WEIGHT …".

    For example, "1 2 3" may link vertex 1 to 2 and 3, or link it to 2 with weight 3. So the question is
    whether the extra cells, those after the second, are vertices. Try several clues in turn; the first that
    applies decides.

    ``names`` are the node names. Raises ValueError if no clue decides.
    """
    neighbours_by_vertex = {row.cells[0]: row.cells[1:] for row in rows}
    endpoints = {cell for row in rows for cell in row.cells[:2]}
    extra_cells = {cell for row in rows for cell in row.cells[2:]}
    has_unique_first_cells = len(neighbours_by_vertex) == len(rows)
    is_ragged = len({len(row.cells) for row in rows}) > 1
    if not extra_cells.isdisjoint(names):  # a node name is a neighbour, not a weight
        return True
    # Rows of different lengths, one for each vertex, are lists of neighbours.
    each_vertex_has_one_row = (
        has_unique_first_cells and neighbours_by_vertex.keys() >= endpoints | extra_cells
    )
    if is_ragged and each_vertex_has_one_row:
        return True
    # Neighbours must be of the same kind as the vertices, such as integers.
    extra_kinds = {_cell_kind(cell, names) for cell in extra_cells}
    endpoint_kinds = {_cell_kind(cell, names) for cell in endpoints}
    if not (extra_cells and extra_kinds <= endpoint_kinds):
        return False
    # Known vertices that are not numbers cannot be weights.
    if extra_cells <= endpoints and not any(map(NUMBER.fullmatch, extra_cells)):
        return True
    # An adjacency list has one row per vertex, and repeats no vertex within a row.
    if not has_unique_first_cells or any(len(set(row.cells)) < len(row.cells) for row in rows):
        return False
    if _is_symmetric(neighbours_by_vertex):  # weights are unlikely to be symmetric by coincidence
        return True
    return _node_count_fits_lists(endpoints, extra_cells, len(names))


def _is_symmetric(neighbours_by_vertex: Edges) -> bool:
    """Return whether every vertex is also listed as a neighbour of each of its neighbours."""
    pairs = {(vertex, peer) for vertex, peers in neighbours_by_vertex.items() for peer in peers}
    return all((peer, vertex) in pairs for vertex, peer in pairs)


def _node_count_fits_lists(endpoints: set[str], extra_cells: set[str], node_count: int) -> bool:
    """Return whether an adjacency list, rather than an edge list, would have exactly ``node_count`` vertices.

    ``endpoints`` are the cells of the first two columns. The ``extra_cells`` of the other columns are
    vertices only in an adjacency list. Raises ValueError if both layouts fit, or neither does.
    """
    fits_lists = len(endpoints | extra_cells) == node_count
    fits_edges = len(endpoints) == node_count
    if fits_lists == fits_edges:
        raise ValueError(
            f"cannot tell whether the third column of the file has neighbours or weights: {_NAME_COLUMNS}, "
            "or write each line as 'VERTEX: NEIGHBOURS'"
        )
    return fits_lists


def _endpoint_cells(row: _Row, columns: tuple[int, int]) -> _Row:
    """Reduce a row to its source and target cells. Raises ValueError if it is too short."""
    if len(row.cells) <= max(columns):
        raise _not_an_edge(row.line)
    return row._replace(cells=[row.cells[column] for column in columns])


def _not_an_edge(line: int) -> ValueError:
    return ValueError(f"line {line} of the file is not an edge: write two nodes, such as 'n1 n2'")


def _unify_numbers(rows: Sequence[_Row]) -> Sequence[_Row]:
    """Give each numbered vertex one spelling: pandas may write ``1`` in one column and ``1.0`` in another.

    Replace a spelling such as ``1.0`` with the shortest spelling of that number in the table. Cells that are
    plain digits stay as they are. Change nothing unless every cell is such a number.
    """
    cells = dict.fromkeys(cell for row in rows for cell in row.cells)
    if not all(NUMBER.fullmatch(cell) and _FLOAT_SPELLING.fullmatch(cell) for cell in cells):
        return rows
    # Longer spellings come first, so that the shortest spelling of each number overwrites them.
    shortest = {Decimal(cell): cell for cell in sorted(cells, key=len, reverse=True)}
    spelling = {cell: cell if cell.isdecimal() else shortest[Decimal(cell)] for cell in cells}
    return [row._replace(cells=[spelling[cell] for cell in row.cells]) for row in rows]


def _edges(rows: Sequence[_Row]) -> Edges:
    """Map every vertex to its neighbours, reading each row as a vertex followed by neighbours."""
    edges: Edges = {}
    for row in _unify_numbers(rows):
        if not all(row.cells):
            raise ValueError(f"line {row.line} of the file has an empty cell where a vertex belongs")
        for cell in row.cells:
            edges.setdefault(cell, [])
        edges[row.cells[0]] += row.cells[1:]
    return edges
