#!/usr/bin/env python3
"""Makes a build's portable archive and wheel, and the packages for Python, Node.js and Go."""

import argparse
import json
import os
import platform
import shutil
import sys
import tarfile
import tempfile
from pathlib import Path

from gcc_runtime import bundle_gcc_runtime
from go_modules import write_go_modules
from libraries import PackagingError, bundle, run
from server_wheel import write_wheel

TREE = Path(__file__).resolve().parents[2]


def install(build: Path, component: str, stage: Path) -> Path:
    """Returns the prefix. It is that of the Debian packages, so that both have the same files."""
    run("cmake", "--install", build, "--component", component, "--prefix", "/usr", "--strip",
        environment=os.environ | {"DESTDIR": str(stage)})
    return stage / "usr"


def portable_tree(build: Path, work: Path) -> Path:
    root = install(build, "stepd", work / "main")
    install(build, "sdk", work / "main")
    # The daemon does not load the examples from there unless it is told to.
    examples = install(build, "examples", work / "examples")
    (examples / "lib/stepd/plugins").rename(root / "lib/stepd/examples")
    shutil.rmtree(root / "lib/systemd")  # The unit names /usr/bin/stepd.
    bundle_gcc_runtime(root)
    bundle(root)
    # stepd refuses plugins that others can write, so the packager's umask must not matter.
    for path in (root, *root.rglob("*")):
        path.chmod(0o755 if path.stat().st_mode & 0o100 else 0o644)
    return root


def owned_by_root(entry: tarfile.TarInfo) -> tarfile.TarInfo:
    entry.uid = entry.gid = 0
    entry.uname = entry.gname = "root"
    entry.mode = 0o755 if entry.mode & 0o100 else 0o644
    entry.mtime = int(entry.mtime)  # A fraction would need an extended header.
    return entry


def write_archive(root: Path, version: str, output: Path, compression: int) -> Path:
    name = f"stepd-{version}-linux-{platform.machine()}"
    file = output / f"{name}.tar.gz"
    with tarfile.open(file, "w:gz", compresslevel=compression) as archive:
        archive.add(root, name, filter=owned_by_root)
    return file


def write_python_wheel(work: Path, output: Path) -> Path:
    """Builds a copy, because setuptools writes into the source folder and reuses what it finds."""
    source = work / "python"
    shutil.copytree(TREE / "sdk/python", source,
                    ignore=shutil.ignore_patterns("__pycache__", "build", "*.egg-info"))
    run(sys.executable, "-m", "build", "--wheel", "--no-isolation", "--outdir", work, source)
    return Path(shutil.copy(next(work.glob("*.whl")), output))


def write_node_package(output: Path) -> Path:
    """Writes what `npm pack` would, so that packaging needs no Node.js."""
    source = TREE / "sdk/node"
    manifest = json.loads((source / "package.json").read_bytes())
    file = output / f"{manifest['name']}-{manifest['version']}.tgz"
    with tarfile.open(file, "w:gz") as archive:
        for name in ("package.json", "README.md", "LICENSE", *manifest["files"]):
            for path in filter(Path.is_file, [source / name, *sorted((source / name).rglob("*"))]):
                archive.add(path, f"package/{path.relative_to(source)}", filter=owned_by_root)
    return file


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=Path, help="a finished build folder")
    parser.add_argument("output", type=Path, help="the folder for the packages")
    parser.add_argument("--compression", type=int, choices=range(10), default=6, metavar="0..9")
    given = parser.parse_args()
    given.output.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(prefix="stepd-portable-") as work:
        root = portable_tree(given.build, Path(work))
        version = run(root / "bin/stepd", "--version").split()[1]
        print(write_archive(root, version, given.output, given.compression))
        print(write_wheel(root, version, given.output, given.compression))
        print(write_python_wheel(Path(work), given.output))
        print(write_node_package(given.output))
        print(write_go_modules(given.output))


if __name__ == "__main__":
    try:
        main()
    except PackagingError as error:
        sys.exit(f"tools/package: {error}")
