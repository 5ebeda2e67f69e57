"""Loopback ports for servers that must be told their port, or that restart on it."""

import contextlib
import socket


@contextlib.contextmanager
def reserved_port():
    """A port that refuses connections until a server listens, and that no other test gets."""
    with socket.socket() as holder:
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        yield holder.getsockname()[1]
