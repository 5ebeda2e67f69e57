"""A minimal MongoDB client, because the tests' Python has no packages: BSON and OP_MSG."""

import collections
import socket
import struct
import uuid

Timestamp = collections.namedtuple("Timestamp", "increment seconds")


class Int64(int):
    """Is sent as 64 bits even if it is small."""


class MongoError(Exception):
    pass


def element(name, value):
    if isinstance(value, bool):
        kind, data = 8, bytes([value])
    elif isinstance(value, int):
        is_long = isinstance(value, Int64) or abs(value) >= 2**31
        kind, data = (18, struct.pack("<q", value)) if is_long else (16, struct.pack("<i", value))
    elif isinstance(value, float):
        kind, data = 1, struct.pack("<d", value)
    elif isinstance(value, str):
        kind, data = 2, struct.pack("<i", len(value.encode()) + 1) + value.encode() + b"\0"
    elif isinstance(value, dict):
        kind, data = 3, encode(value)
    elif isinstance(value, list):
        kind, data = 4, encode({str(at): item for at, item in enumerate(value)})
    elif isinstance(value, uuid.UUID):
        kind, data = 5, struct.pack("<iB", 16, 4) + value.bytes
    elif isinstance(value, Timestamp):
        kind, data = 17, struct.pack("<II", *value)
    else:
        kind, data = 10, b""
    return bytes([kind]) + name.encode() + b"\0" + data


def encode(document):
    body = b"".join(element(name, value) for name, value in document.items())
    return struct.pack("<i", len(body) + 5) + body + b"\0"


def value_at(data, at, kind):
    """The value and its size. Binary data, object ids and decimals stay bytes."""
    if form := {1: "<d", 8: "<?", 9: "<q", 16: "<i", 18: "<q"}.get(kind):
        return struct.unpack_from(form, data, at)[0], struct.calcsize(form)
    if kind == 17:
        return Timestamp(*struct.unpack_from("<II", data, at)), 8
    if (size := {7: 12, 10: 0, 19: 16}.get(kind)) is not None:
        return data[at:at + size] or None, size
    size, = struct.unpack_from("<i", data, at)
    if kind == 2:
        return data[at + 4:at + 3 + size].decode(), size + 4
    if kind == 5:
        return data[at + 5:at + 5 + size], size + 5
    inner = decode(data[at:at + size])
    return list(inner.values()) if kind == 4 else inner, size


def decode(data):
    document, at = {}, 4
    while kind := data[at]:
        end = data.index(0, at + 1)
        document[data[at + 1:end].decode()], size = value_at(data, end + 1, kind)
        at = end + 1 + size
    return document


class MongoClient:
    """One connection with one session. Between `begin` and `commit`, commands are a transaction."""

    def __init__(self, port):
        self._socket = socket.create_connection(("127.0.0.1", port), 120)
        self._line = self._socket.makefile("rb")
        self._session = {"lsid": {"id": uuid.uuid4()}, "autocommit": False}
        self._number = 0
        self._transaction = {}

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._line.close()
        self._socket.close()

    def command(self, database, command):
        body = bytes(5) + encode({**command, **self._transaction, "$db": database})
        self._transaction.pop("startTransaction", None)
        self._socket.sendall(struct.pack("<iiii", len(body) + 16, 1, 0, 2013) + body)
        if len(head := self._line.read(4)) < 4:
            raise ConnectionError("MongoDB has closed the connection")
        reply = decode(self._line.read(struct.unpack("<i", head)[0] - 4)[17:])
        if not reply["ok"] or "writeErrors" in reply or "writeConcernError" in reply:
            raise MongoError(reply)
        return reply

    def find(self, database, collection, query=None):
        cursor = self.command(database, {"find": collection, "filter": query or {},
                                         "batchSize": 1_000_000})["cursor"]
        if cursor["id"]:
            raise MongoError(f"{collection} has more than one reply holds")
        return cursor["firstBatch"]

    def begin(self):
        self._number += 1
        self._transaction = {**self._session, "txnNumber": Int64(self._number),
                             "startTransaction": True}

    def commit(self):
        self._end({"commitTransaction": 1, "writeConcern": {"w": "majority"}})

    def abort(self):
        self._end({"abortTransaction": 1})

    def _end(self, command):
        try:
            self.command("admin", command)
        finally:
            self._transaction = {}
