"""The folder of `call.files`, in a worker and in a test (J22)."""

import contextlib
import functools
import os
import shutil
import stat
import sys
import tempfile
import weakref
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from ._steps_outcomes import Retry

_CODE = "no_files_folder"


def create_job_folder(request: Mapping[str, Any]) -> Path:
    """It never creates the configured folder itself, which may not be mounted."""
    if "files" not in request:
        raise Retry(_CODE, "no folder is configured for files: set files at the top of stepd's "
                    "configuration")
    if request.get("files_user", os.geteuid()) != os.geteuid():
        raise Retry(_CODE, "the worker does not run as stepd's user, so stepd could not delete its "
                    f"files: name its group for the tenant {request['tenant']} in files_groups, in "
                    "stepd's configuration")
    folder = Path(request["files"])
    for each in (folder.parent.parent, folder.parent, folder):
        try:
            each.mkdir(0o770, exist_ok=True)
        except OSError as error:
            raise Retry(_CODE, f"cannot create {each}: {error.strerror}; mount stepd's files "
                        "folder there, and let this user enter it") from None
    return folder


def _inherit_access_list(path: Path) -> bool:
    """What was moved into a folder lacks that folder's list. Returns whether it has got it now."""
    own, inherited = "system.posix_acl_access", "system.posix_acl_default"
    if sys.platform != "linux":
        return False
    with contextlib.suppress(OSError):  # The parent has no list.
        if own not in os.listxattr(path):
            entries = os.getxattr(path.parent, inherited)
            for name in (own, inherited) if path.is_dir() else (own,):
                os.setxattr(path, name, entries)
            return True
    return False


def share_contents(folder: Path) -> None:
    """An explicit mode, as of `mkdtemp`, masks the inherited rights of stepd and the group."""
    for parent, folders, files in os.walk(folder):
        for path in (Path(parent, name) for name in folders + files):
            with contextlib.suppress(OSError):  # It is gone, or another user owns it.
                mode = path.lstat().st_mode
                wanted = stat.S_IRWXG if stat.S_ISDIR(mode) else stat.S_IRGRP
                if stat.S_ISLNK(mode):
                    continue
                if _inherit_access_list(path) or mode & wanted != wanted:
                    path.chmod(stat.S_IMODE(mode) | wanted)


class TemporaryFiles:
    """The folder is created at its first use, and deleted with this object."""

    @functools.cached_property
    def path(self) -> Path:
        name = tempfile.mkdtemp(prefix="stepd-files-")
        weakref.finalize(self, shutil.rmtree, name, ignore_errors=True)
        return Path(name)
