"""Populating, wiping and restoring a node's data directory, without touching anything outside it."""

from __future__ import annotations

import contextlib
import errno
import fcntl
import os
import stat
from collections.abc import Collection, Mapping

_FICLONE = 0x40049409


def write_files(data: str | None, files: Mapping[str, str]) -> None:
    """Write files (relative path → text) into a node's data directory. Raises OSError.

    New files and folders get the owner of the folder that they are in, since the node may run as that user.
    """
    for name, text in files.items():
        path = existing = os.path.join(data or ".", name)
        created = []
        while not os.path.lexists(existing):
            created.append(existing)
            existing = os.path.dirname(existing)
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "w", encoding="utf-8") as file:
            file.write(text)
        owner = os.stat(existing)
        for new_path in created:
            with contextlib.suppress(OSError):  # only root may, and only to a user of its namespace
                os.chown(new_path, owner.st_uid, owner.st_gid, follow_symlinks=False)


def wipe(data: str | None) -> None:
    """Remove everything inside the data folder ``data``, but not the folder.

    Does nothing if ``data`` is unset or the root directory. Links are removed, not followed. Raises OSError.
    """
    if not data or os.path.realpath(data) == "/":
        return
    import shutil

    folder_fd = os.open(data, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        with os.scandir(folder_fd) as entries:
            children = [(entry.name, entry.is_dir(follow_symlinks=False)) for entry in entries]
        for name, is_folder in children:
            # Use the descriptor, in case the directory is concurrently replaced by a symlink.
            if is_folder:
                shutil.rmtree(f"/proc/self/fd/{folder_fd}/{name}")
            else:
                os.unlink(name, dir_fd=folder_fd)
    finally:
        os.close(folder_fd)


def copy(source: str, target: str, *, skip: Collection[str] = ()) -> None:
    """Copy a directory's contents with their modes, and their owners where permitted. Raises OSError.

    Existing files are kept. Special files, such as sockets and FIFOs, and the paths ``skip`` are left out.
    """
    import shutil  # imported lazily, to shorten the agent's start-up

    # copytree creates folders and links without the copy function, so their owners are set afterward.
    folders_and_links: list[str] = []

    def copy_if_absent(path: str, destination: str) -> str:
        if not os.path.lexists(destination):
            with contextlib.suppress(FileNotFoundError):  # it was deleted in the meantime
                copy_file(path, destination)
                _copy_owner(path, destination)
        return destination

    def names_to_skip(folder: str, names: list[str]) -> list[str]:
        """Record a folder and its links, and return the entries that ``copytree`` must leave out."""
        paths = {name: os.path.join(folder, name) for name in names}
        folders_and_links.extend([os.path.join(folder, "."), *filter(os.path.islink, paths.values())])
        return [name for name, entry_path in paths.items() if entry_path in skip or _is_special(entry_path)]

    try:
        shutil.copytree(
            source,
            target,
            symlinks=True,
            ignore=names_to_skip,
            copy_function=copy_if_absent,
            dirs_exist_ok=True,
        )
        for path in folders_and_links:
            _copy_owner(path, os.path.join(target, os.path.relpath(path, source)))
    except shutil.Error as problems:
        failures = problems.args[0]  # each is (source, destination, message)
        first_message = failures[0][-1]
        raise OSError(errno.EIO, str(first_message)) from None


def copy_file(source: str, target: str) -> None:
    """Copy a file with its mode and times. Holes stay holes, and a reflink shares blocks. Raises OSError."""
    import shutil

    if not os.path.isfile(source) or (os.path.exists(target) and os.path.samefile(source, target)):
        shutil.copy2(source, target)  # which explains the problem
        return
    with open(source, "rb", buffering=0) as reader, open(target, "wb", buffering=0) as writer:
        if not reflink(reader.fileno(), writer.fileno()):
            _copy_extents(reader.fileno(), writer.fileno())
    shutil.copystat(source, target)


def reflink(source_fd: int, target_fd: int) -> bool:
    """Let one file share all blocks of another, and return whether the file system can do that."""
    try:
        fcntl.ioctl(target_fd, _FICLONE, source_fd)
    except OSError:
        return False
    return True


def _copy_extents(source_fd: int, target_fd: int) -> None:
    size, end = os.fstat(source_fd).st_size, 0
    while end < size:
        try:
            start = os.lseek(source_fd, end, os.SEEK_DATA)
        except OSError as problem:
            if problem.errno != errno.ENXIO:  # ENXIO: the rest is a hole
                raise
            break
        end = os.lseek(source_fd, start, os.SEEK_HOLE)
        os.lseek(target_fd, start, os.SEEK_SET)
        while start < end and (sent := os.sendfile(target_fd, source_fd, start, end - start)):
            start += sent
    os.ftruncate(target_fd, size)


def copy_attributes(source: str, target: str) -> None:
    """Give a folder the mode of another, and its owner where permitted. Raises OSError."""
    os.chmod(target, stat.S_IMODE(os.stat(source).st_mode))
    _copy_owner(source, target)


def _is_special(path: str) -> bool:
    """Return whether a path is neither a symbolic link, a regular file nor a directory."""
    return not (os.path.islink(path) or os.path.isfile(path) or os.path.isdir(path))


def clone(source: str, target: str, *, skip: Collection[str] = ()) -> None:
    """Copy a file or a directory to ``target``. Raises OSError.

    A directory is copied with ``copy``, which leaves out the paths ``skip``. If ``source`` does not exist,
    ``target`` is created as a directory.
    """
    os.makedirs(os.path.dirname(target), exist_ok=True)
    if os.path.isfile(source):
        copy_file(source, target)
        _copy_owner(source, target)
    elif os.path.isdir(source):
        copy(source, target, skip=skip)
    else:
        os.makedirs(target, exist_ok=True)


def _copy_owner(path: str, destination: str) -> None:
    """Give ``destination`` the owner of ``path``, if running as root and that owner is not root."""
    with contextlib.suppress(OSError):  # the IDs may be unmapped in this user namespace
        status = os.lstat(path)
        if os.geteuid() == 0 and (status.st_uid, status.st_gid) != (0, 0):
            os.chown(destination, status.st_uid, status.st_gid, follow_symlinks=False)
            if status.st_mode & (stat.S_ISUID | stat.S_ISGID):  # chown clears these bits
                os.chmod(destination, stat.S_IMODE(status.st_mode))
