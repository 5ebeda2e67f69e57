#!/usr/bin/env python3
"""What the systemd units, the Debian package and the manifests rely on."""

import contextlib
import json
import os
import re
import shlex
import shutil
import socket
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from case import Daemon, Skip, case, main, require, require_in, require_sqlite, run_stepd

UNITS = Path(__file__).resolve().parents[2] / "host/daemon"
AS_NOBODY = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"]


@contextlib.contextmanager
def service_manager(name: str) -> Iterator[socket.socket]:
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as manager:
        manager.bind(name.replace("@", "\0"))
        manager.settimeout(60)
        yield manager


def run_as_nobody(daemon: Daemon) -> None:
    """Gives the daemon an empty state folder and a user that cannot read root's files."""
    require_sqlite("the state folder of another user")
    probe = [*AS_NOBODY, daemon.command[0], "--version"]
    if os.getuid() != 0 or subprocess.run(probe, capture_output=True, check=False).returncode != 0:
        raise Skip("this user cannot run stepd as another")
    daemon.place.chmod(0o755)
    shutil.rmtree(daemon.state, ignore_errors=True)
    daemon.state.mkdir()
    os.chown(daemon.state, 65534, 65534)
    daemon.command = [*AS_NOBODY, *daemon.command]


@case("X48: stepd and a worker tell systemd when they are ready", ())
def _(daemon: Daemon) -> None:
    with service_manager(f"{daemon.place}/notify") as manager:
        daemon.command = ["env", f"NOTIFY_SOCKET={daemon.place}/notify", *daemon.command]
        daemon.launch()
        require_in("READY=1", manager.recv(4096).decode())
        daemon.get("/v1/health/ready")

    with service_manager(f"@{daemon.place}") as manager, subprocess.Popen(
            [daemon.build / "bin/stepd", "worker", "--state-dir", daemon.place / "worker",
             "--server", daemon.server], env={"NOTIFY_SOCKET": f"@{daemon.place}"}) as worker:
        try:
            require_in("READY=1", manager.recv(4096).decode())
        finally:
            worker.kill()


@case("X48: a stepd that waits for its database tells systemd why, and is not ready", ())
def _(daemon: Daemon) -> None:
    require_sqlite("a store that this case names")
    with service_manager(f"{daemon.place}/notify") as manager:
        daemon.command = ["env", f"NOTIFY_SOCKET={daemon.place}/notify", *daemon.command,
                          "--store", f"postgresql://stepd@/stepd?host={daemon.place}"]
        daemon.launch()
        message = manager.recv(4096).decode()
        require(message.startswith("STATUS=waiting") and "READY" not in message, message)
        require_in("PostgreSQL", message)


def backup_unit_words(**overrides: str) -> list[str]:
    """Returns the arguments of the unit's command, expanded as systemd does it."""
    unit = (UNITS / "stepd-backup.service.in").read_text()
    values = unit_variables(unit) | overrides
    words = []
    for word in re.search(r"ExecStart=@bin_folder@/stepctl (.*)", unit)[1].split():
        if word.startswith("${"):
            words.append(values[word[2:-1]])
        else:
            words += values[word[1:]].split() if word.startswith("$") else [word]
    return words


def unit_variables(text: str) -> dict[str, str]:
    lines = re.findall(r"(?m)^ *Environment=(.*)", text)
    return dict(pair.split("=", 1) for line in lines for pair in shlex.split(line))


@case("X40: the backup unit states a day's interval or the manual's", ())
def _(daemon: Daemon) -> None:
    require_sqlite("SQLite backups")
    manual = unit_variables((UNITS.parents[1] / "docs/operating/backup.md").read_text())
    daemon.start()
    for variables, intervals in (({}, ["1d"]), (manual, ["1h", "1d"])):
        daemon.stepctl(*backup_unit_words(**variables | {"BACKUP_FOLDER": str(daemon.place)}))
        audit = json.dumps(daemon.get("/v1/audit"))
        require(re.findall(r"every=(\w+)", audit) == intervals, audit)


