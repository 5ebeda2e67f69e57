#!/usr/bin/env python3
"""Selecting dead letters, and replaying them in bulk."""

import json
import sys

from case import case, main, require, require_in, step, wait_for, wait_for_state

ORDER = {"name": "order", "steps": [
    step("packed", "wait.event", {"key": "packed", "timeout": {"$ref": "/args/body/patience"}})]}


@case("M21: dead letters are selected by error and time and cancelled ones are skipped", ("wait",))
def _(daemon):
    def dead(*flags):
        listed = daemon.stepctl("--output", "json", "message", "dead", *flags).stdout
        return json.loads(listed)["letters"]

    def names(*flags):
        return [letter["message"] for letter in dead(*flags)]

    def place(name, patience):
        daemon.stepctl("message", "publish", "shop.placed", json.dumps({"patience": patience}),
                       "--id", name)
        return daemon.get(f"/v1/messages/{name}")["letters"][0]["job"]

    def replay(*flags):
        ran = daemon.stepctl("message", "replay-all", *flags)
        return ran.stdout + ran.stderr

    daemon.start()
    daemon.stepctl("subscription", "add", "shop.placed", "--workflow", "-", given=json.dumps(ORDER))
    cancelled = place("ada", "1h")
    daemon.stepctl("job", "cancel", cancelled)
    wait_for_state(daemon, cancelled, "cancelled")
    wait_for_state(daemon, place("bob", "10ms"), "failed")
    bob, ada = dead()

    require(names("--error", "cancelled") == ["ada"], "by error")
    require(names("--error", "gave_up") == ["bob", "ada"] and not names("--error", "ended"),
            "by reason")
    require(names("--since", bob["died_at"]) == ["bob"], "since includes its instant")
    require(names("--until", bob["died_at"]) == ["ada"], "until excludes its instant")
    require(names("--since", "1h") == ["bob", "ada"] and not names("--until", "1h"), "by age")
    for command in "dead", "replay-all":
        for flags, text in ((("--since", "soon"), "not a duration"),
                            (("--since", "1h", "--until", "2h"), "lies before since")):
            require_in(text, daemon.stepctl("message", command, *flags, check=False).stderr)
    for flags in ("--error", bob["error"]["code"]), ("--since", bob["died_at"]):
        require(replay(*flags) == "found 1 dead letter; to replay, add --expect 1\n", flags)

    require_in(["--expect 2", "skips 1 cancelled", "--even-if-cancelled"], replay())
    require_in(["replayed 1 of 2", "skipped 1 cancelled"], replay("--expect", "2"))
    require(dead("--error", "cancelled") == [ada], "the cancelled order was replayed")
    require_in("replayed 1 of 1",
               replay("--error", "cancelled", "--even-if-cancelled", "--expect", "1"))
    wait_for("the cancelled order runs again", lambda: "ada" not in names())


if __name__ == "__main__":
    sys.exit(main())
