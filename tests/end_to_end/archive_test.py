#!/usr/bin/env python3
"""The step `archive.unpack`."""

import gzip
import io
import json
import sys
import tarfile
import zipfile
from pathlib import Path

TREE = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TREE / "tests/manual"))
from case import case, main, require, submit, wait_for_state  # noqa: E402
from connector import output_of, require_refused, start_with  # noqa: E402
from examples import blocks_of  # noqa: E402

FILES = {"plants.csv": b"name\nfern\n" * 50_000, "Łódź/empty": b""}


def zipped(files, **options):
    packed = io.BytesIO()
    with zipfile.ZipFile(packed, "w", options.get("method", zipfile.ZIP_DEFLATED)) as archive:
        for name, content in files.items():
            archive.writestr(name, content)
    return packed.getvalue()


def tarred(files, **fields):
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as archive:
        for name, content in files.items():
            entry = tarfile.TarInfo(name)
            for field, value in {"size": len(content), **fields}.items():
                setattr(entry, field, value)
            archive.addfile(entry, io.BytesIO(content))
    return packed.getvalue()


def folder_of(daemon):
    folder = daemon.place / "files/default"
    folder.mkdir(parents=True)
    start_with(daemon, 'files = "files"')
    return folder


@case("J25: ZIP, gzip and tar files are unpacked into the job's folder", ("archive",))
def _(daemon):
    folder = folder_of(daemon)
    legacy = zipped({"caf?": b"1"}).replace(b"caf?", "café".encode("cp437"))

    for name, packed, more, files in (
            ("plants.zip", zipped(FILES | {"d/": b"", "__MACOSX/._a": b"x"}), {}, FILES),
            ("download", tarred(FILES), {}, FILES),
            ("a.csv.gz", gzip.compress(b"a\n") + gzip.compress(b"1\n"), {}, {"a.csv": b"a\n1\n"}),
            ("empty.gz", gzip.compress(b""), {}, {"empty": b""}),
            ("none.zip", zipped({}), {}, {}),
            ("old.zip", legacy, {"encoding": "cp437"}, {"café": b"1"})):
        (folder / name).write_bytes(packed)
        output = output_of(daemon, "archive.unpack", {"file": name, **more})
        found = {each["path"].split("/", 2)[2]: (folder / each["path"]).read_bytes()
                 for each in output["files"]}
        require(found == files, (name, output))
    output = output_of(daemon, "archive.unpack", {"file": "a.csv.gz", "into": "kept"})
    require(output == {"files": [{"path": "kept/a.csv", "bytes": 4}]}, output)
    example = next(blocks_of(TREE / "docs/reference/steps/archive.md"))
    wait_for_state(daemon, submit(daemon, json.loads(example.text)), "succeeded")


@case("J25: a damaged, large or escaping archive is refused and leaves no file", ("archive",))
def _(daemon):
    folder = folder_of(daemon)
    first = {"first": b"1"}
    stored = zipped(first | {"b": b"abcdef"}, method=zipfile.ZIP_STORED)
    flat = gzip.compress(b"abcdef", compresslevel=0)

    for packed, says in (
            (zipped(first | {"../out": b""}), "leave the folder"),
            (zipped(first | {"a/../../out": b""}), "leave the folder"),
            (tarred(first | {str(daemon.place / "out"): b""}), "leave the folder"),
            (tarred({"link": b""}, type=tarfile.SYMTYPE, linkname=".."), "link"),
            (zipped(first | {"./first": b""}), "twice"),
            (zipped(first | {"first/b": b""}), "a file and a folder"),
            (zipped({str(n): b"" for n in range(5001)}), "5,000"),
            (stored.replace(b"abcdef", b"abcdeX"), "cannot be read"),
            (flat.replace(b"abcdef", b"abcdeX"), "cannot be read"),
            (zipped({"caf?": b"1"}).replace(b"caf?", b"caf\x82"), "encoding"),
            (zipped(FILES)[:500], "cannot be read"),
            (gzip.compress(FILES["plants.csv"])[:500], "cannot be read"),
            (b"<html>Not found</html>", "not a ZIP"), (b"", "a.bin")):
        (folder / "a.bin").write_bytes(packed)
        require_refused(daemon, "archive.unpack", {"file": "a.bin"}, "bad_archive", "a.bin", says)
    (folder / "a.bin").write_bytes(zipped(first | FILES))
    require_refused(daemon, "archive.unpack", {"file": "a.bin", "bytes_max": 1000},
                    "file_too_large", "1000", "bytes_max")
    require_refused(daemon, "archive.unpack", {"file": "a.bin", "into": "../other"}, "bad_path")
    require_refused(daemon, "archive.unpack", {"file": "absent"}, "file_not_found")

    left = [path.name for path in folder.rglob("*") if path.is_file()]
    require(left == ["a.bin"] and not (daemon.place / "out").exists(), left)


if __name__ == "__main__":
    sys.exit(main())
