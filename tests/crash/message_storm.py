#!/usr/bin/env python3
"""Messages to sagas that count, while the daemon is killed with SIGKILL again and again.

Each message has an id of its own and is sent again until it is answered. Afterwards every saga must
have counted each message that was sent to it exactly once, and nothing may lie in the dead letters.
--seed or STEPD_SEED selects other random choices.
"""

import sys

sys.dont_write_bytecode = True

import argparse
import http.client
import json
import os  # noqa: E402
import random
import shutil
import tempfile
import threading
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[2] / "tools"))
from daemon import Daemon, Trouble, UnixConnection, Unreachable, wait_for  # noqa: E402

LIFE_SECONDS = (0.02, 0.5)  # before a kill
KILLED_WHILE_STARTING = 0.25  # other lives count from the first answer, however slow the machine
PUBLISHERS = 8


class Storm:
    def __init__(self, arguments):
        self.chance = random.Random(arguments.seed)
        self.messages, self.sagas = arguments.messages, arguments.sagas
        self.folder = Path(tempfile.mkdtemp(prefix="stepd-message-storm-"))
        plugins = self.folder / "plugins"
        plugins.mkdir()
        shutil.copy(arguments.build / "plugins/demo.so", plugins)
        self.daemon = Daemon(arguments.build, self.folder, ["--log-level", "warn"], plugins)
        self.kills = 0
        self.publishing = PUBLISHERS
        self.trouble = []
        self.over = threading.Event()  # nobody sets it

    def publish(self, publisher):
        """Its share of the messages, each until it is answered."""
        try:
            connection = None
            for number in range(publisher, self.messages, PUBLISHERS):
                body = json.dumps({"type": "demo.tick", "id": f"m{number}",
                                   "correlation": f"c{number % self.sagas}", "body": {"by": 1}})
                while True:
                    try:
                        connection = connection or UnixConnection(self.daemon.socket, 30)
                        connection.request("POST", "/v1/messages", body=body,
                                           headers={"Content-Type": "application/json"})
                        answer = connection.getresponse()
                        text = answer.read().decode()
                        if answer.status in (200, 201):
                            break
                        if answer.status != 503:
                            raise Trouble(f"m{number} was answered {answer.status}: {text}")
                    except (OSError, http.client.HTTPException):
                        connection = None
                        self.over.wait(0.01)
        except Trouble as trouble:
            self.trouble.append(str(trouble))
        finally:
            self.publishing -= 1

    def run(self):
        self.daemon.start()
        publishers = [threading.Thread(target=self.publish, args=(number,))
                      for number in range(PUBLISHERS)]
        for publisher in publishers:
            publisher.start()
        while self.publishing:
            self.over.wait(self.chance.uniform(*LIFE_SECONDS))
            self.daemon.kill()
            self.kills += 1
            if self.publishing and self.chance.random() < KILLED_WHILE_STARTING:
                self.daemon.launch()
            else:
                self.daemon.start()
        for publisher in publishers:
            publisher.join()
        self.judge()

    def is_up(self):
        try:
            return self.daemon.ask("GET", "/v1/health")[0] == 200
        except Unreachable:
            return False

    def total(self, saga):
        saved = self.daemon.get(f"/v1/sagas/demo.counter?correlation=c{saga}")["saved"]
        return saved["total"] if saved else 0

    def retry_lost(self):
        """A call that is lost with its host ten times in a row parks (A4). Nothing else may."""
        for job in self.daemon.get("/v1/jobs?state=parked")["jobs"]:
            shown = json.dumps(self.daemon.get(f"/v1/jobs/{job['id']}"))
            if '"losses"' not in shown:
                raise Trouble(f"a saga is parked: {shown}")
            print(f"job {job['id']} was lost ten times in a row and is retried", flush=True)
            self.daemon.stepctl("job", "retry", job["id"])

    def judge(self):
        if self.trouble:
            raise Trouble("; ".join(self.trouble))
        wanted = [len(range(saga, self.messages, self.sagas)) for saga in range(self.sagas)]
        wait_for("the daemon answers", self.is_up)

        def all_handled():
            self.retry_lost()
            return all(self.total(saga) >= wanted[saga] for saga in range(self.sagas))

        try:
            wait_for("the sagas handle what is left", all_handled)
        finally:
            wrong = [f"c{saga} has counted {self.total(saga)} of {wanted[saga]}"
                     for saga in range(self.sagas) if self.total(saga) != wanted[saga]]
            if wrong:
                raise Trouble("; ".join(wrong[:5]))
        dead = self.daemon.get("/v1/dead-letters")["letters"]
        if dead:
            raise Trouble(f"there are dead letters: {dead}")


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("build", type=Path, help="a build folder, with bin/ and plugins/")
    parser.add_argument("--messages", type=int, default=100_000)
    parser.add_argument("--sagas", type=int, default=100)
    parser.add_argument("--seed", type=int, default=os.environ.get("STEPD_SEED", "1"))
    arguments = parser.parse_args()
    print(f"seed {arguments.seed}", flush=True)
    storm = Storm(arguments)
    begin = time.monotonic()
    try:
        storm.run()
    except (Trouble, Unreachable) as trouble:
        print(f"FAILED after {storm.kills} kills: {trouble}\nall is kept in {storm.folder}")
        print(storm.daemon.last_words())
        return 1
    finally:
        storm.daemon.kill()
    shutil.rmtree(storm.folder)
    print(f"{arguments.messages} messages to {arguments.sagas} sagas, each counted once, over "
          f"{storm.kills} kills in {time.monotonic() - begin:.0f} s")
    return 0


if __name__ == "__main__":
    sys.exit(main())
