"""DTM transactions that a release has begun, finished by today's stepd."""

import base64
import json
import subprocess
import sys
import tarfile
from pathlib import Path

from case import case, main, require, require_in, require_sqlite, wait_for
from dtm_client import Participant, ask, branch, saga, same, status_of, wait_for_status
from released_flows import require_way_back

RELEASED = Path(__file__).resolve().parents[1] / "released/upgrade"
SHORT_EVENTS = '[retention]\nevents = "1s"\n'  # Y4 keeps those of an open transaction


def finish_released(daemon, commit, topic_branches):
    """See tests/released/upgrade/make_dtm for what the folder holds."""
    require_sqlite("a released SQLite file")
    with tarfile.open(RELEASED / f"{commit}-dtm.tar.xz") as archive:
        old_address = archive.extractfile("address").read()
        store = archive.extractfile("stepd.db").read()
    # The address can be replaced only in a store without checksums.
    port = 0 if commit in ("a7f0a74", "16cae557") else int(old_address.rpartition(b":")[2])
    bank = Participant({"/saga2": [(409, "")]}, port)
    address = bank.at("").encode()
    same(len(address), len(old_address))
    daemon.state.mkdir(mode=0o700)
    (daemon.state / "stepd.db").write_bytes(store.replace(old_address, address))
    subprocess.run([*daemon.command, "--moved"], check=True, capture_output=True)
    daemon.start()

    job = daemon.get("/v1/jobs?key=dtm/xa")["jobs"][0]["id"]
    shown = daemon.get(f"/v1/jobs/{job}")
    if commit == "a7f0a74":
        require_in("use DTM's abort", daemon.stepctl("job", "cancel", job, check=False).stderr)
    flow = {"gid": "flow", "trans_type": "workflow"}
    same(len(ask(daemon, "POST", "prepareWorkflow", flow)[1]["progresses"]), 1)
    wait_for("the workflow is resumed", lambda: ("/resume", "pay order") in bank.heard())
    for name, body in (
            ("registerBranch", branch(bank, "tcc", "03")),
            ("abort", {"gid": "xa", "trans_type": "xa"}),
            ("submit", {"gid": "tcc", "trans_type": "tcc"}),
            ("abort", {"gid": "aborted", "trans_type": "msg"}),
            ("submit", {"gid": "prepared", "trans_type": "msg", "branch_headers": {"Late": "1"}}),
            ("submit", flow | {"req_extra": {"status": "succeed"}}),
            ("submit", saga(bank, "new", trans_type="msg", steps=[{"action": "topic://orders"}],
                            payloads=[""]))):
        same((name, ask(daemon, "POST", name, body)[0]), (name, 200))

    for gid, status, calls in (
            ("saga", "failed", ["02 action", "02 compensate", "01 compensate"]),
            ("topic", "succeed", [f"{number} action" for number in topic_branches]),
            ("new", "succeed", ["01-01 action", "01-02 action"]),
            ("prepared", "succeed", ["01 action"]), ("aborted", "failed", []),
            ("tcc", "succeed", ["03 confirm", "02 confirm", "01 confirm"]),
            ("half", "succeed", ["01 confirm"]), ("xa", "failed", ["01 rollback", "02 rollback"])):
        wait_for_status(daemon, gid, status)
        same([f"{asked['branch_id']} {asked['op']}" for _, asked, _, _ in bank.calls
              if asked["gid"] == gid], calls)
    same(status_of(daemon, "flow"), "succeed")
    same([row["status"] for row in ask(daemon, "GET", "query?gid=half")[1]["branches"]],
         ["prepared", "succeed"] * 2)
    same(ask(daemon, "POST", "submit", {"gid": "large", "trans_type": "tcc"})[0], 200)
    wait_for_status(daemon, "large", "succeed")
    same([(asked["branch_id"], len(body)) for _, asked, _, body in bank.calls
          if asked["gid"] == "large"], [("02", 600_000), ("01", 600_000)])
    require_in("new gid", daemon.stepctl("job", "rerun", job, check=False).stderr)
    same({asked["gid"] for (_, asked, _, _), headers in zip(bank.calls, bank.headers)
          if headers["Token"] == "old-secret"}, {"saga", "tcc", "half", "xa"})
    export = daemon.stepctl("job", "export").stdout
    records = [base64.b64decode(json.loads(line)["record"]) for line in export.splitlines()[:-1]]
    require("old-secret" not in str([shown, export, records]), "the header is shown")
    require_way_back(daemon)


@case("DTM transactions that release a7f0a74 has begun finish with their branch ids",
      plugins=("dtm",), config=SHORT_EVENTS)
def _(daemon):
    finish_released(daemon, "a7f0a74", ["01", "02", "03"])


@case("DTM transactions that release 16cae557 has begun finish with their branch ids",
      plugins=("dtm",), config=SHORT_EVENTS)
def _(daemon):
    finish_released(daemon, "16cae557", ["01-01", "01-02", "02"])


@case("DTM transactions that release 4543852f has begun finish with their branch ids",
      plugins=("dtm",), config=SHORT_EVENTS)
def _(daemon):
    finish_released(daemon, "4543852f", ["01-01", "01-02", "02"])


if __name__ == "__main__":
    sys.exit(main())
