"""Makes Python lack what it lacks on $IMITATED_SYSTEM, which is win32 or darwin.

Each process with this folder on its PYTHONPATH runs it, including step processes.
"""

import asyncio
import importlib
import os
import selectors
import sys
from collections.abc import Callable
from typing import Any

LINUX_ONLY = {
    "os": "eventfd memfd_create pidfd_open pipe2 waitid",
    "fcntl": "F_SETSIG", "select": "epoll", "signal": "pidfd_send_signal sigtimedwait",
    "socket": "SO_PEERCRED TCP_KEEPIDLE TCP_USER_TIMEOUT", "time": "CLOCK_BOOTTIME"}
UNIX_ONLY = {
    "os": "fchmod fork getegid geteuid getgid getpgid getpgrp getuid killpg mkfifo "
          "register_at_fork set_blocking setsid sysconf O_NONBLOCK WNOHANG",
    "signal": "alarm pthread_kill pthread_sigmask setitimer SIGALRM SIGCHLD SIGHUP SIGKILL SIGPIPE "
              "SIGQUIT SIGUSR1 SIGUSR2",
    "asyncio": "open_unix_connection", "select": "poll",
    "socket": "AF_UNIX MSG_DONTWAIT SO_REUSEPORT", "time": "clock_gettime CLOCK_MONOTONIC"}


def remove(names_by_module: dict[str, str]) -> None:
    for module, names in names_by_module.items():
        for name in names.split():
            vars(importlib.import_module(module)).pop(name, None)


def hide_linux(event: str, arguments: tuple[Any, ...]) -> None:
    if (event in ("open", "os.listdir", "os.scandir", "ctypes.dlopen")
            and str(arguments[0]).startswith(("/proc", "librt.so", "libc.so"))):
        raise FileNotFoundError(arguments[0])


def without_proc(test: Callable[[Any], bool]) -> Callable[[Any], bool]:
    return lambda path: not str(path).startswith("/proc") and test(path)


def imitate_windows() -> None:
    import signal
    import socket

    pair, family = socket.socketpair, socket.AF_UNIX
    vars(socket)["socketpair"] = lambda: pair(family)
    vars(signal)["SIGBREAK"] = signal.SIGQUIT
    remove(UNIX_ONLY)
    sys.modules.update(dict.fromkeys(["fcntl", "grp", "pwd", "resource", "termios"]))
    # The proactor loop does not implement these methods.
    for name in "add_reader", "add_writer", "add_signal_handler", "create_unix_connection":
        setattr(asyncio.SelectorEventLoop, name, getattr(asyncio.AbstractEventLoop, name))


# These modules choose their implementation when they are imported, and need the real system's.
for each in ("concurrent.futures.process concurrent.futures.thread ctypes http.server ssl "
             "urllib.request uuid").split():
    importlib.import_module(each)
asyncio.new_event_loop().close()
remove(LINUX_ONLY)
vars(selectors)["DefaultSelector"] = selectors.SelectSelector
vars(os.path).update(exists=without_proc(os.path.exists), isdir=without_proc(os.path.isdir))
sys.addaudithook(hide_linux)
sys.platform = os.environ["IMITATED_SYSTEM"]
if sys.platform == "win32":
    imitate_windows()
