"""Protobuf types from a descriptor set or from server reflection, and their conversion to and from JSON."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Any, cast

from google.protobuf import json_format
from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    FieldDescriptorProto,
    FileDescriptorProto,
    FileDescriptorSet,
)
from google.protobuf.descriptor_pool import DescriptorPool
from google.protobuf.message import DecodeError
from google.protobuf.message_factory import GetMessageClass

from runner import input_files

Reflect = Callable[..., Iterable[bytes]]
"""Sends a reflection request with the given field, and returns serialized file descriptors."""


class InvalidQuery(Exception):
    """The query does not fit the service. This is no evidence about the node."""


class Schema:
    """A descriptor pool that loads missing types on demand."""

    def __init__(self, reflect: Reflect = lambda **_: ()) -> None:
        self._reflect, self.pool = reflect, DescriptorPool()
        self._files: dict[str, FileDescriptorProto] = {}
        self._added: set[str] = set()

    @classmethod
    def from_file(cls, path: Path) -> Schema:
        """Read a descriptor set. Raises InvalidQuery."""
        schema = cls()
        try:
            schema._add_files(FileDescriptorSet.FromString(input_files.read_bytes(path)).file)
        except OSError as error:
            raise InvalidQuery(f"{path} cannot be read: {error.strerror}") from None
        except DecodeError, InvalidQuery:
            raise InvalidQuery(
                f"{path} is not a complete descriptor set: create it with "
                "'protoc --include_imports --descriptor_set_out=FILE'"
            ) from None
        return schema

    def load(self, **request: str) -> None:
        """Add the files that a reflection request returns, with their imports."""
        self._add_files(map(FileDescriptorProto.FromString, self._reflect(**request)))

    def _add_files(self, files: Iterable[FileDescriptorProto]) -> None:
        """Add the files that are new to the descriptor pool, each after its imports."""
        new_files = {file.name: file for file in files if file.name not in self._files}
        self._files |= new_files
        for file in new_files.values():
            self._add_to_pool(file)

    def _add_to_pool(self, file: FileDescriptorProto) -> None:
        """Add a file to the pool after its imports. If the pool rejects it, repair it and try again."""
        if file.name in self._added:
            return
        self._added.add(file.name)
        for name in file.dependency:
            if name not in self._files:
                self.load(file_by_filename=name)
            # Substitute an empty file for an import that is still missing. Go servers often lack imports that
            # only define options, such as gogo.proto.
            self._add_to_pool(self._files.setdefault(name, FileDescriptorProto(name=name)))
        with suppress(TypeError):
            self.pool.AddSerializedFile(file.SerializeToString())
            return
        self._repair_imports(file)  # the pool has rejected the file with a TypeError
        try:
            self.pool.AddSerializedFile(file.SerializeToString())
        except TypeError as error:
            raise InvalidQuery(f"{file.name} is unusable ({error}); set 'descriptors'") from None

    def _repair_imports(self, file: FileDescriptorProto) -> None:
        """Import the types that a file uses without an import, and drop fields whose type is unavailable."""
        messages = dict(_walk_messages(f".{file.package}" if file.package else "", file.message_type))
        defined_types = _defined_types(file, messages)
        for message in messages.values():
            # A fully qualified type name begins with a dot.
            fields_of_foreign_types = [
                field
                for field in message.field
                if field.type_name[:1] == "." and field.type_name not in defined_types
            ]
            for field in fields_of_foreign_types:
                self._repair_field(file, message, field)

    def _repair_field(
        self, file: FileDescriptorProto, message: DescriptorProto, field: FieldDescriptorProto
    ) -> None:
        """Make ``file`` import the type of a message's field. If the type is unavailable, drop the field."""
        if defining_file := self._file_of(field.type_name[1:]):  # without the leading dot
            if defining_file not in file.dependency:
                file.dependency.append(defining_file)
        elif message.options.map_entry or field.HasField("oneof_index"):
            # A map entry or a oneof must keep its fields, so treat the value as opaque bytes.
            field.type = field.TYPE_BYTES
            field.ClearField("type_name")
        else:
            message.field.remove(field)

    def _file_of(self, symbol: str) -> str:
        """Return the name of the file that defines a type, loading it if needed; empty if there is none."""
        with suppress(KeyError):
            return str(self.pool.FindFileContainingSymbol(symbol).name)
        with suppress(KeyError, InvalidQuery):
            self.load(file_containing_symbol=symbol)
            return str(self.pool.FindFileContainingSymbol(symbol).name)
        return ""

    def FindMessageTypeByName(self, name: str) -> Any:
        """Resolve the type of an ``Any`` field for ``json_format``. Raises KeyError."""
        try:
            return self.pool.FindMessageTypeByName(name)
        except KeyError:
            self.load(file_containing_symbol=name)
            return self.pool.FindMessageTypeByName(name)


