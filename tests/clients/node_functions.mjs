// Workflow functions on a worker of the daemon at $STEPD_SERVER.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, Outbox, tableStatements } from "../../sdk/node/lib/index.js";
import { WorkflowKit } from "../../sdk/node/lib/testing.js";
import { Refused, StepFailed, Worker } from "../../sdk/node/lib/worker.js";

const client = new Client();
const calls = [];
const steps = new Worker();
const [reserve, charge, ship, insure] = ["reserve", "charge", "ship", "insure"].map((name) =>
  steps.define(`shop.${name}`, {
    execute({ order }) {
      if (order === `bad ${name}`) throw new Refused("declined", "no", { details: { name } });
      calls.push(`${order}: ${name}`);
      return 2n ** 63n - 1n;
    },
    compensate: ({ order }) => calls.push(`${order}: undo ${name}`),
  }));
const echo = steps.define("shop.echo", (args) => args);
const callsOf = (order) => calls.filter((call) => call.startsWith(`${order}: `))
  .map((call) => call.split(": ")[1]);

let runs = 0;
const versions = {
  async first(flow, { order }) {
    runs += 1;
    const receipt = await flow.run(reserve, { order });
    await flow.run(charge, { order });
    if (!(await flow.event(`approve/${order}`)).data) throw new Refused("not_approved");
    await flow.run(ship, { order });
    return receipt;
  },
  async broken(flow, { order }) {
    await flow.run(insure, { order });
  },
  async patched(flow, { order }) {
    if (flow.patched("insurance")) await flow.run(insure, { order });
    return versions.first(flow, { order });
  },
};

function deploy(version, options) {
  const worker = new Worker(options).include(steps);
  return { worker, order: worker.workflow("shop.order", versions[version]) };
}

async function until(what, holds) {
  for (const deadline = Date.now() + 60_000; !await holds(); await sleep(20)) {
    assert.ok(Date.now() < deadline, `never: ${what}`);
  }
}
const stepctl = (...words) => execFileSync(process.env.STEPCTL, words, { encoding: "utf8" });
const waitsForApproval = (id) =>
  until("the job waits", async () => (await client.job(id)).steps[0].iterations?.started === 3);
const stepError = async (id) => (await client.job(id)).steps[0].error;
const settled = (id) => client.wait(id, { timeout: 60_000 });
const run = (job) => client.run(job, { timeout: 60_000 });

const { worker, order } = deploy("first");
const mixed = worker.workflow("shop.mixed", async (flow, args) => {
  flow.log.info("mixing");
  const failing = flow.run(charge, { order: "bad charge" }).then(() => "no failure");
  const won = await flow.first(flow.sleep("1h"), flow.run(echo, args));
  const both = [flow.run(reserve, { order: "race" }), flow.run(reserve, { order: "race" })];
  await Promise.all(both);
  await flow.first(...both);
  return { won, late: await flow.event("never", 1) ?? "timed out",
    named: await flow.workflow("shop.inner", { n: 1 }),
    typed: await flow.workflow(inner, { n: 2 }),
    sent: await flow.publish("shop.mixed", {}, { messageId: "m1" }),
    caught: await failing.catch((error) => error instanceof StepFailed && { ...error }) };
});
const inner = worker.workflow("shop.inner", (flow, args) => flow.run(echo, args,
  { retry: { attemptsMax: 2, initialMs: 5 }, timeout: "1m", compensate: { step: echo, args } }));
const buggy = worker.workflow("shop.buggy", async (flow, { bug }) => {
  await flow.run(reserve, { order: bug });
  if (bug === "timer") await sleep(1);
  await flow.run(bug === "unknown" ? "shop.nothing" : echo, { ratio: bug === "nan" ? NaN : 1 });
});

console.log("a job is accepted without a worker, and its function runs once");
const started = await client.start(order, { order: "a" }, { key: "order/a" });
assert.ok((await client.start(order, { order: "a" }, { key: "order/a" })).existing);
await client.sendEvent("approve/a", true);
worker.start({ exits: false });
const done = await settled(started.id);
assert.deepEqual([done.name, done.steps[0].id, done.output, callsOf("a"), runs],
  ["shop.order", "order", 2n ** 63n - 1n, ["reserve", "charge", "ship"], 1]);

