"""Token and CA files, which may be rewritten or replaced while the program runs."""

import os
import ssl
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Generic, TypeVar

from . import errors

Value = TypeVar("Value")
_WRITING_SECONDS_MAX = 5


class CredentialFile(Generic[Value]):
    """`parse` raises OSError or ValueError for an unusable content, and so does the constructor.

    `content` is what another process has read from the file. The class is thread-safe.
    """

    def __init__(self, path: str | os.PathLike[str], parse: Callable[[bytes], Value],
                 content: bytes = b"") -> None:
        # Links stay unresolved, because Kubernetes swaps them.
        self.path = os.fspath(path) if os.path.isabs(path) else os.path.join(os.getcwd(), path)
        self._parse = parse
        content = content or self._read()
        self._last = content, parse(content)

    @property
    def content(self) -> bytes:
        return self._last[0]

    def value(self) -> Value:
        """Reads the file. While it is unusable or half written, the previous value stays."""
        with suppress(OSError, ValueError):
            # A pipe can be read only once.
            content = self._read() if os.path.isfile(self.path) else self.content
            if content != self.content and not self._is_partial(content):
                self._last = content, self._parse(content)
        return self._last[1]

    def _read(self) -> bytes:
        with open(self.path, "rb", buffering=0) as file:
            return file.read()

    def _is_partial(self, content: bytes) -> bool:
        return (self.content.endswith(b"\n") and not content.endswith(b"\n")
                and len(content) < len(self.content.strip())
                and abs(time.time() - os.path.getmtime(self.path)) <= _WRITING_SECONDS_MAX)


def _parse_token(content: bytes) -> str:
    # Windows editors may write a BOM.
    token = content.partition(b"\n")[0].decode("utf-8-sig").strip()
    if token and token.isascii() and token.isprintable():
        return token
    raise ValueError("there is no token of printable ASCII characters in its first line")


def open_token_file(path: str | os.PathLike[str], content: bytes = b"") -> CredentialFile[str]:
    try:
        return CredentialFile(path, _parse_token, content)
    except (OSError, ValueError) as error:
        raise errors.NotAllowed(f"cannot read the token file {path}: {error}",
                                "no_token") from error


def open_ca_file(path: str) -> CredentialFile[ssl.SSLContext]:
    def parse(content: bytes) -> ssl.SSLContext:
        if os.path.isfile(path) or not content:
            context = ssl.create_default_context(cafile=path)
        else:
            context = ssl.create_default_context(cadata=content.decode("ascii"))
        # Python would refuse a CA without a key usage, as `openssl req -x509` makes it.
        # The chain and the host name are still verified.
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        return context

    try:
        path = os.path.abspath(path)
        return CredentialFile(path, parse)
    except (OSError, ValueError) as error:
        raise errors.Refused(f"cannot read the certificates in {path}: {error}",
                             "bad_ca_file") from error
