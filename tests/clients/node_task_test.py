"""Tasks in Node.js: their settings, their tests, fan-out, and the checks around a deploy."""

import json
import subprocess
import sys

sys.dont_write_bytecode = True
from applications import NODE_MODULES, TREE, require_node_modules  # noqa: E402
from case import case, main, require, require_in, wait_for_state  # noqa: E402
from node_test import run_script  # noqa: E402
from postgres import Postgres  # noqa: E402
from supervised import Supervised  # noqa: E402

TABLES = f"console.log(require('{TREE}/sdk/node').tableStatements('postgres', 'shop').join(';'))"
READERS = """
import { appendFileSync, existsSync } from "node:fs";
import { Worker, currentCall } from "stepd/worker";
export const worker = new Worker({ retry: { attemptsMax: 2, initialMs: 1 } });
const send = worker.define("mail.one", ({ to }) => appendFileSync("notes", `${to} sent 0\\n`));
const jobsFor = (...readers) => Object.fromEntries(readers.map((to) => [to, send.job({ to })]));
worker.define("mail.digest", async (_, call) => {
  if (!call.checkpoint) {
    await currentCall().save(1, { jobs: jobsFor("ann", "bob") });
    process.exit(1);
  }
  appendFileSync("notes", "digest began 0\\n");
  while (existsSync("digest.hold")) await call.sleep(10);
  await call.save(2, { jobs: jobsFor("bob", "cy") });
  return call.checkpoint;
});
worker.define("mail.failing", async (_, call) => {
  if (call.checkpoint) return;
  call.heartbeat({ checkpoint: 1 });
  call.submit(send.job({ to: "di" }));
  call.heartbeat({ checkpoint: 2 });
  throw new Error("down");
});
"""
REMINDERS = """
import { Worker } from "stepd/worker";
export const worker = new Worker().step("shop.expire", () => {}).step("shop.remind", {
  argsSchema: { properties: { sender: {} }, additionalProperties: false }, execute() {} });
"""


def start_worker(project, module):
    project.write("app.mjs", module)
    project.command = project.command.replace("supervised_steps", "app")
    project.start()


def submit_task(daemon, step_type, args=None, **fields):
    job = {"steps": [{"id": "task", "step": step_type, "args": args or {}}], **fields}
    status, text = daemon.ask("POST", "/v1/jobs", json.dumps(job))
    require(status == 201, text)
    return json.loads(text)["id"]


@case("a Node test runs tasks and sees what they enqueue without a daemon", ())
def _(daemon):
    require_node_modules()
    tables = subprocess.run(["node", "-e", TABLES], capture_output=True, text=True, check=True)
    with Postgres(daemon.build, fsync="off") as server:
        url = server.new_database("shop")
        server.sql(tables.stdout, "shop", role="stepd")
        run_script(daemon, "node_task_kit.mjs", DATABASE_URL=url)


@case("U4: a Node task carries its settings and its zod schema through a deploy", ())
def _(daemon):
    require_node_modules()
    daemon.start()
    run_script(daemon, "node_task_deploys.mjs", NODE_PATH=str(NODE_MODULES))


@case("a supervised Node step commits jobs with its checkpoints through a crash and a restart", ())
def _(daemon):
    daemon.start()
    with Supervised(daemon, "node") as project:
        start_worker(project, READERS)
        project.write("digest.hold", "")
        digest = submit_task(daemon, "mail.digest")
        for reader in ("ann", "bob"):
            project.noted(reader, "sent")
        project.noted("digest", "began")

        daemon.kill()
        project.release("digest")
        daemon.start()

        require(wait_for_state(daemon, digest, "succeeded")["output"] == 1, "no checkpoint")
        project.noted("cy", "sent")
        require(len(daemon.get("/v1/jobs?name=mail.one")["jobs"]) == 3, "a name was used twice")
        wait_for_state(daemon, submit_task(daemon, "mail.failing"), "succeeded")
        project.noted("di", "sent")


@case("H6: replay in Node lists the pending steps and schedules that a deploy would strand", ())
def _(daemon):
    daemon.start()
    with Supervised(daemon, "node") as project:
        start_worker(project, REMINDERS)
        remind = submit_task(daemon, "shop.remind", {"sender": "shop"}, delay="1d")
        daemon.stepctl("apply", "-", given=json.dumps({
            "kind": "schedule", "name": "yearly", "cron": "0 3 1 1 *",
            "job": {"steps": [{"id": "task", "step": "shop.expire"}]}}))
        project.write("new.mjs", REMINDERS.replace("sender", "site").replace("expire", "lapse"))

        replay = "node node_modules/stepd/bin/stepd-node.js replay "
        require(project.shell(replay + "app.mjs") == "", "unchanged code is reported")
        require_in([f"{remind} shop.remind would not run", "schedule:yearly shop.expire"],
                   project.shell(replay + "new.mjs", status=1))


if __name__ == "__main__":
    sys.exit(main())
