"""Steps that block or use child processes, for python_processes_test.py. A success returns 9."""

import asyncio
import logging
import multiprocessing
import os
import subprocess
import sys
import threading
from concurrent.futures import ProcessPoolExecutor
from pathlib import Path

import stepd
from stepd.steps import Failed

worker = stepd.Worker(stop_limit=float(os.environ.get("STOP_LIMIT", 600)), grace=0)


def block_until_go():
    """A Call that no worker has made is never stopped, so this ignores a stop."""
    while not Path("go").exists():
        stepd.Call().sleep(0.02)


def square(number):
    logging.getLogger(__name__).info("squaring")
    return number * number


@worker.step("forks.pool", timeout=600)
def pool(method: str) -> int:
    with multiprocessing.get_context(method).Pool(1) as processes:
        return processes.apply(square, (3,))


@worker.step("forks.executor", timeout=600)
async def executor() -> int:
    with ProcessPoolExecutor(1) as processes:
        return await asyncio.get_running_loop().run_in_executor(processes, square, 3)


@worker.step("forks.locked", timeout=600)
def locked(call: stepd.Call) -> int:
    """It forks at the worst moment: another thread holds the lock of the job's log."""
    def hold():
        with call._channel._link.lock:
            held.set()
            forked.wait()

    held, forked = threading.Event(), threading.Event()
    threading.Thread(target=hold).start()
    held.wait()
    if not (child := os.fork()):
        call.heartbeat()
        sys.exit(square(3))
    forked.set()
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])


@worker.step("forks.terminated", timeout=600)
def terminated() -> int:
    """The signal usually arrives before the child has run any Python code."""
    for _ in range(5):
        child = multiprocessing.get_context("fork").Process(target=threading.Event().wait)
        child.start()
        child.terminate()
        child.join()
    return 9


@worker.step("forks.program", timeout=600)
def program(command: str) -> int:
    return subprocess.run(command, shell=True, check=False).returncode


@worker.step("forks.failing", timeout=600)
def failing() -> int:
    program("sleep 600 & echo it child $! >>notes")
    raise Failed("gave_up")


failing.compensate(lambda: None)


@worker.step("forks.thread", timeout=600)
async def thread() -> int:
    def work():
        Path("began").touch()
        block_until_go()

    try:
        await asyncio.to_thread(work)
    finally:
        Path("cancelled").touch()
    return 9


@worker.step("forks.waiting", timeout=8, retry={"attempts_max": 1})
async def waiting() -> int:
    Path("began").touch()
    if not Path("go").exists():
        await asyncio.Event().wait()
    return 9


@worker.step("forks.blocking", timeout=600)
async def blocking() -> int:
    block_until_go()
    return 9


worker.run()  # The children of a pool import this module again.
