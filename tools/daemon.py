"""The real daemon as a script holds it: started, asked, stopped, or killed without warning."""

import http.client
import json
import re
import shlex
import signal
import socket
import subprocess
import time
from pathlib import Path

# A daemon goes on after a data race or a failed assertion, so only its log shows them.
DEFECT = re.compile(rb"WARNING: ThreadSanitizer|assertion failed|: runtime error: "
                    rb"|ERROR: AddressSanitizer: [a-z]+-(?:use|buffer)")
# This also matches crashes that a test has asked for.
SANITIZER_REPORT = re.compile(rb"(ERROR|WARNING|SUMMARY): \w+Sanitizer")
# A test prints this line to let run_tests.py repeat it.
OUT_OF_TIME = "the case only ran out of time"


class Trouble(Exception):
    """What went wrong, as a sentence for the person who ran the script."""


class OutOfTime(Trouble):
    """Something did not happen in time, and nothing wrong was seen. A busy machine may cause it."""


class Unreachable(Trouble):
    """The daemon did not answer: it is dead, or died while it was asked."""


class UnixConnection(http.client.HTTPConnection):
    def __init__(self, path, timeout):
        super().__init__("localhost", timeout=timeout)
        self._path = str(path)

    def connect(self):
        self.sock = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
        self.sock.settimeout(self.timeout)
        self.sock.connect(self._path)


