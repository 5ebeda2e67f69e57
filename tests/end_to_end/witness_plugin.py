#!/usr/bin/env python3
"""The test plugin modules/witness.cpp on the hosts of a cluster, and the judge of its records.

usage: witness_plugin.py --self-test   plant faults in sound records; demand that each is found
"""

import fcntl
import json
import shutil
import sys

VISIT = ("witness.visit", {"stubborn": False})


class Witness:
    """Keeps the records of all hosts in a new folder."""

    def __init__(self, folder):
        self.folder = folder
        (folder / "locks").mkdir(parents=True)
        (folder / "calls").touch()
        self._calls = []
        self._read = 0
        self._holds = {}

    def install(self, host):
        shutil.copy(host.build / "tests/witness.so", host.place / "plugins")
        name = getattr(host, "name", "host1")  # Only the hosts of a cluster have names.
        self._holds[host] = (self.folder / f"hold-{name}").open("wb")
        with (host.place / "stepd.toml").open("a", encoding="utf-8") as config:
            config.write(f'[plugin.witness]\nfolder = "{self.folder}"\nhost = "{name}"\n')

    def hold(self, host):
        """Calls that begin on this host from now on run until `release`."""
        fcntl.flock(self._holds[host], fcntl.LOCK_EX)

    def release(self, host):
        fcntl.flock(self._holds[host], fcntl.LOCK_UN)

    def calls(self):
        """All calls so far, in the order in which they began."""
        with (self.folder / "calls").open("rb") as file:
            file.seek(self._read)
            lines = file.read().split(b"\n")[:-1]
        self._read += sum(len(line) + 1 for line in lines)
        self._calls += map(json.loads, lines)
        return self._calls


def hold_visits(daemon, hosts=None):
    """Returns a Witness that holds the calls of `witness.visit` on the daemon, or on these hosts.

    Call it before they start. Keep the result: the calls go on once it is garbage-collected.
    """
    witness = Witness(daemon.place / "witness")
    for host in hosts or [daemon]:
        witness.install(host)
        witness.hold(host)
    return witness


def judge_calls(calls):
    """(how often a job changed hosts, the faults as sentences)."""
    faults, latest, moves = [], {}, 0
    for call in calls:
        where = f"job {call['job']}, step {call['step']}, on {call['host']}"
        if call["overlaps"]:
            faults.append(f"{where}: began while another call of the step ran")
        before = latest.get(call["job"], call)
        moved = before["host"] != call["host"]
        if call["token"] < before["token"] + moved:
            faults.append(f"{where}: fencing token {call['token']} follows {before['token']} "
                          f"on {before['host']}")
        moves += moved
        latest[call["job"]] = call
    return moves, faults


def self_test():
    def call(job, host, token):
        return {"job": job, "step": "it", "host": host, "token": token, "overlaps": False}

    sound = [call("a", "host1", 5), call("b", "host2", 3), call("a", "host1", 5),
             call("a", "host2", 6)]
    assert judge_calls(sound) == (1, []), judge_calls(sound)
    for index, change, found_as in ((2, {"overlaps": True}, "while another call"),
                                    (2, {"token": 4}, "token 4 follows 5"),
                                    (3, {"token": 5}, "token 5 follows 5")):
        faults = judge_calls([*sound[:index], sound[index] | change])[1]
        assert len(faults) == 1 and found_as in faults[0], (change, faults)
    print("self-test: 3 faults found, and the sound records passed")


if __name__ == "__main__":
    if sys.argv[1:] != ["--self-test"]:
        sys.exit(__doc__)
    self_test()
