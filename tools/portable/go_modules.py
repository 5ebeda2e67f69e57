"""Writes the Go modules as source, and as a proxy of files (go.dev/ref/mod#goproxy-protocol)."""

import hashlib
import json
import re
import shutil
import zipfile
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[2] / "sdk/go"
MODULE = "stepd.invalid/stepd"
ADAPTER = "stepdpgx"


def write_version(proxy: Path, module: str, version: str, files: dict[str, bytes]) -> None:
    """Earlier versions stay for the projects that require them, but only this one is listed."""
    folder = proxy / module / "@v"
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "list").write_text(f"{version}\n", "utf-8")
    (folder / f"{version}.info").write_text(json.dumps({"Version": version}), "utf-8")
    (folder / f"{version}.mod").write_bytes(files["go.mod"])
    with zipfile.ZipFile(folder / f"{version}.zip", "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in files.items():
            archive.writestr(f"{module}@{version}/{name}", content)


def write_go_modules(output: Path, source: Path = SOURCE) -> Path:
    """Needs no Go. The version has a digest, because Go refuses other bytes under a known one."""
    files = {str(path.relative_to(source)): path.read_bytes()
             for path in sorted(source.rglob("*")) if path.is_file()}
    adapter = {name.removeprefix(f"{ADAPTER}/"): content for name, content in files.items()
               if name.startswith(f"{ADAPTER}/")} | {"LICENSE": files["LICENSE"]}
    manifest = adapter["go.mod"].decode()
    release, = re.findall(rf"{MODULE} (v\S+)", manifest)
    version = f"{release}-h{hashlib.sha256(repr(files).encode()).hexdigest()[:12]}"
    manifest = manifest.replace(f"{MODULE} {release}", f"{MODULE} {version}")
    adapter["go.mod"] = manifest.partition("\nreplace ")[0].encode()

    folder = output / "go"
    write_version(folder / "proxy", f"{MODULE}/{ADAPTER}", version, adapter)
    write_version(folder / "proxy", MODULE, version, {
        name: content for name, content in files.items() if not name.startswith(f"{ADAPTER}/")})
    shutil.rmtree(folder / "stepd", ignore_errors=True)
    shutil.copytree(source, folder / "stepd")
    return folder