class Daemon:
    """The stepd of `build` (a folder with bin/ and plugins/), with its state and log in `place`."""

    store_flags = ()  # of every daemon; tests set them to run on PostgreSQL
    any_has_crashed = False  # A daemon has failed, or has logged a report of a sanitizer.

    def __init__(self, build, place, options=(), plugins=None):
        self.build = Path(build)
        self.place = Path(place)
        self.state = self.place / "state"
        self.socket = self.state / "stepd.sock"
        self.server = f"unix:{self.socket}"
        self.log = self.place / "stepd.log"
        self.command = [str(self.build / "bin/stepd"), "--state-dir", str(self.state), "--plugins",
                        str(plugins or self.build / "plugins"), *self.store_flags,
                        *map(str, options)]
        self.may_log_defects = False  # Tests set this if they plant one.
        self._checked_bytes = 0
        self._process = None

    def launch(self, prepare=lambda: None):
        """Starts it, and does not wait for anything. `prepare` runs in its process before it."""
        # An interrupt in between would leave a process behind that nobody knows.
        before = signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGINT, signal.SIGTERM})

        def begin():
            signal.pthread_sigmask(signal.SIG_SETMASK, before)
            prepare()

        try:
            with self.log.open("ab") as log:
                self._process = subprocess.Popen(
                    self.command, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                    preexec_fn=begin)
        finally:
            signal.pthread_sigmask(signal.SIG_SETMASK, before)

    def start(self):
        """Starts it and returns once it answers."""
        self.launch()
        end = time.monotonic() + 60
        while True:
            try:
                self.ask("GET", "/v1/health")
                return
            except Unreachable:
                if self.ended(within=0.01):
                    raise Trouble(f"stepd ended by itself:\n{self.last_words()}") from None
                if time.monotonic() > end:
                    raise OutOfTime(f"stepd does not answer:\n{self.last_words()}") from None

    def ended(self, within):
        """Whether it has ended, or does within so many seconds."""
        try:
            self._process.wait(timeout=within)
            return True
        except subprocess.TimeoutExpired:
            return False

    def exit_code(self, within=60):
        """Waits for its end; below zero: the signal that ended it."""
        if not self.ended(within):
            raise OutOfTime(f"stepd does not end:\n{self.last_words()}")
        return self._process.returncode

    def process_id(self):
        return self._process.pid

    def signal(self, number):
        self._process.send_signal(number)

    def kill(self):
        if self._process:
            self._process.send_signal(signal.SIGKILL)
            Daemon.any_has_crashed |= self._process.wait() not in (0, -signal.SIGKILL)
            self.check_log()

    def check_log(self):
        """Raises Trouble if the log has gained a failed assertion or a sanitizer's report."""
        if self.may_log_defects or not self.log.is_file():
            return
        with self.log.open("rb") as log:
            log.seek(self._checked_bytes)
            text = log.read()
        self._checked_bytes += len(text)
        Daemon.any_has_crashed |= bool(SANITIZER_REPORT.search(text))
        if defect := DEFECT.search(text):
            start = text.rfind(b"\n", 0, defect.start()) + 1
            report = text[start:start + 20000].decode(errors="replace")
            raise Trouble(f"stepd has logged a defect:\n{report}")

    def stop(self):
        """Has it end in good order, and answers its exit code; None when it never started."""
        if self._process is None:
            return None
        if self._process.poll() is None:
            self._process.terminate()
            if not self.ended(within=60):
                self.kill()
        self.check_log()
        return self._process.returncode

    def ask(self, method, path, body=None, kind="application/json", timeout=30, tenant=None):
        """(status, text); Unreachable when there is no whole answer."""
        status, _, text = self.exchange(method, path, body, kind, timeout, tenant)
        return status, text

    def exchange(self, method, path, body=None, kind="application/json", timeout=30, tenant=None):
        """(status, content type, text) as `ask`."""
        connection = UnixConnection(self.socket, timeout)
        try:
            headers = {"Content-Type": kind} if body is not None else {}
            if tenant:
                headers["X-Stepd-Tenant"] = tenant
            connection.request(method, path, body=body, headers=headers)
            answer = connection.getresponse()
            return answer.status, answer.getheader("Content-Type", ""), answer.read().decode()
        except (OSError, http.client.HTTPException) as error:
            raise Unreachable(str(error)) from error
        finally:
            connection.close()

    def get(self, path):
        status, text = self.ask("GET", path)
        if status != 200:
            raise Trouble(f"GET {path} answered {status}: {text}")
        return json.loads(text)

    def notices(self, job: str) -> list[str]:
        return [each["code"] for each in self.journal(job) if each["type"] == "notice"]

    def journal(self, job):
        """All entries of a job's journal, in order."""
        after, entries = 0, []
        while after is not None:
            page = self.get(f"/v1/jobs/{job}/journal?after={after}&limit=200")
            entries += [entry for row in page["rows"] for entry in row["entries"]]
            after = page["next"]
        return entries

    def stepctl(self, *arguments, check=True, given=None, timeout=60):
        """Runs one command with `given` as its input; code, stdout and stderr are in the answer.

        A verb is refused while its step is in a call, and a waiting or retrying step makes short
        calls at any time. With `check`, such a command is repeated, as its error advises.
        """
        end = time.monotonic() + 10
        while True:
            answer = subprocess.run(
                [str(self.build / "bin/stepctl"), "--server", self.server, *map(str, arguments)],
                input=given, stdin=None if given is not None else subprocess.DEVNULL,
                capture_output=True, text=True, check=False, timeout=timeout)
            is_early = answer.returncode != 0 and "wait until the call returns" in answer.stderr
            if not (check and is_early and time.monotonic() < end):
                break
            time.sleep(0.05)
        if check and answer.returncode != 0:
            raise Trouble(f"`stepctl {shlex.join(map(str, arguments))}` ended with "
                          f"{answer.returncode}:\n{answer.stdout}{answer.stderr}")
        return answer

    def last_words(self):
        return "\n".join(self.log.read_text(encoding="utf-8", errors="replace").splitlines()[-25:])


def wait_for(what, fact, patience=60, interval=None):
    """Looks until `fact()` is true, and answers what it found; OutOfTime if it stays untrue.

    Without an `interval`, the pauses grow from 10 to 50 ms, so that long waits cost less.
    """
    began = time.monotonic()
    while True:
        found = fact()
        if found:
            return found
        waited = time.monotonic() - began
        if waited > patience:
            raise OutOfTime(f"not within {patience} s: {what}")
        time.sleep(min(max(waited / 10, 0.01), 0.05) if interval is None else interval)
