"""Copies what an installed tree loads at run time into that tree, with the licences."""

import re
import shutil
import struct
import subprocess
from collections.abc import Iterable
from pathlib import Path

LIBRARIES = "lib/stepd/libraries"
LICENCES = "share/doc/stepd/licenses"
ZONES = Path("/usr/share/zoneinfo")
# Every system that fits the wheel's manylinux tag has this.
SYSTEM_PACKAGES = {"libc6"}
# The packages of these headers are compiled into the programs, so the loader does not list them.
COMPILED_IN = ("boost/json.hpp", "CLI/CLI.hpp", "protozero/pbf_reader.hpp", "re2/re2.h",
               "sqlite3.h")
NOTICE = """\
This installation of stepd contains files or compiled code of the Debian packages below. Each has
its licence in PACKAGE/copyright. The texts that those files cite as /usr/share/common-licenses are
in common-licenses/. Their shared libraries in lib/stepd/libraries are unmodified, except that
libarchive and libexpat call getentropy in place of arc4random_buf. You may replace them. Debian
publishes their source code: apt-get source SOURCE=VERSION

GCC's runtime has its own notice, in gcc/copyright.

PACKAGE SOURCE=VERSION [other sources that it was built with]
"""


class PackagingError(Exception):
    """Its text tells the person who is packaging what is wrong."""


def run(*command: str | Path, environment: dict[str, str] | None = None) -> str:
    """Returns the output of a command that must succeed."""
    try:
        ran = subprocess.run(command, capture_output=True, text=True, check=False, env=environment)
    except FileNotFoundError:
        raise PackagingError(f"{command[0]} is not installed; run: tools/setup packages") from None
    if ran.returncode != 0:
        raise PackagingError(f"{command[0]} failed:\n{ran.stdout}{ran.stderr}")
    return ran.stdout


def programs_of(root: Path) -> list[Path]:
    return [*root.glob("bin/*"), *root.glob("libexec/stepd/*")]


def plugins_of(root: Path) -> list[Path]:
    return [*root.glob("lib/stepd/*/*.so")]


def needed_libraries(files: Iterable[Path]) -> dict[str, Path]:
    """Maps the name of each direct or indirect dependency to its file on this machine."""
    listing = run("ldd", *files, environment={"PATH": "/usr/bin:/bin", "LC_ALL": "C"})
    if missing := sorted(set(re.findall(r"(\S+) => not found", listing))):
        raise PackagingError(f"the build needs {', '.join(missing)}; run: tools/setup")
    return {name: Path(file).resolve() for name, file in re.findall(r"(\S+) => (/\S+)", listing)}


def owning_packages(files: set[Path]) -> dict[Path, str]:
    """Raises PackagingError for a file that is not Debian's, because its licence is unknown."""
    # dpkg knows some files of /usr/lib by their older path below /lib, and fails on the other path.
    paths = {path for file in files for path in (str(file), str(file).removeprefix("/usr"))}
    listing = subprocess.run(["dpkg-query", "--search", *paths], capture_output=True, text=True,
                             check=False).stdout
    packages = {Path(file).resolve(): package
                for package, file in re.findall(r"(?m)^([^:\s]+)\S*: (/.*)$", listing)}
    if foreign := files - set(packages):
        raise PackagingError(f"{min(foreign)} is in no Debian package, so its licence is unknown; "
                             "build with the libraries that tools/setup installs")
    return packages


def copy(source: Path, target: Path) -> None:
    target.parent.mkdir(parents=True, exist_ok=True)
    shutil.copyfile(source, target)


def version_hash(name: bytes) -> bytes:
    """The ELF hash of the System V ABI, as it stands beside the name of a needed version."""
    value = 0
    for byte in name:
        value = (value << 4) + byte
        value = (value ^ (value >> 24 & 0xf0)) & 0x0fffffff
    return struct.pack("=I", value)


def lower_glibc(file: Path) -> None:
    """libarchive and Poco's libexpat need glibc 2.36 only to get a salt from arc4random_buf.

    getentropy takes the same arguments and is in glibc 2.25, so this renames the imported symbol.
    """
    if re.findall(r"(\w+)@GLIBC_2\.36", run("nm", "--dynamic", file)) != ["arc4random_buf"]:
        return
    content = file.read_bytes()
    for old, new in ((b"\0arc4random_buf\0", b"\0getentropy"), (b"GLIBC_2.36\0", b"GLIBC_2.25"),
                     (version_hash(b"GLIBC_2.36"), version_hash(b"GLIBC_2.25"))):
        # The tables of the loader are at the start of the file, before any code or other text.
        content = content.replace(old, new.ljust(len(old), b"\0"), 1)
    file.write_bytes(content)
    if re.search("undefined symbol|not found", run("ldd", "--function-relocs", file)):
        raise PackagingError(f"{file.name} does not load after its change; adapt {__file__}")


def needed_glibc(root: Path) -> str:
    """The oldest version of glibc, such as "2.35", on which everything below `root` loads."""
    files = [*programs_of(root), *root.glob("lib/stepd/**/*.so*")]
    needs = run("objdump", "--private-headers", *files).replace("GLIBC_ABI_DT_RELR", "GLIBC_2.36")
    minor = max(map(int, re.findall(r"GLIBC_2\.(\d+)", needs)))
    return f"2.{minor}"


def bundle_libraries(root: Path) -> set[str]:
    """Adds Debian's libraries to those that `root` already has. Returns their packages."""
    # libmariadb loads these to log in; plugins/databases/mariadb.cpp names their folder.
    client = needed_libraries([root / "lib/stepd/plugins/mariadb.so"])["libmariadb.so.3"]
    logins = {str(file.relative_to(client.parent)): file
              for file in client.parent.glob("libmariadb3/plugin/*.so")}
    files = logins | needed_libraries([*programs_of(root), *plugins_of(root), *logins.values()])
    files = {name: file for name, file in files.items() if not (root / LIBRARIES / name).exists()}
    packages = owning_packages(set(files.values()))
    for name, file in files.items():
        if packages[file] not in SYSTEM_PACKAGES:
            copy(file, root / LIBRARIES / name)
    for pattern in "libarchive.so*", "libexpat.so*":
        for library in (root / LIBRARIES).glob(pattern):
            lower_glibc(library)
    return {packages[file] for file in files.values()} - SYSTEM_PACKAGES


def bundle_zones(root: Path) -> None:
    """Copies the zones and aliases that the database's own index names."""
    index = (ZONES / "tzdata.zi").read_text("utf-8")
    for name in re.findall(r"(?m)^(?:Z|L \S+) (\S+)", index):
        copy(ZONES / name, root / "share/stepd/zoneinfo" / name)


def bundle_licences(root: Path, packages: set[str]) -> None:
    for package in packages:
        copy(Path("/usr/share/doc", package, "copyright"), root / LICENCES / package / "copyright")
    shutil.copytree("/usr/share/common-licenses", root / LICENCES / "common-licenses")
    sources = run("dpkg-query", "--show", "--showformat",
                  "${Package} ${source:Package}=${source:Version} ${Built-Using}\n", *packages)
    (root / LICENCES / "README").write_text(NOTICE + sources.replace(" \n", "\n"), "utf-8")


def bundle(root: Path) -> None:
    packages = bundle_libraries(root)
    bundle_zones(root)
    compiled_in = owning_packages({Path("/usr/include", header) for header in COMPILED_IN})
    bundle_licences(root, {*packages, *compiled_in.values(), "tzdata"})
