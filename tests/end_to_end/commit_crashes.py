"""Kills a daemon before a chosen commit, which commit_gate.c holds until its connection closes."""

import contextlib
import select
import socket


def hold_commits(daemon):
    """Call it before the daemon starts."""
    daemon.command[:0] = ["env", f"LD_PRELOAD={daemon.build}/tests/commit_gate.so",
                          f"COMMIT_GATE={daemon.place}/gate",
                          "ASAN_OPTIONS=verify_asan_link_order=0"]


def crashes_after(daemon, commits, told):
    """Returns the future that `told` makes, and whether the daemon was killed before its end."""
    with socket.socket(socket.AF_UNIX) as gate, contextlib.ExitStack() as undo:
        gate.bind(str(daemon.place / "gate"))
        undo.callback((daemon.place / "gate").unlink)
        gate.listen()
        future = told()
        while not future.done():
            if select.select([gate], [], [], 0.05)[0]:
                with gate.accept()[0]:
                    if (commits := commits - 1) < 0:
                        daemon.kill()
                        return future, True
    return future, False