def _defined_types(file: FileDescriptorProto, messages: Mapping[str, DescriptorProto]) -> set[str]:
    """Return the full names of a file's messages and enums. ``messages`` has its messages by full name."""
    nested_enums = {f"{name}.{enum.name}" for name, parent in messages.items() for enum in parent.enum_type}
    # Without a package, the name would begin with two dots.
    top_level_enums = {f".{file.package}.{enum.name}".replace("..", ".") for enum in file.enum_type}
    return {*messages, *nested_enums, *top_level_enums}


def _walk_messages(scope: str, messages: Iterable[DescriptorProto]) -> Iterator[tuple[str, DescriptorProto]]:
    """Yield messages and their nested messages, with their full names."""
    for message in messages:
        yield f"{scope}.{message.name}", message
        yield from _walk_messages(f"{scope}.{message.name}", message.nested_type)


class _ResponseTypes:
    """Resolves ``Any`` fields in responses. A value of an unknown type is reduced to its ``@type``."""

    def __init__(self, schema: Schema) -> None:
        self._schema = schema
        self._unknown: set[str] = set()
        pool = DescriptorPool()
        pool.Add(FileDescriptorProto(name="opaque.proto", message_type=[DescriptorProto(name="Opaque")]))
        self._opaque = pool.FindMessageTypeByName("Opaque")

    def FindMessageTypeByName(self, name: str) -> Any:
        """Return the type's descriptor, or that of a message without fields."""
        if name not in self._unknown:
            with suppress(KeyError, InvalidQuery):
                return self._schema.FindMessageTypeByName(name)
            self._unknown.add(name)
        return self._opaque


class Method:
    """A unary or server-streaming method, named ``package.Service/Method``. Raises InvalidQuery."""

    def __init__(self, schema: Schema, name: str) -> None:
        service, _, method = name.partition("/")
        schema.load(file_containing_symbol=service)
        try:
            methods = schema.pool.FindServiceByName(service).methods_by_name
        except KeyError:
            raise InvalidQuery(
                f"service '{service}' is unknown: write its full name, with the package"
            ) from None
        if method not in methods:
            raise InvalidQuery(
                f"'{service}' has no method '{method}': use one of {', '.join(sorted(methods))}"
            )
        if methods[method].client_streaming:
            raise InvalidQuery(f"'{name}' is client-streaming: use a unary or server-streaming method")
        self.is_stream: bool = methods[method].server_streaming
        # ``json_format`` takes a descriptor pool to resolve ``Any`` fields, but calls only its
        # ``FindMessageTypeByName``. Both objects provide that method, so the casts are safe.
        self._types = cast(DescriptorPool, schema)
        self._response_types = cast(DescriptorPool, _ResponseTypes(schema))
        self._request = GetMessageClass(methods[method].input_type)
        self._response = GetMessageClass(methods[method].output_type)

    def encode(self, params: Any) -> bytes:
        """Serialize a request from its JSON form."""
        try:
            message = json_format.ParseDict(params or {}, self._request(), descriptor_pool=self._types)
        except (json_format.Error, TypeError, ValueError) as error:
            raise InvalidQuery(f"invalid 'params': {' '.join(str(error).split())}") from None
        return message.SerializeToString()

    def decode(self, data: bytes) -> Any:
        """Convert a response to JSON. Zero values are included, because a missing fact would be unknown."""
        try:
            return json_format.MessageToDict(
                self._response.FromString(data),
                always_print_fields_with_no_presence=True,
                preserving_proto_field_name=True,
                descriptor_pool=self._response_types,
            )
        except (DecodeError, json_format.Error, TypeError, ValueError) as error:
            raise InvalidQuery(f"the response does not match its descriptor: {error}") from None