console.log("a function starts from a transaction and from the outbox");
const SQLITE = `import sqlite3, sys
with sqlite3.connect(sys.argv[1], timeout=60) as db: print(db.execute(sys.argv[2]).rowcount)`;
const runSql = (sql) =>
  Number(execFileSync(process.env.PYTHON, ["-c", SQLITE, process.env.SHOP_DB, sql]));
for (const statement of tableStatements("sqlite", "shop")) runSql(statement);
const prepared = await client.prepare("shop", order.job({ order: "row" }));
await prepared.writeRow(runSql);
await prepared.submit();
await new Outbox(runSql).start(order, { order: "outbox" });
for (const name of ["row", "outbox"]) {
  await client.sendEvent(`approve/${name}`, true);
  await until(`order ${name} is shipped`, () => callsOf(name).join() === "reserve,charge,ship");
}

console.log("the function's error and an operation's error roll back");
await client.sendEvent("approve/b", false);
const refused = await settled((await client.start("shop.order", { order: "b" })).id);
assert.deepEqual([refused.state, callsOf("b")],
  ["compensated", ["reserve", "charge", "undo charge", "undo reserve"]]);
const declined = await run(order.job({ order: "bad charge" }));
assert.deepEqual([declined.state, callsOf("bad charge")],
  ["compensated", ["reserve", "undo reserve"]]);
assert.match(`${refused.reason} ${declined.reason}`, /not_approved.*declined/);

console.log("every kind of operation runs, with literal arguments");
const literal = { pointer: { $ref: "/nothing" } };
const expected = {
  won: { index: 1, value: literal }, late: "timed out", named: { n: 1 }, typed: { n: 2 },
  sent: "m1", caught: { name: "StepFailed", operation: "shop.charge#1", code: "declined",
    details: { name: "charge" } },
};
assert.deepEqual((await run(mixed.job(literal))).output, expected);
assert.deepEqual(callsOf("race"), ["reserve", "reserve", "undo reserve"]);

console.log("a bug is reported, and nothing is rolled back");
for (const [bug, message] of [["timer", /no open operation/], ["nan", /echo#1: args.ratio is NaN/],
  ["unknown", /shop.nothing/]]) {
  const { id } = await client.start(buggy, { bug });
  await until(`the bug ${bug} is reported`, () => stepError(id));
  assert.match((await stepError(id)).message, message);
  assert.deepEqual(callsOf(bug), ["reserve"]);
  await client.cancel(id);
  assert.deepEqual([(await settled(id)).state, callsOf(bug)],
    ["cancelled", ["reserve", "undo reserve"]]);
}

console.log("without a cache, every turn replays");
const old = await client.start(order, { order: "old" });
await waitsForApproval(old.id);
await worker.stop();
worker.start({ exits: false, workflowCache: 0 });
assert.deepEqual((await run(mixed.job(literal))).output, expected);
await worker.stop();

console.log("changed code parks a job, and patched code continues it");
const [broken, patched] = [deploy("broken"), deploy("patched")];
const history = stepctl("job", "operations", old.id);
await assert.rejects(new WorkflowKit(broken.worker).replay(history), { name: "WorkflowChanged" });
await new WorkflowKit(patched.worker).replay(history);
await broken.worker.start({ exits: false }).connected();
await client.sendEvent("approve/old", true);
await until("the job parks", async () => (await client.job(old.id)).state === "parked");
const { code, message } = await stepError(old.id);
assert.equal(code, "workflow_changed");
assert.match(message, /shop.insure#1.*shop.reserve#1/);
await broken.worker.stop();
patched.worker.start({ exits: false, workflowCache: 0 });
await client.sendEvent("approve/new", true);
for (const job of [await settled(old.id), await run(order.job({ order: "new" }))]) {
  assert.equal(job.output, 2n ** 63n - 1n);
}
assert.deepEqual([callsOf("old"), callsOf("new")],
  [["reserve", "charge", "ship"], ["insure", "reserve", "charge", "ship"]]);
await patched.worker.stop();
