"""The loops of safe_loops_test.py."""

import contextlib
from pathlib import Path

from stepd import Flow, Worker
from stepd.steps import Call, Refused

worker = Worker()
KEYS = ["add", "fail", "hand_over"]


def hold_turn(name: str) -> None:
    """Keeps the turn running while the test has a pipe of this name open."""
    with contextlib.suppress(FileNotFoundError):
        Path(name).read_bytes()


@worker.step("app.fail")
def fail() -> None:
    if not Path("repaired").exists():
        raise Refused("broken")


@worker.workflow("app.tally")
async def tally(flow: Flow, total: int = 0) -> None:
    hold_turn(f"replay-{flow.instance}")
    while True:
        event = await flow.event(KEYS)
        if event.key == "fail":
            await flow.run(fail)
        elif event.key != "hand_over":
            total += 1
            flow.set(event.id, event.data)
        flow.reply(event, {"total": total, "job": flow.job, "first_job": flow.first_job,
                           "receipt": str(flow.uuid())})
        flow.commit()
        if event.key == "hand_over":
            hold_turn(event.id)
            await flow.continue_as_new(total=total)


@worker.step("app.note")
def note(call: Call, text: str) -> str:
    with (call.files / "diary.txt").open("a") as file:
        file.write(text)
    return (call.files / "diary.txt").read_text()


@worker.workflow("app.diary")
async def diary(flow: Flow) -> None:
    event = await flow.event("note")
    flow.reply(event, await flow.run(note, text=event.data))
    await flow.continue_as_new()


@worker.workflow("app.stateless")
async def stateless(flow: Flow) -> None:
    flow.reply(await flow.event("ask"), flow.job)
    await flow.event("end")


if __name__ == "__main__":
    worker.run()