@case("X37: the backup unit keeps the newest backups and touches no other file", ())
def _(daemon: Daemon) -> None:
    require_sqlite("SQLite backups")
    folder = daemon.place / "backups"
    words = backup_unit_words(BACKUPS_KEPT="2", BACKUP_FOLDER=str(folder))
    daemon.start()
    require_in("is not a folder", daemon.stepctl(*words, check=False).stderr)
    folder.mkdir()
    (folder / "stepd-before-the-upgrade.backup").touch()

    made = [json.loads(daemon.stepctl("--output", "json", *words).stdout)["file"] for _ in range(3)]

    kept = {*made[1:], str(folder / "stepd-before-the-upgrade.backup")}
    require(set(map(str, folder.iterdir())) == kept, list(folder.iterdir()))
    daemon.stop()
    require(daemon.stepctl(*words, check=False).returncode != 0, "a backup without stepd")
    require(set(map(str, folder.iterdir())) == kept, "a failed backup has deleted one")


@case("X38: stepd's user restores root's backup from stdin", ())
def _(daemon: Daemon) -> None:
    require_sqlite("SQLite backups")
    daemon.start()
    backup = daemon.place / "backup"
    daemon.stepctl("backup", backup)
    daemon.stop()
    run_as_nobody(daemon)

    require_in("--restore - < FILE", run_stepd(daemon, "--restore", backup).stderr)
    with backup.open("rb") as file:
        subprocess.run([*daemon.command, "--restore", "-"], stdin=file, check=True)


@case("X38: --keep-tokens keeps the tokens of a SQLite backup, or says that it is too late", ())
def _(daemon: Daemon) -> None:
    require_sqlite("SQLite backups")
    daemon.start()
    daemon.stepctl("token", "add", "ann", "--role", "read")
    daemon.stepctl("backup", daemon.place / "backup")
    require_in("needs --moved or --restore", run_stepd(daemon, "--keep-tokens").stderr)

    for flags, are_revoked in ((), True), (("--keep-tokens",), False):
        daemon.stop()
        shutil.rmtree(daemon.state)
        restored = run_stepd(daemon, "--restore", daemon.place / "backup", *flags)
        require_in("are revoked" if are_revoked else "are kept", restored.stdout)
        moved = run_stepd(daemon, "--moved", "--keep-tokens")
        require(("already revoked" in moved.stdout + moved.stderr) == are_revoked, moved)
        daemon.start()
        require(("revoked" in daemon.stepctl("token", "list").stdout) == are_revoked, flags)


@case("X11: the token file may be a Secret that root has mounted for stepd's group", ())
def _(daemon: Daemon) -> None:
    run_as_nobody(daemon)
    token = daemon.place / "admin-token"
    token.write_text("a" * 32)
    daemon.command = ["env", f"STEPD_CONFIG_TOKEN_FILE={token}", *daemon.command]
    os.chown(token, 0, 65534)

    for mode, is_good in (0o440, True), (0o444, False), (0o460, False):
        token.chmod(mode)
        checked = run_stepd(daemon, "--check-config", "--listen", "tcp:127.0.0.1:0")
        require((checked.returncode == 0) == is_good, checked)


@case("the Debian package does not wait for a start that waits for a migration", ())
def _(daemon: Daemon) -> None:
    tools = daemon.place / "bin"
    tools.mkdir()
    endless = '[ "$1" != restart ] || exec tail -f /dev/null'
    for name, code in {"getent": "", "systemctl": "", "deb-systemd-invoke": endless}.items():
        (tools / name).write_text(f"#!/bin/sh\n{code}\n")
        (tools / name).chmod(0o755)
    script = (UNITS / "debian/postinst").read_text().replace("/run/systemd/system", str(tools))

    done = subprocess.run(["sh", "-c", script.replace("timeout 5", "timeout 0.2"), "postinst",
                           "configure", "1.2.0"], env={"PATH": f"{tools}:/usr/bin:/bin"},
                          capture_output=True, text=True, check=True, timeout=60)

    require_in("systemctl status stepd", done.stderr)


if __name__ == "__main__":
    sys.exit(main())
