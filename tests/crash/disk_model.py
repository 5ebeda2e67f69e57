"""A disk that keeps only what was synced, fed from the journal of file_journal.c.

At a power cut, each sector of an unsynced page has any of its versions, a file has any of its
unsynced sizes, and each unsynced change of a name has happened or not. After a failed sync the
pages count as clean, as in Linux: they can be read, and reach the disk only if written again.
"""

import contextlib
import fcntl
import struct
from pathlib import Path

PAGE = 4096
SECTOR = 512
HEAD = struct.Struct("4q")


@contextlib.contextmanager
def between_operations(file):
    """Holds the journaled program at a point where all that it has done is recorded in full."""
    with file.open("ab") as journal:
        fcntl.flock(journal, fcntl.LOCK_EX)
        yield


def read_journal(file):
    """Returns the operations as (kind, path, number, data)."""
    with between_operations(file):
        content = file.read_bytes()
    operations, at = [], 0
    while at < len(content):
        kind, number, path_size, data_size = HEAD.unpack_from(content, at)
        at += HEAD.size + path_size + data_size
        path = content[at - data_size - path_size:at - data_size].decode()
        operations.append((chr(kind), path, number, content[at - data_size:at]))
    return operations


def append_mark(file, number):
    """Adds an operation of the kind "m", which only marks a place in the order."""
    with file.open("ab", buffering=0) as journal:
        journal.write(HEAD.pack(ord("m"), number, 0, 0))


def resize(content, size):
    del content[size:]
    content.extend(bytes(size - len(content)))


class File:
    def __init__(self, content=b""):
        self.cached = bytearray(content)
        self.durable = bytearray(content)
        self.versions = {}  # Each dirty page has its unsynced versions here.
        self.sizes = []

    def write(self, offset, data):
        if offset + len(data) > len(self.cached):
            self.truncate(offset + len(data))
        self.cached[offset:offset + len(data)] = data
        for start in range(offset - offset % PAGE, offset + len(data), PAGE):
            self.versions.setdefault(start, []).append(bytes(self.cached[start:start + PAGE]))

    def truncate(self, size):
        resize(self.cached, size)
        self.sizes.append(size)

    def sync(self, succeeds):
        if self.sizes:
            del self.durable[min(self.sizes):]
        resize(self.durable, len(self.cached))
        for start in self.versions if succeeds else ():
            self.durable[start:start + PAGE] = self.cached[start:start + PAGE]
        self.versions, self.sizes = {}, []

    def after_cut(self, chance, share):
        """`share` is the probability that an unsynced write has reached the disk."""
        content = bytearray(self.durable)
        size = chance.choice(self.sizes) if self.sizes and chance.random() < share else len(content)
        resize(content, max(size, len(self.cached)))
        for start, versions in self.versions.items():
            if chance.random() >= share:
                continue
            page, is_torn = chance.choice(versions), chance.random() < 0.1
            for at in range(0, len(page), SECTOR):
                if not is_torn or chance.random() < 0.5:
                    sector = page[at:at + SECTOR]
                    content[start + at:start + at + len(sector)] = sector
        return bytes(content[:size])


class Folder:
    def __init__(self):
        self.cached = {}
        self.durable = {}


def set_name(names, name, node):
    if node is None:
        names.pop(name, None)
    else:
        names[name] = node


def contents_of(root):
    """The regular files under a folder by their relative paths, and its folders with None."""
    return {path.relative_to(root): path.read_bytes() if path.is_file() else None
            for path in sorted(root.rglob("*")) if path.is_file() or path.is_dir()}


class Disk:
    def __init__(self, root, contents):
        """`contents` is what `contents_of` found in `root` before the journal began."""
        self.root = root
        self.top = Folder()
        self.renames = []  # Each unsynced change is a list of (folder, name, node or None).
        for path, content in contents.items():
            folder = self.find(root / path.parent)
            node = Folder() if content is None else File(content)
            folder.cached[path.name] = folder.durable[path.name] = node

    def find(self, path):
        node = self.top
        for name in Path(path).relative_to(self.root).parts:
            node = node and node.cached.get(name)
        return node

    def name(self, *edits):
        change = [(self.find(Path(path).parent), Path(path).name, node) for path, node in edits]
        for folder, name, node in change:
            set_name(folder.cached, name, node)
        self.renames.append(change)

    def sync_folder(self, synced):
        unsynced = []
        for change in self.renames:
            if all(folder is not synced for folder, _, _ in change):
                unsynced.append(change)
                continue
            for folder, name, node in change:
                set_name(folder.durable, name, node)
        self.renames = unsynced

    def apply(self, kind, path, number, data):
        node = self.find(path)
        if node is None and kind in "cdwt":  # Only a temporary file is not created with open().
            node = Folder() if kind == "d" else File()
            self.name((path, node))
        if kind == "w":
            node.write(number, data)
        elif kind == "t" or (kind == "c" and number):
            node.truncate(number if kind == "t" else 0)
        elif kind == "u":
            self.name((path, None))
        elif kind == "r":
            self.name((path, None), (data.decode(), node))
        elif kind in "sf" and isinstance(node, File):
            node.sync(kind == "s")
        elif kind == "s":
            self.sync_folder(node)

    def walk(self, names_of, content_of, folder=None, path=Path()):
        found = {}
        for name, node in names_of(folder or self.top).items():
            found[path / name] = content_of(node) if isinstance(node, File) else None
            if isinstance(node, Folder):
                found |= self.walk(names_of, content_of, node, path / name)
        return found

    def cached(self):
        """What programs read, in the form of `contents_of`."""
        return self.walk(lambda folder: folder.cached, lambda file: bytes(file.cached))

    def after_cut(self, chance):
        """One possible result of a power cut now, in the form of `contents_of`."""
        share = chance.choice((0, 0.5, 0.95))
        kept = [change for change in self.renames if chance.random() < share]

        def names_of(wanted):
            names = dict(wanted.durable)
            for folder, name, node in (edit for change in kept for edit in change):
                if folder is wanted:
                    set_name(names, name, node)
            return names

        return self.walk(names_of, lambda file: file.after_cut(chance, share))
