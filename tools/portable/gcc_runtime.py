"""Copies GCC's runtime into an installed tree, because Debian's own is too old for stepd.

CPack runs this file with the tree of the Debian package as its argument.
"""

import os
import re
import sys
from pathlib import Path

from libraries import (
    LIBRARIES, LICENCES, PackagingError, copy, needed_libraries, plugins_of, programs_of, run,
)

RUNTIME = re.compile(r"lib(stdc\+\+|gcc_s|atomic|gomp)\.so")
NOTICE = """\
These files in lib/stepd/libraries are GCC's runtime, unmodified except that they are stripped:

{files}
Copyright (C) Free Software Foundation, Inc.

They are under the GNU General Public License, version 3 or later, with the GCC Runtime Library
Exception below, and come without any warranty. The licence's text is in GPL-3, beside this file.
You may replace them with those of a later GCC. The source code is at https://gcc.gnu.org/, and the
distributor in parentheses publishes the scripts that built it.

"""


def compiler_of(library: Path) -> str:
    """Returns a text such as "GCC: (conda-forge gcc 16.2.0-7) 16.2.0", if the file has one."""
    found = re.search(r"GCC: .*", run("readelf", "--string-dump=.comment", library))
    return found[0] if found else run("g++", "--version").splitlines()[0]


def bundle_gcc_runtime(root: Path) -> None:
    """Also makes the programs below `root`, and so their plugins, prefer the bundled libraries."""
    files = ""
    for name, file in sorted(needed_libraries([*programs_of(root), *plugins_of(root)]).items()):
        if RUNTIME.match(name):
            copy(file, root / LIBRARIES / name)
            run("strip", "--strip-unneeded", root / LIBRARIES / name)
            files += f"  {name}, from {compiler_of(file)}\n"
    for program in programs_of(root):
        to_root = "../" * len(program.parent.relative_to(root).parts)
        run("patchelf", "--force-rpath", "--set-rpath", f"$ORIGIN/{to_root}{LIBRARIES}", program)

    copy(Path("/usr/share/common-licenses/GPL-3"), root / LICENCES / "gcc/GPL-3")
    exception = Path(__file__).with_name("gcc_runtime_exception.txt").read_text("utf-8")
    (root / LICENCES / "gcc/copyright").write_text(NOTICE.format(files=files) + exception, "utf-8")
    with (root / "share/doc/stepd/copyright").open("a", encoding="utf-8") as notice:
        notice.write(f"\nThe files in {LIBRARIES} have their own licences; see {LICENCES}.\n")


if __name__ == "__main__":
    os.umask(0o022)
    try:
        bundle_gcc_runtime(Path(sys.argv[1]))
    except PackagingError as error:
        sys.exit(f"tools/package: {error}")
