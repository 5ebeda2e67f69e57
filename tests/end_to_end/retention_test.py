"""Retention belongs to the store: restarts and upgrades keep it, and a change is audited."""

import json
import sys

sys.dont_write_bytecode = True
from case import (Daemon, case, deeds, main, require, require_in, run_stepd, step,  # noqa: E402
                  submit, wait_for, wait_for_state)
from stores import UNDO_LAST_MIGRATION, edit_store, on_postgres  # noqa: E402

DEFAULTS = {"succeeded": "7d", "unsuccessful": "7d", "events": "7d", "keys": "90d",
            "messages": "7d", "dead_letters": "unlimited", "audit": "400d"}
YEAR = '[retention]\nsucceeded = "365d"\n'
DAY = 86400 * 10**6


def restart(daemon: Daemon, config: str, days: int = 0, upgraded: bool = False) -> dict[str, str]:
    """Lets the jobs, events and messages age by `days`, and returns the retention."""
    daemon.stop()
    edit_store(daemon, f"""UPDATE job SET settled_at = settled_at - {days * DAY};
        UPDATE event SET at = at - {days * DAY}; UPDATE message SET at = at - {days * DAY}""")
    if upgraded:
        edit_store(daemon, *UNDO_LAST_MIGRATION)
    (daemon.place / "stepd.toml").write_text(config, encoding="utf-8")
    daemon.start()
    return daemon.get("/v1/status")["retention"]


def exists(daemon: Daemon, job: str) -> bool:
    return daemon.ask("GET", f"/v1/jobs/{job}")[0] == 200


def finding_codes(daemon: Daemon) -> list[str]:
    found = json.loads(daemon.stepctl("--output", "json", "doctor", check=False).stdout)
    return [each["code"] for each in found["findings"] if each["check"] == "retention"]


@case("D16: the store keeps its retention until a host states another",
      config=YEAR + 'keys = "30d"\n[audit]\nkept = "900d"\n')
def _(daemon):
    daemon.start()
    older = submit(daemon, ("demo.noop", {}), "--wait")
    stated = {"succeeded": "365d", "unsuccessful": "365d", "keys": "30d", "audit": "900d"}
    require(restart(daemon, "", days=350) == DEFAULTS | stated, "the retention is forgotten")
    newer = submit(daemon, ("demo.noop", {}), "--wait")

    restart(daemon, "", days=30)
    wait_for("the job of last year is removed", lambda: not exists(daemon, older))
    require(exists(daemon, newer), "the job of last month is removed")
    require_in("succeeded 365d", daemon.stepctl("status").stdout)
    require(finding_codes(daemon) == ["retention_known"], "the doctor warns")
    require(not deeds(daemon, "shorten_retention"), "a new store has nothing to shorten")

    restart(daemon, '[retention]\nsucceeded = "20d"\n')
    wait_for("the job of last month is removed", lambda: not exists(daemon, newer))
    require_in("retention shortened key=retention.succeeded from=365d to=20d",
               daemon.log.read_text())
    rows = deeds(daemon, "shorten_retention")
    require([row["object"] for row in rows] == ["retention.unsuccessful", "retention.succeeded"],
            rows)


SHOP = '[database.shop]\ndriver = "sqlite"\nfile = "shop.db"\n'


@case("D5 M16: what waits for a person outlasts retention and the status tells its age",
      ("demo", "sqlite"), SHOP + '[retention]\ndead_letters = "30d"\n')
def _(daemon):
    daemon.start()
    failing = {"steps": [step("a", "demo.refuse")]}
    committed = submit(daemon, failing | {"transaction": {"database": "shop", "check_after": "1h"}})
    daemon.ask("POST", f"/v1/jobs/{committed}:submit", '{"verified": true}')
    plain = submit(daemon, failing)
    created = wait_for_state(daemon, committed, "failed")["created_at"]
    wait_for_state(daemon, plain, "failed")
    daemon.stepctl("message", "publish", "shop.paid", "--to", "shop.nobody")
    daemon.stop()
    edit_store(daemon, f"UPDATE letter SET died_at = died_at - {400 * DAY}")

    # The store has the row that 1.4 wrote by default.
    require(restart(daemon, SHOP, days=400) == DEFAULTS, "the dead letters have a period")

    wait_for("the other job is removed", lambda: not exists(daemon, plain))
    status = daemon.get("/v1/status")
    require((status["attention"], status["dead_letters"]) == (1, 1), status)
    require(status["oldest_dead_letter_at"] < status["oldest_attention_at"] == created, status)
    require_in("1 dead letter, the oldest from 400d", daemon.stepctl("status").stdout)

    daemon.stepctl("job", "rerun", committed, "--wait", check=False)
    restart(daemon, SHOP + '[retention]\ndead_letters = "30d"\n')
    wait_for("the rerun job is removed", lambda: not exists(daemon, committed))
    wait_for("a stated period holds", lambda: daemon.get("/v1/status")["dead_letters"] == 0)
    require_in("key=retention.dead_letters from=unlimited to=30d", daemon.log.read_text())


@case("D16: an upgrade keeps what is older than the default until a host states a retention")
def _(daemon):
    daemon.start()
    job = submit(daemon, ("demo.noop", {}), "--wait")
    daemon.stepctl("event", "send", "early")
    daemon.stepctl("message", "publish", "shop.ordered")
    require(restart(daemon, "", days=6, upgraded=True) == DEFAULTS, "the defaults are doubted")
    require(not daemon.get("/v1/status")["warnings"], "the status warns")
    if not on_postgres():
        require(restart(daemon, YEAR, days=24, upgraded=True)["events"] == "7d", "it is doubted")
        require(exists(daemon, job), "the job is removed")
        return

    unknown = dict.fromkeys(("succeeded", "unsuccessful", "events", "messages"), "unknown")
    require(restart(daemon, "", days=24, upgraded=True) == DEFAULTS | unknown, "it is shortened")
    require(finding_codes(daemon) == ["retention_unknown"], "the doctor does not warn")
    require_in(["warning", "retention.succeeded"], daemon.stepctl("status").stdout)
    require(restart(daemon, "") == DEFAULTS | unknown, "a restart shortens it")

    periods = restart(daemon, YEAR + 'events = "60d"\nmessages = "7d"\n')
    require(periods == DEFAULTS | {"succeeded": "365d", "unsuccessful": "365d", "events": "60d"},
            periods)
    require(exists(daemon, job), "the job is removed")
    require_in("early", daemon.stepctl("event", "list").stdout)
    rows = deeds(daemon, "shorten_retention")
    require([row["object"] for row in rows] == ["retention.messages"], rows)


@case("D16: an upgrade keeps the defaults of a store that was down for a month")
def _(daemon):
    require_in(['succeeded = "7d"', 'kept = "400d"'], run_stepd(daemon, "--check-config").stdout)
    daemon.start()
    edit_store(daemon, "", "ALTER TABLE host SET (autovacuum_enabled = off)")
    job = submit(daemon, ("demo.noop", {}), "--wait")
    edit_store(daemon, "", f"UPDATE audit SET at = at - {30 * DAY}")

    require(restart(daemon, "", days=30, upgraded=True) == DEFAULTS, "the defaults are doubted")
    wait_for("the job is removed", lambda: not exists(daemon, job))


if __name__ == "__main__":
    sys.exit(main())
