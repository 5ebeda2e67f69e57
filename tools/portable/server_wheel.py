"""Writes a portable tree as the wheel `stepd-server`.

The format is the "Binary distribution format" of the Python Packaging User Guide, and the platform
tag is that of PEP 600.
"""

import base64
import csv
import hashlib
import io
import platform
import stat
import time
import zipfile
from collections.abc import Iterator
from pathlib import Path

from libraries import needed_glibc

METADATA = """\
Metadata-Version: 2.1
Name: stepd-server
Version: {version}
Summary: The daemon stepd, a durable job orchestrator, with stepctl and the bundled plugins
License: MIT; the bundled libraries keep the licences in share/doc/stepd/licenses
Classifier: Operating System :: POSIX :: Linux
"""
WHEEL = """\
Wheel-Version: 1.0
Generator: stepd
Root-Is-Purelib: false
Tag: {tag}
"""


def compatibility_tag(root: Path) -> str:
    glibc = needed_glibc(root).replace(".", "_")
    return f"py3-none-manylinux_{glibc}_{platform.machine()}"


def entries(root: Path, name: str, version: str) -> Iterator[tuple[str, bytes, int]]:
    """Yields the path, content and mode of each file but RECORD."""
    for file in sorted(file for file in root.rglob("*") if file.is_file()):
        # An installer puts `data` below its prefix, and `scripts` into `bin` of that prefix.
        path = f"scripts/{file.name}" if file.parent == root / "bin" else (
            f"data/{file.relative_to(root)}")
        yield f"{name}.data/{path}", file.read_bytes(), stat.S_IMODE(file.stat().st_mode)
    yield f"{name}.dist-info/METADATA", METADATA.format(version=version).encode(), 0o644
    yield f"{name}.dist-info/WHEEL", WHEEL.format(tag=compatibility_tag(root)).encode(), 0o644


def write_wheel(root: Path, version: str, output: Path, compression: int) -> Path:
    """`version` is stepd's own, such as 1.0.0-dev+1a2b3c4d. `compression` is zlib's level."""
    version = version.replace("-dev", ".dev0")
    name = f"stepd_server-{version}"
    file = output / f"{name}-{compatibility_tag(root)}.whl"
    record = io.StringIO()
    rows = csv.writer(record, lineterminator="\n")
    with zipfile.ZipFile(file, "w") as wheel:
        def add(path: str, content: bytes, mode: int) -> None:
            entry = zipfile.ZipInfo(path, time.gmtime()[:6])
            entry.external_attr = (stat.S_IFREG | mode) << 16
            wheel.writestr(entry, content, zipfile.ZIP_DEFLATED, compression)

        for path, content, mode in entries(root, name, version):
            add(path, content, mode)
            digest = base64.urlsafe_b64encode(hashlib.sha256(content).digest()).rstrip(b"=")
            rows.writerow([path, f"sha256={digest.decode()}", len(content)])
        rows.writerow([f"{name}.dist-info/RECORD", "", ""])
        add(f"{name}.dist-info/RECORD", record.getvalue().encode(), 0o644)
    return file
