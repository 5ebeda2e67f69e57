"""Kills the daemon while gRPC clients run transactions with gRPC and HTTP participants.

STEPD_KILLS sets the number of kills, and STEPD_SEED their timing.
"""

import itertools
import os
import random
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from case import case, main, require, wait_for
from dtm_checks import HOUR
from dtm_client import HttpWire, Scene, same
from dtm_grpc import Code, GrpcWire

KILLS = int(os.environ.get("STEPD_KILLS", "6"))
CLIENTS = 4
PAYLOAD = b"\x08\xff\x00"


class PatientWire(GrpcWire):
    """Repeats a call until the daemon has answered it."""

    def __init__(self):
        super().__init__()
        self.repeats = 0

    def call(self, method, **fields):
        def answered():
            try:
                answer = self.call_on(self.channel, method, fields)
            except ValueError:  # the channel of the killed daemon has been closed
                return None
            if answer.body.get("code") not in (Code.UNAVAILABLE, Code.CANCELLED):
                return answer
            self.repeats += 1
            return None

        return wait_for(f"{method} is answered", answered, patience=200, interval=0.05)


# Each of these runs one transaction, and returns it with the participants that must be called, in
# order. A call that is repeated after a kill may be refused, so only the outcome is checked.

def run_saga(scene, web_url, number, succeeds):
    last = "In" if succeeds else "Refuse"
    saga = scene.transaction("saga", number, "Out", "Web", last, payloads=[PAYLOAD] * 3,
                             retry_interval=1, wait_result=number % 3 == 0)
    saga["steps"][1] = {"action": web_url("Web"), "compensate": web_url("WebUndo")}
    scene.wire.call("submit", **saga)
    return saga, ["Out", "Web", last, *([] if succeeds else ["RefuseUndo", "WebUndo", "OutUndo"])]


def run_message(scene, web_url, number, succeeds):
    submits = succeeds and number % 3 == 0
    asked = "Committed" if succeeds else "Refuse"
    message = scene.transaction("msg", number, "Mail", "Stock", payloads=[PAYLOAD] * 2,
                                query_prepared=scene.url(asked), retry_interval=1,
                                timeout_to_fail=HOUR if submits else 1)
    for method in ("prepare", "submit")[:1 + submits]:
        scene.wire.call(method, **message)
    return message, ([] if submits else [asked]) + (["Mail", "Stock"] if succeeds else [])


def run_tcc(scene, web_url, number, succeeds):
    tcc = scene.transaction("tcc", number, retry_interval=1, timeout_to_fail=HOUR)
    scene.expect("success", "prepare", tcc)
    for branch_id, url in (("01", scene.url), ("02", web_url)):
        scene.wire.call("registerBranch", gid=tcc["gid"], trans_type="tcc", branch_id=branch_id,
                        confirm=url(f"Confirm{branch_id}"), cancel=url(f"Cancel{branch_id}"),
                        data=PAYLOAD)
    scene.wire.call("submit" if succeeds else "abort", **tcc)
    return tcc, ["Confirm02", "Confirm01"] if succeeds else ["Cancel02", "Cancel01"]


def run_workflow(scene, web_url, number, succeeds):
    flow = scene.transaction("workflow", number, retry_interval=HOUR)
    scene.expect("success", "prepareWorkflow", flow)
    scene.wire.call("registerBranch", gid=flow["gid"], trans_type="workflow", branch_id="01",
                    op="action", status="succeed", data=PAYLOAD)
    same([each["bin_data"] for each in scene.expect(
        "success", "prepareWorkflow", flow).body["progresses"]], ["CP8A"])
    scene.wire.call("submit", **flow, req_extra={"status": "succeed" if succeeds else "failed"})
    return flow, []


@case("D2: no transaction of DTM's gRPC clients is lost over kills", plugins=("dtm",),
      config=f"[dtm]\n{GrpcWire.config}\n")
def _(daemon):
    def client():
        while not over.is_set():
            number = next(numbers)
            run = (run_saga, run_message, run_tcc, run_workflow)[number % 4]
            succeeds = number % 5 != 0
            started.append((*run(scene, web_url, number, succeeds), succeeds))

    seed = int(os.environ.get("STEPD_SEED", "1"))
    print(f"STEPD_SEED={seed}")
    chance, wire = random.Random(seed), PatientWire()
    numbers, started, over = itertools.count(), [], threading.Event()
    scene = Scene(daemon, wire, "storm")
    scene.answers = {"Refuse": "failure"}
    daemon.start()
    wire.connect(daemon)
    with (wire.serve(scene) as scene.url, HttpWire().serve(scene) as web_url,
          ThreadPoolExecutor(CLIENTS) as pool):
        clients = [pool.submit(client) for _ in range(CLIENTS)]
        try:
            for _ in range(KILLS):
                goal = len(started) + chance.randint(10, 30)
                wait_for("transactions start",
                         lambda: len(started) >= goal or any(each.done() for each in clients))
                daemon.kill()
                wire.channel.close()
                daemon.start()
                wire.connect(daemon)
        finally:
            over.set()
        for each in clients:
            each.result()

        for transaction, expected, succeeds in started:
            scene.reaches(transaction, "succeed" if succeeds else "failed")
            calls = scene.calls_of(transaction)
            # A kill may repeat calls, and may reorder one that was already on its way.
            names = list(dict.fromkeys(call.name for call in calls))
            same((transaction["gid"], names), (transaction["gid"], expected))
            require(all(call.payload == (b"" if call.op == "msg" else PAYLOAD) for call in calls),
                    calls)
    require(wire.repeats > 0, "no kill has interrupted a client")
    print(f"{len(started)} transactions, {KILLS} kills, {wire.repeats} repeated calls")


if __name__ == "__main__":
    sys.exit(main())
