"""The test plugin modules/notes.cpp in a daemon, and what its calls have noted."""

import json

from case import wait_for

CONFIG = '[plugin.notes]\nfile = "PLACE/notes"\n'


def install(daemon, build=1):
    whole = (daemon.build / "tests/notes.so").read_bytes()
    staged = daemon.place / "staged"
    staged.write_bytes(whole.replace(b"9.55.1", b"9.55.%d" % build))
    staged.rename(daemon.place / "plugins/notes.so")


def start(daemon):
    install(daemon)
    daemon.start()


def replace(daemon, build):
    install(daemon, build)
    wait_for(f"build {build} is loaded",
             lambda: daemon.get("/v1/step-types/notes.saga")["plugin"] == f"notes 9.55.{build}")


def publish(daemon, kind, what=None, **more):
    message = {"type": kind, "body": {"what": what} if what else {}, "correlation": "a", **more}
    status, text = daemon.ask("POST", "/v1/messages", json.dumps(message))
    assert status == 201, text
    return json.loads(text)


def all_notes(daemon):
    file = daemon.place / "notes"
    lines = file.read_text().split("\n")[:-1] if file.exists() else []
    return [json.loads(line) for line in lines]


def noted(daemon, what, count=1):
    """The notes about `what`, once there are at least `count`."""
    def enough():
        found = [note for note in all_notes(daemon) if note["what"] == what]
        return found if len(found) >= count else None

    return wait_for(f"{count} calls note {what}", enough)


def instance(daemon, handled, correlation="a"):
    """The saga's instance, once it has saved a state with so many handled messages."""
    def saved():
        saga = daemon.get(f"/v1/sagas/notes.saga?correlation={correlation}")
        return saga if (saga["saved"] or {}).get("handled") == handled else None

    return wait_for(f"the instance has handled {handled}", saved)


def dead_letters(daemon, count):
    def enough():
        letters = daemon.get("/v1/dead-letters")["letters"]
        return letters if len(letters) == count else None

    return wait_for(f"{count} dead letters", enough)
